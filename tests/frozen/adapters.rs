//! Items of `23d65c6` and `46ad6a15` that the crates' `compat` modules restore still do their job.

use std::net::IpAddr;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::{fs, thread};

use standin_core::ctdb::Ctdb;
use standin_core::ctdb::files::placement::{self, Preference};
use standin_core::ctdb::notice::{AddressFault, Notice};
use standin_core::host::FileError;
use standin_core::leases::timing::Timing;
use standin_core::leases::{self, Input, Leases, Member};
use standin_core::machine::Level;
use standin_core::time::{Duration, Instant};
use standin_core::timers::Timers;
use standin_node::clock::Clock;
use standin_node::cluster_file::{self, checks};
use standin_node::ctdb::CtdbHostOps;
use standin_node::ctdb::moves::{self, MoveLog};
use standin_node::driver::HostOps;
use standin_node::jobs::scripts::{BuiltIn, Outcome, Scripts, Setting};
use standin_node::jobs::{HostAnswers, Tools};
use standin_node::net::Net;
use standin_sim::ctdb::CtdbKit;
use standin_sim::kit::Kit;
use standin_sim::plan::Setup;
use standin_sim::run::Run;
use standin_sim::world::Translator;
use standin_sim::world::moment::Moment;

// These have to compile.
const _: fn(&Run<CtdbKit>) -> bool = is_broken;
const _: fn(&standin_sim::ctdb::Cluster) -> &dyn Translator<Ctdb> = |cluster| cluster;
const _: fn(&standin_sim::gossip::Cluster) -> &dyn Translator<standin_core::gossip::Gossip> =
    |cluster| cluster;
const _: fn(Net) -> Box<dyn UnwindSafe> = |net| Box::new(net);
const _: fn(Net) -> Box<dyn RefUnwindSafe> = |net| Box::new(net);
const _: fn(Timers<std::cell::Cell<u8>>) -> Box<dyn UnwindSafe> = |timers| Box::new(timers);
const _: fn(standin_node::ctdb::start::Extension) -> Vec<String> = |extension| extension.warnings;
const _: () = assert!(leases::message::ADDRESSES_MAX == 3_000);

const fn is_broken(run: &Run<CtdbKit>) -> bool {
    run.broken().is_some()
}

const ADDRESS: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 10));

const CLUSTER: &str = "nodes = ['10.0.0.1', '10.0.0.2', '10.0.0.3']
    [[address]]
    address = '192.0.2.10/24'
    interface = 'eth0'
    prefer = ['10.0.0.3', '10.0.0.1']
    group = 'web'\n";

fn folder(test: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(test);
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).unwrap();
    folder
}

#[test]
fn a_cluster_file_gives_the_files_of_ctdbd_and_its_placement_is_read_back() {
    let file = cluster_file::parse(CLUSTER).unwrap();
    let text = |name, witness| file.machine_files(witness).into_iter().find(|it| it.0 == name).unwrap().1;
    assert_eq!(text("nodes", true), "10.0.0.1\n10.0.0.2\n10.0.0.3\n");
    assert_eq!(text("public_addresses", false), "192.0.2.10/24 eth0\n");
    assert_eq!(text("public_addresses", true), "");
    let wanted = Preference { address: ADDRESS, nodes: vec![2, 0], group: Some("web".into()) };
    assert_eq!(placement::parse(text("placement", false).as_bytes()).unwrap(), [wanted]);
}

#[test]
fn mistakes_in_a_placement_file_have_their_place() {
    let problems = placement::parse(b"10.0.0.1 node=2\nweb\n10.0.0.2 nodes=a\n").unwrap_err();
    let places: Vec<_> = problems.iter().map(|problem| (problem.line, problem.column)).collect();
    assert_eq!(places, [(1, 10), (2, 1), (3, 10)]);
}

#[test]
fn a_cluster_file_tells_whether_it_asks_for_the_kernel_fence() {
    let read = |line| cluster_file::parse(&format!("{line}\n{CLUSTER}")).unwrap().kernel_fence;
    assert_eq!(["", "fence = 'guard'", "fence = 'kernel'"].map(read), [false, false, true]);
}

#[test]
fn the_states_of_checks_are_read_from_the_run_folder() {
    let run = folder("states");
    assert!(checks::states(&run).is_err());
    let json = r#"[{"name":"web","up":false,"failures":2,"successes":0,"failure":"status 1"}]"#;
    fs::write(run.join("checks.json"), json).unwrap();
    let states = checks::states(&run).unwrap();
    assert_eq!((states.len(), &*states[0].name, states[0].up), (1, "web", Some(false)));
}

fn leases() -> Leases {
    let (voters, plants) = ([0, 1, 2].map(Member).into(), leases::Plants::default());
    let config =
        leases::Config { me: Member(0), voters, timing: Timing::NORMAL, life: 1, pairs: false, plants };
    Leases::new(config, Instant::START)
}

#[test]
fn a_free_node_keeps_what_it_has_on() {
    let mut leases = leases();
    leases.set_free(Instant::START, true, [ADDRESS].into_iter().collect());
    assert!(leases.serves(ADDRESS) && !leases.all_by_lease(Instant::START));
    assert_eq!(leases.leaving().count(), 0);
}

#[test]
fn an_address_is_leaving_until_it_is_off() {
    let mut leases = leases();
    leases.take_off_first(&[ADDRESS]);
    assert!(leases.leaving().eq([ADDRESS]));
    leases.handle(Instant::START, Input::TakenOff(ADDRESS), &mut Vec::new());
    assert_eq!(leases.leaving().count(), 0);
}

/// The machine of a simulated cluster that has started.
fn running_machine() -> Ctdb {
    let setup = Setup { seed: 1, nodes: 1, settings: Vec::new(), plant: None };
    let mut run = Run::new(CtdbKit::new(&setup).unwrap(), &setup, false);
    run.start();
    run.until(Moment::START + Duration::from_secs(120), |_| true);
    run.world.host(run.world.members().next().unwrap()).machine().unwrap().clone()
}

/// What a machine notices when it puts back an address that a program has removed.
fn repair() -> [Notice; 2] {
    [
        Notice::AddressWrong { address: ADDRESS, fault: AddressFault::Missing },
        Notice::Taken { address: ADDRESS, interface: "eth0".into() },
    ]
}

/// Waits for the thread that writes the record.
fn assert_repair_is_recorded(file: &Path) {
    for _ in 0..6_000 {
        if let Some(first) = moves::read(file).unwrap().first() {
            return assert_eq!((first.address, first.from, first.to), (ADDRESS, Some(0), Some(0)));
        }
        thread::sleep(std::time::Duration::from_millis(10));
    }
    panic!("nothing is recorded");
}

#[test]
fn a_move_log_writes_what_it_was_told() {
    let file = folder("move_log").join("moves.json");
    let mut log = MoveLog::open(file.clone()).unwrap();
    repair().iter().for_each(|notice| log.noticed(notice));
    log.turned(&running_machine());
    assert_repair_is_recorded(&file);
}

/// A built-in script with only the methods that the trait had.
#[derive(Debug)]
struct Quiet;

impl BuiltIn for Quiet {
    fn script(&self) -> &str {
        "50.quiet.script"
    }

    fn run<'a>(
        &'a self,
        _: &'a str,
        _: &'a [String],
    ) -> Pin<Box<dyn Future<Output = (Outcome, Vec<u8>)> + Send + 'a>> {
        Box::pin(std::future::pending())
    }
}

impl HostAnswers for Quiet {
    fn read(&self, _: &str) -> Option<Result<Vec<u8>, FileError>> {
        None
    }
}

#[tokio::test]
async fn host_operations_record_moves() {
    let tasks = tokio::task::LocalSet::new();
    let _entered = tasks.enter();
    let base = folder("host_ops");
    let (file, machine) = (base.join("moves.json"), running_machine());
    let setting = Setting { environment: Vec::new(), debug_script: None, level: Level::Info };
    let scripts = Scripts::with_built_in(setting, Some(Arc::new(Quiet)));
    assert_eq!(scripts.checks(), []);
    let tools = Tools { base, scripts, net: None, lock_helper: None, host: Arc::new(Quiet) };
    let mut host = CtdbHostOps::new(tools, None, tokio::sync::mpsc::unbounded_channel().0)
        .by_clock(Clock::start())
        .with_kernel_fence(None)
        .recording(Some(MoveLog::open(file.clone()).unwrap()));
    repair().iter().for_each(|notice| host.noticed(&machine, notice));
    host.turned(&machine);
    assert_repair_is_recorded(&file);
}
