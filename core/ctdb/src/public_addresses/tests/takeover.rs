//! TAKEOVER_IP: one row a situation.

use super::Step::{Deleting, Down, Elsewhere, Hold, Releasing, Taking};
use super::*;

type Setting = fn(&mut Bench);

fn take(interface: &str) -> Takeover {
    Takeover::Take { interface: interface.into(), bits: 24 }
}

fn update(from: Option<&str>, to: &str) -> Takeover {
    Takeover::Update { from: from.map(Into::into), to: to.into(), bits: 24 }
}

#[test]
fn every_situation_has_its_answer() {
    const NO_LINK: Takeover = Takeover::Refused(Refused::NoInterface);
    const CHANGING: Takeover = Takeover::Refused(Refused::Changing);
    const CONFLICT: Takeover = Takeover::Conflict { holder: OTHER };
    let moves = || update(Some("eth0"), "eth1");
    let rows: &[(&str, &[Step], bool, Takeover, State)] = &[
        // The measured table.
        ("held, in kernel, interface fine", &[Hold(A)], IN_KERNEL, Takeover::Held, ETH0),
        ("held, missing in kernel", &[Hold(A)], MISSING, take("eth0"), ETH0),
        ("held, its interface down, another up", &[Hold(A), Down("eth0")], IN_KERNEL, moves(), ETH1),
        ("held, eth1 has two addresses less", &[Hold(A), Hold(B)], IN_KERNEL, moves(), ETH1),
        ("in kernel, holder unknown", &[], IN_KERNEL, update(None, "eth0"), ETH0),
        ("in kernel, holder another node", &[Elsewhere], IN_KERNEL, CONFLICT, ELSEWHERE),
        ("being released, still in kernel", &[Hold(A), Releasing], IN_KERNEL, Takeover::Held, ETH0),
        // The rest.
        ("unknown, not in kernel", &[], MISSING, take("eth0"), ETH0),
        ("elsewhere, not in kernel", &[Elsewhere], MISSING, take("eth0"), ETH0),
        ("fewest addresses", &[Hold(B)], MISSING, take("eth1"), ETH1),
        ("first interface down", &[Down("eth0")], MISSING, take("eth1"), ETH1),
        ("all down", &[Down("eth0"), Down("eth1")], MISSING, NO_LINK, UNASSIGNED),
        ("held, all down", &[Hold(A), Down("eth0"), Down("eth1")], IN_KERNEL, NO_LINK, ETH0),
        ("held, eth1 has one address less", &[Hold(A), Hold(B), Hold(D)], IN_KERNEL, Takeover::Held, ETH0),
        ("held, missing, its interface down", &[Hold(A), Down("eth0")], MISSING, take("eth1"), ETH1),
        ("held, missing, eth1 has two addresses less", &[Hold(A), Hold(B)], MISSING, take("eth1"), ETH1),
        ("held, missing, to be deleted", &[Hold(A), Deleting], MISSING, take("eth0"), ETH0),
        ("being released, missing", &[Hold(A), Releasing], MISSING, CHANGING, ETH0),
        ("being released, missing, eth0 down", &[Hold(A), Releasing, Down("eth0")], MISSING, CHANGING, ETH0),
        ("being taken", &[Taking(MISSING)], MISSING, CHANGING, ETH0),
        ("being taken, there already", &[Taking(MISSING)], IN_KERNEL, Takeover::Held, ETH0),
        (
            "being moved, to an interface now down",
            &[Taking(IN_KERNEL), Down("eth0")],
            IN_KERNEL,
            CHANGING,
            ETH0,
        ),
    ];
    for (what, steps, have, answer, after) in rows {
        let mut bench = Bench::after(steps);
        assert_eq!(bench.takeover(A, *have), *answer, "{what}");
        assert_eq!(bench.state(A), *after, "{what}");
        let runs = matches!(answer, Takeover::Take { .. } | Takeover::Update { .. });
        let busy = runs || what.starts_with("being");
        assert_eq!(bench.table.get(ip(A)).unwrap().is_changing(), busy, "{what}");
    }
}

#[test]
fn what_is_for_another_node_or_unknown_is_not_taken() {
    let mut bench = Bench::new();
    let told = |table: &mut Addresses, to, address| table.takeover(ME, to, ip(address), false);
    assert_eq!(told(&mut bench.table, OTHER, A), Takeover::Refused(Refused::OtherNode));
    assert_eq!(told(&mut bench.table, OTHER, "10.0.0.9"), Takeover::Refused(Refused::OtherNode));
    assert_eq!(told(&mut bench.table, ME, "10.0.0.9"), Takeover::NotOurs);
    assert_eq!(bench.state(A), UNASSIGNED);
}

#[test]
fn a_take_ends_in_one_of_these_ways() {
    let taken = || Took::Taken { interface: "eth0".into() };
    let nothing: Setting = |_| {};
    // While the script runs: told to release what is not there yet, then what is.
    let given: Setting = |b| assert_eq!(b.release(A, Some(OTHER), false), Release::Redundant);
    let busy: Setting = |b| assert_eq!(b.release(A, Some(OTHER), true), Release::Busy);
    for (meanwhile, ok, end, after) in [
        (nothing, true, taken(), ETH0),
        (nothing, false, Took::Failed, ETH0),
        (given, true, Took::Forgotten, ELSEWHERE),
        (given, false, Took::Failed, ELSEWHERE),
        (busy, true, taken(), ETH0),
    ] {
        let mut bench = Bench::new();
        bench.takeover(A, false);
        meanwhile(&mut bench);
        assert_eq!(bench.take_ended(A, ok), end);
        assert_eq!(bench.state(A), after);
        assert_eq!(bench.asked().is_empty(), !matches!(end, Took::Taken { .. }));
        assert!(!bench.table.get(ip(A)).unwrap().is_changing());
    }
}

#[test]
fn an_update_ends_in_one_of_these_ways() {
    let here: Setting = |b| {
        b.hold(A);
        b.hold(B);
    };
    let unknown: Setting = |b| b.hold(B);
    let nothing: Setting = |_| {};
    let given: Setting = |b| assert_eq!(b.release(A, Some(OTHER), false), Release::Redundant);
    let moved = || Updated::Moved { to: "eth1".into() };
    for (before, meanwhile, ok, end, after) in [
        (here, nothing, true, moved(), ETH1),
        (here, nothing, false, Updated::Restored { interface: "eth0".into() }, ETH0),
        (here, given, true, Updated::Forgotten, ELSEWHERE),
        (here, given, false, Updated::Forgotten, ELSEWHERE),
        (unknown, nothing, true, moved(), ETH1),
        (unknown, nothing, false, Updated::Unassigned, UNASSIGNED),
        (unknown, given, false, Updated::Forgotten, ELSEWHERE),
    ] {
        let mut bench = Bench::new();
        before(&mut bench);
        assert!(matches!(bench.takeover(A, true), Takeover::Update { .. }));
        assert_eq!(bench.state(A), ETH1);
        meanwhile(&mut bench);
        assert_eq!(bench.with(|table, _| table.update_ended(ip(A), ok)), end);
        assert_eq!(bench.state(A), after);
        assert!(bench.asked().is_empty(), "the script tells the neighbours");
        assert!(!bench.table.get(ip(A)).unwrap().is_changing());
    }
}
