//! The rows of the table: layouts × services × circumstances × faults. n0 holds the address, and n1 is its standby.

use standin_core::rng::Rng;

/// Actions, each with its time in milliseconds.
type Steps = &'static [(u64, &'static str)];

const PREFER: &str = "set prefer 10.1.0.10@n0+n1";
const QUICK_CHECK: &str = "set checks web every=200ms down-after=1 up-after=1";

const LAYOUTS: &[(&str, &str)] = &[
    ("pair", "nodes 2; set vips 1"),
    ("pair-one-cable", "nodes 2; set vips 1; set cables 1"),
    ("witness", "nodes 3; set vips 1; set witnesses n2; set first-leader n0"),
    (
        "three-failback",
        "nodes 3; set vips 1; set cables 1; set first-leader n0; set return-home true; set return-home-after 0s",
    ),
];

/// Files as they are imported from keepalived. They have only the plain service, since what starts it changes no failback.
const IMPORTED_LAYOUTS: &[(&str, &str)] = &[
    (
        "router-pair",
        "nodes 2; set vips 2; set interfaces 2; set address-interface 10.1.0.10 eth1,10.1.0.11 eth2\n\
         set groups 10.1.0.10+10.1.0.11; set priority 10.1.0.10 n0=150",
    ),
    (
        "pair-failback-delay",
        "nodes 2; set vips 1; set networks 1; set priority 10.1.0.10 n0=150; set return-home-after 2s",
    ),
];

/// Pairs whose beacons are dropped from the start. Their daemons know that before the faults begin.
const NEVER_PASSED_LAYOUTS: &[(&str, &str)] =
    &[("pair", "nodes 2; set vips 1"), ("pair-beacons-off", "nodes 2; set vips 1; set beacons false")];
const NEVER_PASSED: &str = "beacons-never-passed";

/// What starts the service. A plain one always runs on all hosts.
const SERVICES: &[(&str, &str)] = &[
    ("plain", "set hooks none"),
    ("unit", "set units 10.1.0.10 db.service"),
    ("hooks", "set hooks address-up,address-down"),
];

/// The first step, after the cluster's start-up.
const CONNECT: Steps = &[(4_000, "clients-connect 10.1.0.10 1")];

const CIRCUMSTANCES: &[(&str, Steps)] = &[
    ("calm", &[]),
    ("standby-restarted", &[(6_000, "restart-gracefully n1")]),
    ("standby-booted", &[(5_000, "power-off n1"), (6_000, "power-on n1")]),
    ("standby-replugged", &[(5_000, "cable-pull n1 public"), (6_900, "cable-plug n1 public")]),
    ("standby-drained", &[(5_000, "drain n1")]),
    ("standby-off", &[(5_000, "power-off n1")]),
    ("standby-recovered", &[(5_000, "service-stop n1 web"), (6_000, "service-start n1 web")]),
    (
        "standby-refused",
        &[
            (5_000, "addresses-refuse n1 and move 10.1.0.10 n1"),
            (5_500, "addresses-accept n1 and clients-connect 10.1.0.10 1"),
        ],
    ),
    ("lossy", &[(5_000, "weather private n1 loss 10%")]),
    ("no-beacons", &[(4_000, "beacons-drop all")]),
];

const FAULTS: &[(&str, Steps)] = &[
    ("power", &[(7_000, "power-off n0"), (9_000, "power-on n0")]),
    ("crash", &[(7_000, "crash n0"), (9_000, "start n0")]),
    ("stop", &[(7_000, "stop n0"), (9_000, "start n0")]),
    ("restart", &[(7_000, "restart-gracefully n0")]),
    ("stall", &[(7_000, "pause n0"), (7_600, "resume n0")]),
    ("cable", &[(7_000, "cable-pull n0 public"), (8_000, "cable-plug n0 public")]),
    ("service", &[(7_000, "service-stop n0 web"), (8_000, "service-start n0 web")]),
    ("all-stall", &[(7_000, "pause all"), (7_600, "resume all")]),
    ("all-restart", &[(7_000, "restart-gracefully all")]),
    ("switch", &[(7_000, "cable-pull all public"), (8_000, "cable-plug all public")]),
    ("drain", &[(7_000, "drain n0"), (9_000, "undrain n0")]),
    ("dead-port", &[(7_000, "port-dead n0")]),
    (
        "late-port",
        &[
            (7_000, "cable-pull n0 public"),
            (8_000, "port-dead n0 and cable-plug n0 public"),
            (9_500, "port-fine n0"),
        ],
    ),
    ("heartbeats", &[(7_000, "cut private n0 <-> n1"), (9_000, "mend private n0 <-> n1")]),
];

/// Checks that take several runs to go down and up, instead of a service. Their rows have faults of their own.
const SLOW_CHECKS: &[(&str, &str)] = &[
    ("required-check", "set checks web every=500ms down-after=2 up-after=2"),
    ("serve-last-check", "set checks web every=500ms down-after=2 up-after=2 if-down=serve-last"),
    (
        "weighted-check",
        "set checks web every=500ms down-after=2 up-after=2; set priority 10.1.0.10 n0=110 n1=105\n\
         set weights 10.1.0.10 web=-20",
    ),
];

/// After that the standby runs its checks in another phase than the holder.
const OUT_OF_STEP: (&str, Steps) = ("out-of-step", &[(5_000, "restart-gracefully n1")]);

const CHECK_FAULTS: &[(&str, Steps)] = &[
    ("service", &[(7_000, "service-stop n0 web")]),
    ("all-service", &[(7_000, "service-stop all web"), (9_000, "service-start all web")]),
    ("only-standby-recovers", &[(7_000, "service-stop all web"), (9_000, "service-start n1 web")]),
];

const END_MILLIS: u64 = 12_000;

/// Each seed delays all steps, and each step a little more. So the seeds meet the daemons' timers in different phases, and no
/// row depends on one of those phases.
const SHIFT_MILLIS_MAX: u64 = 1_000;
const JITTER_MILLIS_MAX: u64 = 40;

/// One row.
#[derive(Clone)]
pub(super) struct Case {
    /// `LAYOUT/SERVICE/CIRCUMSTANCE/FAULT`
    pub(super) name: String,
    pub(super) header: String,
    /// What happens before the daemons start.
    pub(super) first_step: Option<&'static str>,
    circumstance: Steps,
    pub(super) fault: Steps,
}

/// All rows, in the order of the table.
pub(super) fn all() -> Vec<Case> {
    let mut cases = Vec::new();
    let imported = IMPORTED_LAYOUTS.iter().map(|layout| (layout, &SERVICES[..1]));
    for ((layout_name, layout), services) in LAYOUTS.iter().map(|layout| (layout, SERVICES)).chain(imported) {
        for (service_name, service) in services {
            for (circumstance_name, circumstance) in CIRCUMSTANCES {
                cases.extend(FAULTS.iter().map(|(fault_name, fault)| Case {
                    name: format!("{layout_name}/{service_name}/{circumstance_name}/{fault_name}"),
                    header: format!("{layout}\n{PREFER}; {QUICK_CHECK}\n{service}"),
                    first_step: None,
                    circumstance,
                    fault,
                }));
            }
        }
    }
    for (layout_name, layout) in NEVER_PASSED_LAYOUTS {
        let (service_name, service) = SERVICES[0];
        cases.extend(FAULTS.iter().map(|(fault_name, fault)| Case {
            name: format!("{layout_name}/{service_name}/{NEVER_PASSED}/{fault_name}"),
            header: format!("{layout}\n{PREFER}; {QUICK_CHECK}\n{service}"),
            first_step: Some("beacons-drop all"),
            circumstance: &[],
            fault,
        }));
    }
    let (circumstance_name, circumstance) = OUT_OF_STEP;
    for (layout_name, layout) in LAYOUTS {
        for (check_name, check) in SLOW_CHECKS {
            cases.extend(CHECK_FAULTS.iter().map(|(fault_name, fault)| Case {
                name: format!("{layout_name}/{check_name}/{circumstance_name}/{fault_name}"),
                header: format!("{layout}\n{PREFER}\n{check}"),
                first_step: None,
                circumstance,
                fault,
            }));
        }
    }
    cases
}

impl Case {
    /// Whether both run alike until their faults.
    pub(super) fn begins_like(&self, other: &Self) -> bool {
        self.header == other.header
            && self.first_step == other.first_step
            && self.circumstance == other.circumstance
    }

    pub(super) fn scenario(&self, seed: u64) -> String {
        // Rows that begin differently try other phases, and so together find what is rare in each.
        let (beginning, _) = self.name.rsplit_once('/').unwrap();
        let mut rng = Rng::new(seed, beginning.bytes().map(u64::from).sum());
        let mut delay = rng.below(SHIFT_MILLIS_MAX);
        let mut text = format!("# {}\nprotocol cluster; seed {seed}\n{}\n", self.name, self.header);
        if let Some(action) = self.first_step {
            text += &format!("at 0s {action}\n");
        }
        for (at, action) in [CONNECT, self.circumstance, self.fault].concat() {
            delay += rng.below(JITTER_MILLIS_MAX);
            text += &format!("at {}ms {action}\n", at + delay);
        }
        text + &format!("end {}ms\n", END_MILLIS + delay)
    }
}
