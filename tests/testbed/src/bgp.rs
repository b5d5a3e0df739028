//! Three hosts behind a BGP router, with the files that `docs/guides/bgp.md` gives.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::path::Path;
use std::time::Duration;

use crate::shell::{io, ip, run};
use crate::{Client, Error, Options, Program, Result, Testbed, comes_true, files};

/// The guide's floating IPv4 address, which [`Bgp::client`] asks through the router.
pub const ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 10);
/// Its floating IPv6 address.
pub const ADDRESS6: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 0x10);
/// Nodes below this number are the hosts, and this one is the router.
pub const ROUTER: usize = 3;

/// How long sessions may take to come up on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Gives a node the guide's addresses, which end in `$1`, and directories of its own for the routing daemons.
const PREPARE: &str = r#"set -e
ip address add "10.0.0.$1/24" dev eth0
ip address add "198.51.100.$1/24" dev eth1
ip address add "2001:db8:1::$1/64" dev eth1 nodad
for directory in /etc/bird /etc/frr /var/tmp; do
    if [ -d $directory ]; then mount -t tmpfs tmpfs $directory; fi
done"#;

/// The client shares a segment with the hosts, and must not be redirected to them.
const FORWARD: &str = "cd /proc/sys/net/ipv4 && echo 1 >ip_forward && echo 0 | tee conf/*/send_redirects";

/// A routing daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Speaker {
    /// Debian's `bird2`.
    Bird,
    /// Debian's `frr`.
    Frr,
}

impl Speaker {
    /// Its name in the guide.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Bird => "bird",
            Self::Frr => "FRR",
        }
    }

    /// Whether it is installed.
    ///
    /// # Errors
    ///
    /// It is missing; the error names the package.
    pub fn is_installed(self) -> Result<()> {
        let (program, package) = match self {
            Self::Bird => ("/usr/sbin/bird", "bird2"),
            Self::Frr => ("/usr/lib/frr/bgpd", "frr"),
        };
        let missing = || Error::new(format!("{program} is missing: install the package `{package}`"));
        Path::new(program).exists().then_some(()).ok_or_else(missing)
    }

    const fn file(self) -> &'static str {
        match self {
            Self::Bird => "/etc/bird/bird.conf",
            Self::Frr => "/etc/frr/frr.conf",
        }
    }

    const fn start(self) -> &'static str {
        match self {
            Self::Bird => "mkdir -p /run/bird && bird -P /run/bird/bird.pid",
            Self::Frr => {
                "install -d -o frr -g frr /run/frr && touch /etc/frr/vtysh.conf &&
                 for daemon in zebra bfdd bgpd; do /usr/lib/frr/$daemon -d -P 0 >/run/frr.log 2>&1 || exit; done &&
                 vtysh -b"
            }
        }
    }

    /// The file with the pid of the process that speaks BGP.
    #[must_use]
    pub const fn pid_file(self) -> &'static str {
        match self {
            Self::Bird => "/run/bird/bird.pid",
            Self::Frr => "/run/frr/bgpd.pid",
        }
    }
}

/// Which of the guide's variants to set up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setup {
    /// What the hosts run.
    pub hosts: Speaker,
    /// What the router runs.
    pub router: Speaker,
    /// Whether the routes have the falling metric. Without it all hosts announce the same MED.
    pub med: bool,
    /// Whether the sessions use BFD.
    pub bfd: bool,
    /// Whether Standin has `timing = "fast"`.
    pub fast: bool,
}

/// A running cluster with its router.
#[derive(Debug)]
pub struct Bgp {
    /// Asks [`ADDRESS`] through the router.
    pub client: Client,
    /// The hosts and the router.
    pub bed: Testbed,
    setup: Setup,
}

impl Bgp {
    /// Starts everything, and waits until it [is settled](Self::settle).
    ///
    /// # Errors
    ///
    /// A program is missing or does not start, or the addresses are not reached.
    pub fn up(name: &str, standind: &Program, setup: Setup) -> Result<Self> {
        setup.hosts.is_installed().and(setup.router.is_installed())?;
        let mut bed = Testbed::up(name, &Options { public: 0, ..Options::new(ROUTER + 1, standind) })?;
        let file = guide(&format!("/etc/standin/standin.toml, with {}", setup.hosts.name()))?;
        let file = if setup.fast { format!("timing = \"fast\"\n{file}") } else { file };
        bed.go_by(&if setup.med { file } else { file.replace("$STANDIN_METRIC", "100") })?;
        ip(&format!("-n {} route add {ADDRESS} via 10.78.0.{}", bed.space("client"), ROUTER + 1))?;
        let bgp = Self { client: Client::asking(&bed, &[ADDRESS])?, bed, setup };
        (0..=ROUTER).rev().try_for_each(|node| bgp.boot(node))?;
        bgp.settle()?;
        Ok(bgp)
    }

    /// Configures a node that has just got power, and starts its daemons.
    ///
    /// # Errors
    ///
    /// One of them does not start.
    pub fn boot(&self, node: usize) -> Result<()> {
        let (role, last) = if node == ROUTER { ("the router", 254) } else { ("a host", node + 1) };
        run(self.bed.command(node, "sh")?.args(["-c", PREPARE, "prepare", &last.to_string()]))?;
        let path = self.speaker(node).file();
        let mut file = guide(&format!("{path} on {role}"))?;
        for end in [";", "\n"] {
            file = file.replace(&format!("id 198.51.100.1{end}"), &format!("id 198.51.100.{last}{end}"));
        }
        let file = if self.setup.bfd { file.replace("#BFD ", "") } else { file };
        files::put(&self.bed.root(node)?.join(&path[1..]), &file)?;
        self.start_speaker(node)?;
        if node == ROUTER { self.shell(node, FORWARD).map(drop) } else { self.bed.start(node) }
    }

    /// Starts a node's routing daemon.
    ///
    /// # Errors
    ///
    /// It does not start.
    pub fn start_speaker(&self, node: usize) -> Result<()> {
        self.shell(node, self.speaker(node).start()).map(drop)
    }

    /// Waits until all hosts are healthy, which includes their sessions, and both addresses are reached.
    ///
    /// # Errors
    ///
    /// That takes too long.
    pub fn settle(&self) -> Result<()> {
        let status = || self.standin(0, "status");
        if !comes_true(TIMEOUT, || status().is_ok()) {
            return Err(Error::late(self.bed.shell(0, &self.command_line("status")?)?.out));
        }
        match comes_true(TIMEOUT, || self.holders().is_some()) {
            true => Ok(()),
            false => Err(Error::late(self.shell(ROUTER, "ip route; ip -6 route")?)),
        }
    }

    /// The hosts that the router's packets to the IPv4 and the IPv6 address reach, if both do.
    pub fn holders(&self) -> Option<[usize; 2]> {
        Some([self.reached(ADDRESS.into())?, self.reached(ADDRESS6.into())?])
    }

    /// Sends a datagram from the router to an address, and finds the host that receives it.
    fn reached(&self, address: IpAddr) -> Option<usize> {
        let any: IpAddr =
            if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let bind = |node, on| self.bed.inside(node, || UdpSocket::bind((on, 0))).ok()?.ok();
        let sender = bind(ROUTER, any)?;
        (0..ROUTER).find(|host| {
            bind(*host, address).is_some_and(|socket| {
                let sent = socket.local_addr().and_then(|to| sender.send_to(&[0], to));
                let wait = socket.set_read_timeout(Some(Duration::from_millis(50)));
                sent.is_ok() && wait.is_ok() && socket.recv(&mut [0]).is_ok()
            })
        })
    }

    /// Runs `standin` on a host, and returns its output.
    ///
    /// # Errors
    ///
    /// It fails.
    pub fn standin(&self, host: usize, arguments: &str) -> Result<String> {
        self.shell(host, &self.command_line(arguments)?)
    }

    fn command_line(&self, arguments: &str) -> Result<String> {
        let program = self.bed.standin()?.get_program().to_owned();
        let program = io(program.as_ref(), std::fs::canonicalize(&program))?;
        Ok(format!("'{}' {arguments}", program.display()))
    }

    fn shell(&self, node: usize, script: &str) -> Result<String> {
        run(self.bed.command(node, "sh")?.args(["-c", script]))
    }

    const fn speaker(&self, node: usize) -> Speaker {
        if node == ROUTER { self.setup.router } else { self.setup.hosts }
    }
}

/// The guide's code block with this first line, changed as the guide says for Debian 12's FRR 8.
fn guide(title: &str) -> Result<String> {
    let text = files::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/guides/bgp.md"))?;
    let block = text.split_once(&format!("# {title}\n")).and_then(|(_, rest)| rest.split_once("```"));
    let block = block.ok_or_else(|| Error::new(format!("the BGP guide has no block for {title}")))?.0;
    let block = block.replace("redistribute table-direct 100", "redistribute kernel");
    Ok(if title.ends_with("with FRR") { block.replace(" table 100", "") } else { block })
}
