//! Injects one fault, and undoes it.

use std::net::{TcpListener, UdpSocket};
use std::thread::sleep;
use std::time::Duration;

use fastrand::Rng;
use nix::sys::signal::Signal::{SIGCONT, SIGKILL, SIGSTOP, SIGTERM};
use standin_testbed::{Network, Result};

use super::hosts::{ADDRESSES, Cluster, Config, Target, bring_up, lock, node_address};
use super::schedule::{Fault, Kind};

/// What only one fault at a time can change on a host. Another waits for it.
#[derive(Clone, Copy)]
enum Part {
    Daemon,
    Private,
    Public,
    Disk,
}

struct Injection<'a> {
    cluster: &'a Cluster<'a>,
    fault: &'a Fault,
    rng: Rng,
    network: Network,
    target: Target,
}

pub(super) fn inject(cluster: &Cluster, fault: &Fault) -> Result<()> {
    let (mut rng, kind) = (Rng::with_seed(fault.seed), fault.kind);
    let on_either = matches!(kind, Kind::Link | Kind::Flush | Kind::Recreate | Kind::DeadPort);
    let network = if on_either && rng.u8(..3) == 0 { Network::Private } else { Network::Public };
    // The fence `guard` promises nothing without the guard.
    let targets = if cluster.args.fence == "guard" { 1 } else { 3 };
    let target = [Target::Daemon, Target::Guard, Target::Both][rng.usize(..targets)];
    let target = if kind == Kind::Kill && rng.u8(..4) == 0 { Target::Launcher } else { target };
    let on_link = on_either || matches!(kind, Kind::Beacons | Kind::Rename | Kind::Mac | Kind::Noipv6);
    let parts = [
        (Part::Daemon, kind.ends_daemon()),
        (Part::Private, on_link && network == Network::Private),
        (Part::Public, on_link && network == Network::Public),
        (Part::Disk, kind == Kind::Full),
    ];
    let needed = parts.into_iter().filter(|(_, needed)| *needed || kind == Kind::Power);
    let _held: Vec<_> =
        needed.map(|(part, _)| lock(&cluster.hosts[fault.node].parts[part as usize])).collect();
    if cluster.journal.has_failed() {
        return Ok(());
    }
    let text = if on_link {
        format!("{fault}: {}", network.interface())
    } else if matches!(kind, Kind::Kill | Kind::Stop | Kind::Stall) {
        format!("{fault}: {target:?}")
    } else {
        fault.to_string()
    };
    let stops_beacons = matches!(kind, Kind::Beacons | Kind::DeadPort | Kind::Link | Kind::Recreate);
    let divides = stops_beacons && network == Network::Public && cluster.args.nodes == 2;
    cluster.journal.fault(&text, true, divides);
    let result = Injection { cluster, fault, rng, network, target }.run();
    cluster.journal.fault(&text, false, divides);
    result
}

impl Injection<'_> {
    fn run(mut self) -> Result<()> {
        let Self { cluster, network, target, fault: &Fault { kind, node, span, seed, .. }, .. } = self;
        let (coin, other, id) = (self.rng.bool(), self.rng.usize(cluster.nodes()), seed % (1 << 32));
        let (interface, bridge, up) = (network.interface(), network.name(), bring_up(node, network));
        let (port, own) = (format!("n{node}-{interface}"), node_address(node));
        let mac =
            format!("02:77:{:02x}:{:02x}:{:02x}:{node:02x}", self.rng.u8(..), self.rng.u8(..), network as u8);
        match kind {
            Kind::Power => {
                cluster.power_off(node)?;
                sleep(span);
                cluster.power_on(node)?;
                cluster.start(node)?;
            }
            Kind::Kill if target == Target::Guard => cluster.signal(node, target, SIGKILL),
            Kind::Kill if target == Target::Launcher => {
                cluster.signal(node, target, SIGKILL);
                sleep(span);
                // The daemon exits by itself, unless it had no launcher yet.
                cluster.end(node, Target::Daemon, SIGTERM)?;
                cluster.start(node)?;
            }
            Kind::Kill | Kind::Restart => {
                let (target, signal) = if kind == Kind::Kill { (target, SIGKILL) } else { (Target::Daemon, SIGTERM) };
                cluster.end(node, target, signal)?;
                sleep(span * u32::from(coin));
                cluster.start(node)?;
            }
            Kind::BusyPort => {
                cluster.end(node, Target::Daemon, SIGTERM)?;
                let bind = || (UdpSocket::bind("0.0.0.0:4379"), coin.then(|| TcpListener::bind("0.0.0.0:4379")));
                let _sockets = cluster.bed().inside(node, bind)?;
                cluster.start(node)?;
                sleep(span);
            }
            Kind::Stop | Kind::Stall => {
                let nodes = if kind == Kind::Stall { cluster.nodes() } else { node..node + 1 };
                nodes.clone().for_each(|node| cluster.signal(node, target, SIGSTOP));
                sleep(span);
                nodes.for_each(|node| cluster.signal(node, target, SIGCONT));
            }
            Kind::Partition | Kind::Loss => self.firewall([node, if coin { other } else { node }])?,
            Kind::Beacons => self.on_switch(
                &format!(
                    "nft 'table netdev t{id} {{ chain c {{ type filter hook ingress device \"{port}\" priority 0; \
                     ether type 0x88b5 drop; }}; }}'"
                ),
                &format!("nft delete table netdev t{id}"),
            )?,
            Kind::DeadPort => {
                self.on_switch(&format!("ip link set {port} nomaster"), &format!("ip link set {port} master {bridge}"))?;
            }
            Kind::Link if coin => self.on_switch(&format!("ip link set {port} down"), &format!("ip link set {port} up"))?,
            Kind::Link => self.on_host(&format!("ip link set {interface} down"), &up)?,
            // It fails if the daemon adds or removes an address meanwhile.
            Kind::Flush => self.on_host(&format!("ip address flush dev {interface} || true"), &up)?,
            Kind::Recreate => {
                let space = cluster.bed().space(&format!("n{node}"));
                let peer = format!("peer name {interface} address {mac} netns {space}");
                let plug = format!("ip link add {port} type veth {peer}; ip link set {port} master {bridge} up");
                self.on_switch(&format!("ip link del {port}"), &plug)?;
                cluster.change(node, &up)?;
            }
            // Before Linux 6.2, only an interface that is down can be renamed.
            Kind::Rename => self.on_host(
                "ip link set eth1 name lan || { ip link set eth1 down; ip link set eth1 name lan; }",
                &format!("ip link set lan name eth1; {up}"),
            )?,
            Kind::Mac => cluster.change(node, &format!("ip link set eth1 address {mac}"))?,
            Kind::Noipv6 => {
                let file = "/proc/sys/net/ipv6/conf/eth1/disable_ipv6";
                self.on_host(&format!("echo 1 >{file}"), &format!("echo 0 >{file}; {up}"))?;
            }
            // Here and below, another fault may have removed what a command refers to.
            Kind::Churn => self.on_host(&format!("ip link add v{id} up type veth"), &format!("ip link del v{id} || true"))?,
            Kind::Route => {
                let script = "set +e; ip route flush table 110; ip route del ::/0 table 112; ip rule del table 114; true";
                cluster.change(node, script)?;
            }
            Kind::Replace => {
                let route = |verb| format!("ip route {verb} default via 10.78.255.2 table 110 || true");
                self.on_host(&route("replace"), &route("del"))?;
            }
            Kind::Reload => self.reconfigure(|config, rng| config.wanted[4..].fill_with(|| rng.bool()))?,
            Kind::Timing => {
                self.reconfigure(|config, rng| config.timing = ["100ms", "fast", "normal", "1s"][rng.usize(..4)].into())?;
                sleep(span);
                self.reconfigure(|config, _| config.timing.clone_from(&cluster.args.timing))?;
            }
            Kind::Key => self.reconfigure(|config, rng| match config.keys.len() {
                1 => config.keys.insert(0, rng.u128(..)),
                _ => config.keys.truncate(1),
            })?,
            Kind::Drain => {
                cluster.standin(other, &format!("drain {own} {}", if coin { "--for 1h" } else { "" }));
                sleep(span);
                cluster.standin(other, &format!("undrain {own}"));
            }
            Kind::Move => {
                cluster.standin(other, &format!("move {} {own}", ADDRESSES[self.rng.usize(..ADDRESSES.len())].0));
            }
            Kind::Pause => {
                cluster.standin(node, "pause");
                sleep(span);
                cluster.standin(other, "resume");
            }
            Kind::Check => self.on_host("touch /run/sick", "rm -f /run/sick")?,
            Kind::Full => {
                let file = if coin { "/run/filler" } else { "/var/lib/standin/filler" };
                self.on_host(&format!("! dd if=/dev/zero of={file} bs=1M count=64"), &format!("rm {file}"))?;
            }
            Kind::Truncate => cluster.change(node, "truncate --no-create --size 0 /run/standin/recording")?,
        }
        Ok(())
    }

    fn on_host(&self, script: &str, undo: &str) -> Result<()> {
        self.cluster.change(self.fault.node, script)?;
        sleep(self.fault.span);
        self.cluster.change(self.fault.node, undo)
    }

    fn on_switch(&self, script: &str, undo: &str) -> Result<()> {
        self.cluster.outside("switch", script)?;
        sleep(self.fault.span);
        self.cluster.outside("switch", undo)
    }

    /// Drops packets between `side` and the other nodes: in both directions, in one, or between two nodes only.
    fn firewall(&mut self, side: [usize; 2]) -> Result<()> {
        let cluster = self.cluster;
        let side = &side[..side.len().min(cluster.hosts.len() - 1)];
        let others = cluster.nodes().filter(|node| !side.contains(node));
        let out: Vec<_> = others.flat_map(|far| side.iter().map(move |&near| (near, far))).collect();
        let back: Vec<_> = out.iter().map(|&(near, far)| (far, near)).collect();
        let mut cut = match self.rng.u8(..5) {
            0 => out,
            1 => back,
            2 => vec![out[0], back[0]],
            _ => [out, back].concat(),
        };
        cut.dedup();
        let some = ["numgen random mod 100 < 40", "ip protocol udp", "ip protocol tcp"][self.rng.usize(..3)];
        let which = if self.fault.kind == Kind::Loss { some } else { "" };
        cluster.journal.note(&format!("dropping (from, to) {cut:?} {which}"));
        let table = format!("table ip t{}", self.fault.seed);
        for &(from, to) in &cut {
            let chain =
                format!("type filter hook input priority 0; ip saddr {} {which} drop;", node_address(from));
            cluster.change(to, &format!("nft '{table} {{ chain c{from} {{ {chain} }}; }}'"))?;
        }
        sleep(self.fault.span);
        cut.iter().try_for_each(|&(_, to)| cluster.change(to, &format!("nft 'add {table}; delete {table}'")))
    }

    /// Changes the files and reloads, one host after another.
    fn reconfigure(&mut self, change: impl FnOnce(&mut Config, &mut Rng)) -> Result<()> {
        let mut config = lock(&self.cluster.config);
        change(&mut config, &mut self.rng);
        self.cluster.journal.note(&format!("timing {}, addresses {:?}", config.timing, config.wanted));
        let mut nodes: Vec<usize> = self.cluster.nodes().collect();
        self.rng.shuffle(&mut nodes);
        for node in nodes {
            self.cluster.configure(node, &config)?;
            self.cluster.reload(node);
            sleep(Duration::from_millis(self.rng.u64(..400)));
        }
        Ok(())
    }
}
