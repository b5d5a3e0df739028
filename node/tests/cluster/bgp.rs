//! Hosts behind a BGP router, set up as `docs/guides/bgp.md` says.

use std::io::ErrorKind;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use standin_testbed::bgp::Speaker::{Bird, Frr};
use standin_testbed::bgp::{ADDRESS, ADDRESS6, Bgp, ROUTER, Setup, Speaker};
use standin_testbed::{Network, assert_in_time, comes_true, test_has, usable};

use crate::common::bed::{standind, unique, wait};
use crate::{FILE, LIMIT, shell};

/// A silent host's session lasts at least this long: the hold time minus the interval of keepalives.
const HOLD: Duration = Duration::from_secs(6);

/// The metric of serial 0.
const METRIC_MAX: u64 = 4_278_190_079;

fn cluster(name: &str, setup: Setup) -> Option<Bgp> {
    let has_all = test_has(usable().and(setup.hosts.is_installed()).and(setup.router.is_installed()));
    let bgp = has_all.then(|| Bgp::up(&unique(name), &standind(), setup).unwrap())?;
    assert_router_needs_the_password(&bgp);
    Some(bgp)
}

/// Any user of a host could otherwise open a session. The kernel drops segments without the password's signature.
fn assert_router_needs_the_password(bgp: &Bgp) {
    for router in ["198.51.100.254:179", "[2001:db8:1::254]:179"] {
        let connect = || TcpStream::connect_timeout(&router.parse().unwrap(), Duration::from_millis(200));
        let result = bgp.bed.inside(0, connect).unwrap();
        assert_eq!(result.unwrap_err().kind(), ErrorKind::TimedOut, "{router}");
    }
}

/// The host that the router reaches at the IPv4 address.
fn reached(bgp: &Bgp) -> usize {
    let mut holders = None;
    assert_in_time!(
        comes_true(LIMIT, || {
            holders = bgp.holders();
            holders.is_some()
        }),
        "the addresses are not reached"
    );
    holders.unwrap()[0]
}

/// The same, after both addresses have been pinned there.
fn holder(bgp: &Bgp) -> usize {
    let host = reached(bgp);
    for address in [ADDRESS.to_string(), ADDRESS6.to_string()] {
        bgp.standin(host, &format!("move {address} {host}")).unwrap();
    }
    wait(LIMIT, || bgp.holders() == Some([host; 2]), || format!("{:?}", bgp.holders()));
    host
}

/// Does something to the holder of both addresses. They must be reached elsewhere before its sessions could time out.
fn fails_over(bgp: &mut Bgp, fault: impl FnOnce(&mut Bgp, usize)) -> usize {
    let (host, begin) = (holder(bgp), Instant::now());
    fault(bgp, host);
    let has_moved = || bgp.holders().is_some_and(|holders| !holders.contains(&host));
    wait(LIMIT, has_moved, || shell(&bgp.bed, ROUTER, "ip route; ip -6 route"));
    assert_in_time!(begin.elapsed() < HOLD, "the failover took {:?}", begin.elapsed());
    host
}

/// The serial of the IPv4 address in a host's status.
fn serial(bgp: &Bgp, host: usize) -> u64 {
    let read = || {
        let status: serde_json::Value =
            serde_json::from_str(&bgp.standin(host, "status --json || true").unwrap()).unwrap();
        status["addresses"][0]["serial"].as_u64()
    };
    wait(LIMIT, || read().is_some(), || "the status has no serial".into());
    read().unwrap()
}

#[test]
fn bird_follows_the_falling_metric() {
    let Some(mut bgp) =
        cluster("bgp", Setup { hosts: Bird, router: Bird, med: true, bfd: false, fast: false })
    else {
        return;
    };
    let first = serial(&bgp, holder(&bgp));

    // Nothing on the host withdraws the route. Its next daemon removes it.
    let killed = fails_over(&mut bgp, |bgp, host| bgp.bed.kill_all(host).unwrap());
    let second = serial(&bgp, reached(&bgp));
    assert!(second > first, "{first}, then {second}");
    let routes = shell(&bgp.bed, ROUTER, &format!("birdc show route {ADDRESS}/32 all"));
    for serial in [first, second] {
        assert!(routes.contains(&format!("BGP.med: {}\n", METRIC_MAX - serial)), "{serial}: {routes}");
    }
    bgp.bed.start(killed).unwrap();
    let old = format!("metric {}", METRIC_MAX - first);
    let table = || shell(&bgp.bed, killed, "ip route show table all");
    wait(LIMIT, || !table().contains(&old), table);
    bgp.settle().unwrap();

    // All daemons die at once, and come back with a hook.
    let hook =
        "[commands]\naddress-up = \"echo $STANDIN_ADDRESS $STANDIN_SERIAL $STANDIN_METRIC >>/run/shared/up\"";
    for host in 0..ROUTER {
        shell(&bgp.bed, host, &format!("echo '{hook}' >>{FILE}"));
        bgp.bed.kill(host).unwrap();
    }
    (0..ROUTER).for_each(|host| bgp.bed.start(host).unwrap());
    bgp.settle().unwrap();
    assert!(serial(&bgp, 0) > second);
    let last = || serial(&bgp, 0);
    let hooks = || shell(&bgp.bed, 0, "cat /run/shared/up || true");
    wait(LIMIT, || hooks().contains(&format!("{ADDRESS} {} {}\n", last(), METRIC_MAX - last())), hooks);

    fails_over(&mut bgp, |bgp, host| bgp.bed.power_off(host).unwrap());
    fails_over(&mut bgp, |bgp, host| kill_speaker(bgp, host, Bird));
}

fn kill_speaker(bgp: &Bgp, host: usize, speaker: Speaker) {
    shell(&bgp.bed, host, &format!("kill -9 $(cat {})", speaker.pid_file()));
}

/// Each failure of the guide's table. Only BFD notices a silent uplink within the hold time.
fn survives_each_failure(name: &str, setup: Setup) {
    let Some(mut bgp) = cluster(name, setup) else { return };
    let host = fails_over(&mut bgp, |bgp, host| bgp.bed.power_off(host).unwrap());
    bgp.bed.power_on(host).unwrap();
    bgp.boot(host).unwrap();
    bgp.settle().unwrap();

    if setup.bfd {
        fails_over(&mut bgp, |bgp, host| bgp.bed.partition(Network::Public, &[&[], &[host]]).unwrap());
        bgp.bed.heal(Network::Public).unwrap();
        bgp.settle().unwrap();
    }
    let host = fails_over(&mut bgp, |bgp, host| bgp.bed.cable(host, Network::Public, false).unwrap());
    bgp.bed.cable(host, Network::Public, true).unwrap();
    bgp.settle().unwrap();
    fails_over(&mut bgp, |bgp, host| kill_speaker(bgp, host, setup.hosts));
}

#[test]
#[ignore = "slow: runs FRR"]
fn slow_bird_hosts_and_an_frr_router() {
    survives_each_failure("bgp-bf", Setup { hosts: Bird, router: Frr, med: true, bfd: false, fast: false });
}

#[test]
#[ignore = "slow: runs FRR"]
fn slow_frr_hosts_and_a_bird_router() {
    survives_each_failure("bgp-fb", Setup { hosts: Frr, router: Bird, med: true, bfd: false, fast: false });
}

#[test]
#[ignore = "slow: waits for BGP sessions"]
fn slow_bird_with_bfd_alone() {
    survives_each_failure("bgp-bb", Setup { hosts: Bird, router: Bird, med: false, bfd: true, fast: false });
}

#[test]
#[ignore = "slow: runs FRR"]
fn slow_frr_with_bfd_alone() {
    survives_each_failure("bgp-ff", Setup { hosts: Frr, router: Frr, med: false, bfd: true, fast: false });
}
