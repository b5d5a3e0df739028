//! The situations, in the order they are told, with what was measured on ctdb 4.17.12, 3 nodes, 6
//! addresses, in network namespaces: n, then the least, the one in the middle and the most, in
//! thousandths of the figure's unit.

use super::scene::Role;
use super::{Figure, Real, Script, Situation, Unit, script};

type Settings = &'static [(&'static str, &'static str)];

const STOCK: Settings = &[];
/// A lock on storage that every node always reaches.
const LOCK: Settings = &[("lock", "1")];
/// As an administrator in a hurry would set it.
const TUNED: Settings = &[("KeepaliveInterval", "1"), ("KeepaliveLimit", "3")];

const fn situation(name: &'static str, settings: Settings, script: Script) -> Situation {
    Situation { name, figures: &[], settings, script }
}

const fn seconds(name: &'static str, n: u32, [min, median, max]: [u64; 3]) -> Figure {
    Figure { name, unit: Unit::Seconds, real: Some(Real { n, min, median, max }), note: None }
}

const fn number(name: &'static str, n: u32, [min, median, max]: [u64; 3]) -> Figure {
    Figure { name, unit: Unit::Count, real: Some(Real { n, min, median, max }), note: None }
}

/// A figure that was not taken of the real one.
const fn unmeasured(name: &'static str) -> Figure {
    Figure { name, unit: Unit::Seconds, real: None, note: None }
}

const DETECTION: &str = "\
Silence is noticed 25 to 30 s after the fault (tuned: 3 to 4 s), each moment as likely. 80 detections of
real nodes lay between 25.1 and 29.9 s, mean 28.1 s; the few of this row all lie late in that.";
const SCRIPTS: &str = "\
The rehearsal's scripts take 3 to 45 ms. Real hosts were seen to take 0.3 to 0.4 s over init and setup,
which take 0.05 s here; how long their other events take was not measured.";
const JOIN: &str = "\
Up to 0.4 s of the real join are init and setup, and up to 0.5 s how often it was asked for its status.
What remains, half a second or so, is not explained. Those near 27 s: a peer that connects
after the join's recovery clears its flag there, which asks for another recovery, and that waits
RerecoveryTimeout out. (Real joins of 25 to 31 s were seen too and put down to an earlier recovery.)";
const CABLE: &str = "\
A monitor event 5 to 15 s after the last has to see the cable, so it matters when that comes back: here
at a random time; when in the real runs is not on record.";
const RECONNECTED: &str = "\
Not explained: after the repair real nodes are whole again a second or two later than here. Neighbour
tables and the coming up of links are not simulated on the private network, and may be why. The real
12.2 s are a recovery without the last peer, whose repair waited RerecoveryTimeout out.";
const NEIGHBOURS: &str = "\
The outage lasts until the client's neighbour entry for the loser expires, and so depends on its age:
up to 30 s, spread evenly; three real runs are few.";
const DROPPED: &str = "\
Not explained: the leader's last word is up to 1 s old at the cut, so its absence is noticed after 4 to
5 s and the addresses go 120 s later; all six real cuts ended at 125.4 to 125.6 s.";
const KILLED: &str = "\
A process of the rehearsal dies in no time, and its sockets close with it.";

/// Every situation.
#[rustfmt::skip]
pub const SITUATIONS: &[Situation] = &[
    situation("cold start", STOCK, script::cold_start).with(&[
        seconds("all addresses answer", 16, [25_000, 26_500, 28_000]),
        seconds("all nodes are OK", 16, [25_300, 27_200, 29_600]),
    ]),
    situation("cold start, lock", LOCK, script::cold_start).with(&[
        seconds("all addresses answer", 10, [22_400, 22_800, 25_700]).but(SCRIPTS),
        seconds("all nodes are OK", 10, [22_300, 22_700, 25_700]),
    ]),
    situation("clean stop, start again", STOCK, script::clean_stop).with(&[
        seconds("marked dead by both", 7, [100, 150, 330]).but(SCRIPTS),
        seconds("worst outage", 7, [780, 1_070, 1_220]),
        seconds("holds addresses again", 7, [18_900, 19_000, 20_600]).but(JOIN),
        seconds("worst outage by that", 7, [80, 160, 270]),
    ]),
    situation("power loss of a follower, return", STOCK, script::power_loss_and_return).with(&[
        seconds("first survivor marks it dead", 6, [27_800, 29_200, 29_900]).but(DETECTION),
        seconds("last survivor marks it dead", 6, [27_900, 29_700, 29_900]).but(DETECTION),
        seconds("worst outage", 6, [28_000, 29_800, 30_800]).but(DETECTION),
        seconds("holds addresses again", 3, [18_200, 18_600, 19_500]).but(JOIN),
        seconds("worst outage by that", 3, [140, 140, 600]).but(SCRIPTS),
    ]),
    situation("`ip addr del` of one address", STOCK, script::address_deleted).with(&[
        seconds("outage", 7, [300, 900, 1_140]),
    ]),
    situation("public interface flushed, down for 1 s", STOCK, script::interface_restarted).with(&[
        seconds("worst outage", 3, [720, 780, 1_200]),
    ]),
    situation("public cable pulled, put back", STOCK, script::cable).with(&[
        seconds("worst outage", 3, [4_400, 10_500, 13_300]),
        seconds("holds addresses again", 3, [1_700, 1_800, 2_700]).but(CABLE),
    ]),
    situation("private network of a follower cut for 60 s", STOCK, script::follower_cut).with(&[
        seconds("first node marks another dead", 3, [27_900, 28_900, 29_800]).but(DETECTION),
        seconds("double hosting starts", 3, [28_300, 30_300, 30_400]).but(DETECTION),
        number("addresses hosted twice, of 6", 3, [6_000, 6_000, 6_000]),
        seconds("healed: double hosting ends", 3, [2_500, 3_300, 12_200]).but(RECONNECTED),
        seconds("healed: worst outage by that", 3, [7_700, 9_600, 21_800]).but(NEIGHBOURS),
    ]),
    situation("private network of the leader cut for 60 s", STOCK, script::leader_cut).with(&[
        number("addresses hosted twice, of 6", 3, [6_000, 6_000, 6_000]),
        seconds("healed: worst outage by that", 3, [9_800, 16_200, 27_700]).but(NEIGHBOURS),
    ]),
    situation("the follower's for 60 s, lock", LOCK, script::follower_cut).with(&[
        unmeasured("first node marks another dead"),
        seconds("double hosting starts", 6, [26_300, 28_800, 30_100]),
        number("addresses hosted twice, of 6", 6, [2_000, 2_000, 2_000]),
        unmeasured("healed: double hosting ends"),
        seconds("healed: worst outage by that", 3, [4_000, 15_000, 17_900]).but(NEIGHBOURS),
    ]),
    situation("the follower's for 160 s, lock", LOCK, script::follower_cut_long).with(&[
        seconds("double hosting starts", 6, [26_300, 28_800, 30_100]),
        number("addresses hosted twice, of 6", 6, [2_000, 2_000, 2_000]),
        seconds("double hosting ends by itself", 3, [125_400, 125_400, 125_500]).but(DROPPED),
        seconds("healed: worst outage by that", 3, [80, 280, 460]).but(SCRIPTS),
    ]),
    situation("the leader's for 60 s, lock", LOCK, script::leader_cut).with(&[
        number("addresses hosted twice, of 6", 6, [4_000, 4_000, 4_000]),
        seconds("healed: worst outage by that", 3, [600, 4_600, 11_300]).but(NEIGHBOURS),
    ]),
    situation("the leader's for 160 s, lock", LOCK, script::leader_cut_long).with(&[
        number("addresses hosted twice, of 6", 6, [4_000, 4_000, 4_000]),
        seconds("double hosting ends by itself", 3, [125_400, 125_600, 125_600]).but(DROPPED),
        number("majority then serves, of 6", 3, [0, 0, 0]),
        seconds("healed: worst outage by that", 3, [300, 320, 460]).but(SCRIPTS),
    ]),
    situation("power loss of the leader", STOCK, script::leader_loses_power).with(&[
        unmeasured("first survivor marks it dead"),
        seconds("last survivor marks it dead", 3, [26_900, 29_100, 29_200]),
        seconds("worst outage", 3, [34_300, 36_000, 36_500]),
    ]),
    situation("power loss of the leader, lock", LOCK, script::leader_loses_power).with(&[
        unmeasured("first survivor marks it dead"),
        unmeasured("last survivor marks it dead"),
        seconds("worst outage", 3, [31_000, 35_200, 35_400]),
    ]),
    situation("leader's daemon killed", STOCK, |scene| script::killed(scene, Role::Leader)).with(&[
        seconds("marked dead by both", 5, [20, 40, 80]).but(KILLED),
        seconds("its addresses taken by others", 5, [8_100, 8_300, 8_800]),
        number("hosted twice 40 s later, of 2", 8, [2_000, 2_000, 2_000]),
    ]),
    situation("follower's daemon killed", STOCK, |scene| script::killed(scene, Role::Follower)).with(&[
        unmeasured("marked dead by both"),
        seconds("its addresses taken by others", 4, [500, 1_200, 1_500]),
        number("hosted twice 40 s later, of 2", 8, [2_000, 2_000, 2_000]),
    ]),
    situation("tuned: power loss of a follower", TUNED, script::follower_loses_power).with(&[
        unmeasured("first survivor marks it dead"),
        seconds("last survivor marks it dead", 3, [3_900, 4_000, 4_000]).but(DETECTION),
        seconds("worst outage", 3, [3_900, 4_000, 4_100]).but(DETECTION),
    ]),
    situation("tuned: power loss of the leader", TUNED, script::leader_loses_power).with(&[
        unmeasured("first survivor marks it dead"),
        seconds("last survivor marks it dead", 3, [3_100, 3_600, 4_000]).but(DETECTION),
        seconds("worst outage", 3, [8_100, 8_100, 8_200]).but(DETECTION),
    ]),
    situation("idle", STOCK, script::idle).with(&[
        number("messages a second, all nodes", 1, [27_000, 27_000, 27_000]),
    ]),
];
