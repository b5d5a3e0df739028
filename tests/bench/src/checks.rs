//! `bench checks`: the processor time that HTTP health checks cost.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use standin_testbed::{Options, Program, Testbed, comes_true, usable};

use crate::build;
use crate::failure::Failure;

/// Measure the CPU use of a node that runs HTTP checks, built in and with curl.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// How long each configuration is measured.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// The standind to run; without it, this tree's is built.
    #[arg(long, value_name = "FILE", value_parser = |path: &str| std::path::absolute(path))]
    path: Option<PathBuf>,
    /// The cluster's name.
    #[arg(long, default_value = "checks")]
    name: String,
}

const HTTP: &str = "http = 'http://127.0.0.1:8080/'";
const CURL: &str = "command = ['curl', '-fsS', '--noproxy', '*', 'http://127.0.0.1:8080/']";

/// The kind, its option, the number of checks, and their interval.
const ROWS: [(&str, &str, u32, &str); 4] = [
    ("http", HTTP, 0, "1s"),
    ("http", HTTP, 100, "1s"),
    ("http", HTTP, 10, "100ms"),
    ("curl", CURL, 5, "1s"),
];

static REQUESTS: AtomicU32 = AtomicU32::new(0);

/// Measures and prints. The web server's own time is not counted.
pub(crate) fn run(root: &Path, args: &Args) -> Result<i32, Failure> {
    usable()?;
    let build = || build::program(root, "standin-node", "standind", "dist").map_err(Failure::cannot_run);
    let path = args.path.clone().map_or_else(build, Ok)?;
    let mut bed = Testbed::up(&args.name, &Options::new(1, &Program::Standind { path, strict: false }))?;
    let listener =
        bed.inside(0, || TcpListener::bind("127.0.0.1:8080"))?.map_err(|error| error.to_string())?;
    thread::spawn(move || serve(&listener));
    for (kind, option, count, every) in ROWS {
        let check = |number| format!("[[check]]\nname = 'c{number}'\n{option}\nevery = '{every}'\n");
        bed.go_by(&(bed.cluster_file("") + &(0..count).map(check).collect::<String>()))?;
        let before = REQUESTS.load(Ordering::Relaxed);
        bed.start(0)?;
        if !comes_true(Duration::from_secs(60), || REQUESTS.load(Ordering::Relaxed) >= before + count) {
            return Err(format!("the {kind} checks send no requests").into());
        }
        thread::sleep(Duration::from_millis(3_500));
        let (start, used, requests) =
            (Instant::now(), bed.usage(0)?.processor, REQUESTS.load(Ordering::Relaxed));
        thread::sleep(Duration::from_secs(args.seconds));
        let (usage, seconds) = (bed.usage(0)?, start.elapsed().as_secs_f64());
        println!(
            "{count} {kind} checks every {every}: {:.0} requests a second, {:.2} % of a core, {} MiB resident",
            f64::from(REQUESTS.load(Ordering::Relaxed) - requests) / seconds,
            usage.processor.saturating_sub(used).as_secs_f64() / seconds * 100.0,
            usage.resident_bytes >> 20
        );
        bed.stop(0)?;
    }
    Ok(0)
}

fn serve(listener: &TcpListener) {
    for mut stream in listener.incoming().flatten() {
        let read = stream.read(&mut [0; 1024]);
        if read.and_then(|_| stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")).is_ok() {
            REQUESTS.fetch_add(1, Ordering::Relaxed);
        }
    }
}
