//! Configurations of keepalived as people publish them, on the hosts of a bed.
//!
//! They get the bed's addresses, interfaces and host names; their scripts succeed, and their processes run.

use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use crate::shell::{io, run};
use crate::{Options, Program, Result, Testbed, files, keepalived};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../node/tests/import/configurations");

/// What the files say, and what that is in a bed. It has no VLANs: their addresses are on the public interface.
const IN_A_BED: [(&str, &str); 21] = [
    ("to 192.0.2.0/24", "to 10.79.0.0/16"),
    ("/24", "/16"),
    ("10.0.0.254/16", "10.77.0.254/24"),
    ("10.0.0.", "10.78.0."),
    ("192.0.2", "10.78.1"),
    ("198.51.100.1", "10.78.1.3"),
    ("203.0.113.", "10.78.1."),
    ("eth1.100", "eth1"),
    ("eth1.200", "eth1"),
    // Not every kernel has IPVS, or macvlan.
    ("lvs_sync_daemon", "# lvs_sync_daemon"),
    ("use_vmac", ""),
    ("vmac_xmit_base", ""),
    ("preempt_delay 60", "preempt_delay 2"),
    ("db1", "n0"),
    ("db2", "n1"),
    ("user postgres", "user nobody"),
    ("/usr/bin/killall", "/etc/ctdb/stubs/killall"),
    ("/usr/local/bin", "/etc/ctdb/stubs"),
    ("/usr/local/sbin", "/etc/ctdb/stubs"),
    ("/etc/keepalived", "/etc/ctdb/stubs"),
    ("/etc/conntrackd", "/etc/ctdb/stubs"),
];

const SCRIPTS: &str =
    "killall pg_is_primary pg_role pg_stopped marks queue-length primary-backup.sh check_apiserver.sh";
const PROCESSES: &str =
    "for name in nginx haproxy unbound; do cp /bin/sleep /run/$name; /run/$name 1h >/dev/null 2>&1 & done";

/// One shape of `keepalived.conf`.
#[derive(Clone, Copy, Debug)]
pub struct Published {
    /// Its folder.
    pub name: &'static str,
    /// A file for each host, or one that the others have a copy of.
    files: &'static [&'static str],
    hosts: u8,
    /// The last bytes of the addresses that clients ask.
    serves: &'static [u8],
}

impl Published {
    /// All twelve.
    pub const ALL: [Self; 12] = [
        Self { name: "balancers", files: &["lb1.cfg", "lb2.cfg"], hosts: 2, serves: &[11, 12] },
        Self { name: "both-serve", files: &["1.conf", "2.conf"], hosts: 2, serves: &[10, 11] },
        Self {
            name: "control-plane",
            files: &["keepalived-1.conf", "keepalived-2.conf", "keepalived-3.conf"],
            hosts: 3,
            serves: &[14],
        },
        Self { name: "database", files: &["db.conf"], hosts: 2, serves: &[17] },
        Self { name: "director", files: &["keepalived.conf"], hosts: 2, serves: &[15] },
        Self { name: "dual-stack", files: &["1.conf", "2.conf"], hosts: 2, serves: &[16] },
        Self { name: "firewalls", files: &["fw1.conf", "fw2.conf"], hosts: 2, serves: &[13] },
        Self { name: "includes", files: &["keepalived.conf"], hosts: 3, serves: &[18, 19, 20] },
        Self { name: "mistaken", files: &["keepalived.conf"], hosts: 2, serves: &[20, 21] },
        Self { name: "monitored", files: &["keepalived.conf"], hosts: 2, serves: &[19] },
        Self { name: "vlans", files: &["keepalived.conf"], hosts: 2, serves: &[1, 3] },
        Self { name: "web-pair", files: &["a.conf", "b.conf"], hosts: 2, serves: &[10] },
    ];

    /// The addresses that clients ask.
    pub fn addresses(&self) -> Vec<Ipv4Addr> {
        self.serves.iter().map(|last| Ipv4Addr::new(10, 78, 1, *last)).collect()
    }

    /// A bed whose daemons are not started yet: keepalived with these files, or `standind` with what the `standin`
    /// beside it imports from them.
    ///
    /// # Errors
    ///
    /// The bed cannot be made, or the files are refused.
    pub fn up(&self, name: &str, program: &Program) -> Result<Testbed> {
        let mut bed = Testbed::up(name, &Options { public: 21, ..Options::new(self.hosts.into(), program) })?;
        for node in 0..bed.len() {
            let etc = bed.folder(node).join("etc");
            let file = self.files.get(node);
            let folder = Path::new(FOLDER).join(self.name);
            copy(&folder, &etc.join("published"), file.map_or(node, |_| 0), program)?;
            let include = format!("include /etc/ctdb/published/{}\n", file.unwrap_or(&self.files[0]));
            files::put(&etc.join(keepalived::GIVEN), &include)?;
            SCRIPTS.split(' ').try_for_each(|name| files::stub(&etc, name, "echo 0"))?;
            run(bed.command(node, "sh")?.args(["-c", PROCESSES]))?;
        }
        if matches!(program, Program::Standind { .. }) {
            let files: Vec<PathBuf> =
                self.files.iter().map(|file| bed.folder(0).join("etc/published").join(file)).collect();
            let nodes: Vec<IpAddr> = (1..=self.hosts).map(|host| [10, 78, 0, host].into()).collect();
            bed.import(&files, &nodes)?;
            // A director serves only while a keepalived runs.
            for node in 0..bed.len() {
                bed.shell(node, "cp /bin/sleep /run/keepalived; /run/keepalived 1h >/dev/null 2>&1 &")?;
            }
        }
        Ok(bed)
    }
}

/// Copies a folder. What it says of the first host's address it then says of that of host `own`, and the other way round.
fn copy(from: &Path, to: &Path, own: usize, program: &Program) -> Result<()> {
    if from.is_dir() {
        files::make_folder(to)?;
        return io(from, fs::read_dir(from))?
            .flatten()
            .try_for_each(|one| copy(&one.path(), &to.join(one.file_name()), own, program));
    }
    let mut text = files::read(from)?;
    if matches!(program, Program::Keepalived { .. }) {
        // The kernel tells it of processes outside of namespaces only. It passes over a block that it does not know.
        text = text.replace("track_process", "untracked_process");
    }
    // A file with lines for each host knows all of them.
    if !text.contains("@db1") {
        let (first, own) = ("10.0.0.1\n", format!("10.0.0.{}\n", own + 1));
        text = text.split(first).map(|part| part.replace(&own, first)).collect::<Vec<_>>().join(&own);
    }
    files::put(to, &IN_A_BED.iter().fold(text, |text, (says, means)| text.replace(says, means)))
}
