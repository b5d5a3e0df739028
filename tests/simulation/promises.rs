//! Each option that decides where an address is, and when it moves, does what `docs/reference/configuration.md` says of it: on
//! a pair with one network, a router pair and three nodes, whichever host leads and whichever is preferred.
//!
//! In the texts, `$A` and `$B` are the two addresses, `$P` the preferred host and `$Q` the next. `$OWN` is the own address of `$P`.

use std::sync::Mutex;

use standin_sim_cluster::ClusterKit;
use standin_sim_engine::outcome::Verdict;
use standin_sim_engine::scenario::command::{Show, run_text};

use super::parallel;

const PAIR: &str = "pair";
const ROUTER: &str = "router pair";
const THREE: &str = "three nodes";

/// A name, the number of nodes, and the rest of the header. Only the oracle knows addresses on different interfaces.
const LAYOUTS: [(&str, u32, &str); 3] = [
    (PAIR, 2, "set networks 1"),
    (
        ROUTER,
        2,
        "set interfaces 2; set address-interface $A eth1,$B eth2; set invariants false; set oracle one-host-answers",
    ),
    (THREE, 3, "set networks 1"),
];

const PREFER: &str = "set prefer $A@$P+$Q,$B@$P+$Q";
const PRIORITY: &str = "set priority $A $P=150 $Q=120,$B $P=150 $Q=120";
const CHECK: &str = "set checks web every=200ms down-after=1 up-after=1";

/// A name, the parts of the header, and the steps.
const PROMISES: &[(&str, &[&str], &str)] = &[
    (
        "prefer: the first host that is eligible",
        &[PREFER],
        "at 6s look; expect holds $P 2; at 7s power-off $P; expect within 1s holds $Q 2",
    ),
    (
        "prefer: only breaks ties of scores",
        &["set prefer $A@$Q,$B@$Q; set priority $A $P=101"],
        "at 6s look; expect address $A on $P; expect address $B on $Q",
    ),
    (
        "return-home: false leaves the addresses",
        &[PREFER, "set return-home-after 1s"],
        "at 6s stop $P; at 8s start $P; expect throughout 6s holds $Q 2",
    ),
    (
        "return-home: rebalances",
        &["set return-home true; set return-home-after 1s; set address-nodes $A@$P+$Q,$B@$P+$Q"],
        "at 6s stop $P; at 7.9s look; expect holds $Q 2; at 8s start $P; expect within 4s for 2s holds $P 1",
    ),
    (
        "return-home-after: the host serves what no other can",
        &[PREFER, "set return-home true; set address-nodes $A@$P+$Q,$B@$P+$Q"],
        "at 6s drain $P; at 7s undrain $P; at 9s power-off $Q; expect within 1s holds $P 2",
    ),
    (
        "return-home-after: begins again with each flap",
        &[PRIORITY, "set return-home-after 4s"],
        "at 6s cable-pull $P public; expect within 2s for 8s address $A on $Q; at 8s cable-plug $P public
         at 10s cable-pull $P public; at 12s cable-plug $P public; expect within 7s address $A on $P",
    ),
    (
        "return-home-after: outlasts a short stall of the leader",
        &[PRIORITY, "set return-home-after 8s"],
        "at 6s drain $P; at 7s undrain $P; at 9s pause leader; at 9.2s resume all; expect throughout 5s address $A on $Q",
    ),
    (
        "preempt: false leaves the addresses",
        &[PRIORITY, "set no-preempt $A,$B; set return-home-after 1s"],
        "at 6s look; expect holds $P 2; at 7s cable-pull $P public; at 9s cable-plug $P public
         expect throughout 6s address $A on $Q",
    ),
    (
        "weights: move the address at once, and back",
        &[PRIORITY, CHECK, "set weights $A web=-60"],
        "at 6s service-stop $P web; expect within 500ms address $A on $Q; expect throughout 1s address $B on $P
         at 8s service-start $P web; expect within 500ms address $A on $P",
    ),
    (
        "weights: leave no address unserved",
        &[PRIORITY, CHECK, "set weights $A web=60"],
        "at 6s service-stop all web; at 7s look; expect throughout 2s address $A on $P",
    ),
    (
        "weights: override the delay",
        &[PRIORITY, CHECK, "set weights $A web=60"],
        "at 6s drain $P; at 7s undrain $P; at 8s service-stop all web and service-start $P web
         expect within 1s address $A on $P; expect throughout 2s address $B on $Q",
    ),
    (
        "group: follows a lost link",
        &[PREFER, "set groups $A+$B"],
        "at 6s cable-pull $P public; expect within 1500ms for 2s holds $Q 2",
    ),
    (
        "group: follows the check of one address",
        &[PREFER, CHECK, "set groups $A+$B; set address-checks $B web"],
        "at 6s service-stop $P web; expect within 500ms for 2s holds $Q 2",
    ),
    (
        "address.checks: count only for their address",
        &[PREFER, CHECK, "set address-checks $B web"],
        "at 6s service-stop $P web; expect within 500ms address $B on $Q; expect throughout 2s address $A on $P",
    ),
    (
        "address.nodes: even if all of them are down",
        &["set address-nodes $A@$P"],
        "at 6s look; expect address $A on $P; at 7s power-off $P; expect throughout 4s address $A nowhere",
    ),
    (
        "witnesses: serve no address",
        &["set witnesses $P; set prefer $A@$Q,$B@$Q"],
        "at 6s look; expect holds $Q 2; at 7s cable-pull $Q public; expect throughout 4s holds $P 0",
    ),
    (
        "if-down: serve-nothing",
        &[PREFER, CHECK],
        "at 6s service-stop all web; expect within 500ms for 2s address $A nowhere",
    ),
    (
        "if-down: serve-last",
        &[PREFER, "set checks web every=200ms down-after=1 up-after=1 if-down=serve-last"],
        "at 6s service-stop $P web; expect within 500ms holds $Q 2; at 8s service-stop all web; at 9s look
         expect throughout 2s all-served",
    ),
    (
        "down-after and up-after",
        &[PREFER, "set checks web every=500ms down-after=4 up-after=4; set return-home true; set return-home-after 0s"],
        "at 8s service-stop $P web; expect after 1400ms within 2200ms holds $Q 2
         at 12s service-start $P web; expect after 1400ms within 2200ms holds $P 2",
    ),
    (
        "only-on-holder: leaves the address to others for a while",
        &[PREFER, "set holder-checks app every=200ms down-after=1; set return-home true; set return-home-after 1s"],
        "at 6s check-fail $P app; expect within 1s for 10s holds $Q 2; at 8s check-fine $P app",
    ),
    (
        "units: one that fails moves its address",
        &[PREFER, "set units $A db.service"],
        "at 6s unit $P db.service kill; expect within 1s for 3s address $A on $Q; expect throughout 3s address $B on $P",
    ),
    (
        "timing: tolerates a pause, and then fails over",
        &[PREFER, "set timing 3s"],
        "at 14s pause $P; expect throughout 5s holds $Q 0; at 16s resume $P
         at 20s power-off $P; expect after 2s within 3200ms holds $Q 2",
    ),
    (
        "keep-connections: the last holder gets its connections back",
        &[PREFER],
        "at 5s clients-connect $A 1; at 6s cable-pull all public; at 8s cable-plug all public
         expect within 2s for 2s address $A on $P; expect within 2s for 2s clients-connected 1",
    ),
    (
        "beacons: find a dead switch port",
        &[PREFER],
        "at 6s port-dead $P; at 6.1s look; expect not address $A answers; expect within 4s for 2s address $A answers",
    ),
];

/// What makes a host unfit for two seconds, and the repair.
const ABSENCES: [(&str, &str, &str); 6] = [
    ("a lost cable", "cable-pull $P public", "cable-plug $P public"),
    ("a lost own address", "address-del $P $OWN", "readdress $P and default-route-add $P"),
    ("a power loss", "power-off $P", "power-on $P"),
    ("a stall", "pause $P", "resume $P"),
    ("a drain", "drain $P", "undrain $P"),
    ("a failed check", "service-stop $P web", "service-start $P web"),
];

/// A name and a scenario without its layout.
fn promises() -> Vec<(String, String)> {
    let whole = |header: &[&str], steps: &str| format!("{}\n{steps}\n", header.join("\n"));
    let mut all =
        Vec::from_iter(PROMISES.iter().map(|(name, header, steps)| ((*name).into(), whole(header, steps))));
    for (absence, fault, repair) in ABSENCES {
        let steps = format!(
            "at 6s {fault}; expect within 2s address $A on $Q\nat 8s {repair}; expect after 3900ms within 7s address $A on $P"
        );
        for (option, header) in
            [("return-home", [PREFER, "set return-home true"]), ("priority", [PRIORITY, ""])]
        {
            let header = [header[0], header[1], CHECK, "set return-home-after 4s"];
            all.push((format!("{option}: waits after {absence}"), whole(&header, &steps)));
        }
    }
    all
}

/// The scenario in a layout, with each leader and each preferred host.
fn variants(nodes: u32, layout: &str, promise: &str) -> Vec<String> {
    let mut all = Vec::new();
    for (leader, preferred) in
        (0..nodes).flat_map(|leader| (0..nodes).map(move |preferred| (leader, preferred)))
    {
        let names = [
            ("$A", "10.1.0.10".to_owned()),
            ("$B", "10.1.0.11".to_owned()),
            ("$P", format!("n{preferred}")),
            ("$Q", format!("n{}", (preferred + 1) % nodes)),
            ("$OWN", format!("198.18.0.{}", preferred + 1)),
        ];
        let text = format!(
            "protocol cluster; nodes {nodes}; set vips 2; set first-leader n{leader}\n{layout}\n{promise}"
        );
        all.push(names.iter().fold(text, |text, (name, value)| text.replace(name, value)));
    }
    all
}

#[test]
fn options_keep_their_promises_whoever_leads() {
    let unexpected = Mutex::new(String::new());
    let promises = promises();
    parallel::for_each(&promises, |(name, promise)| {
        for (layout, nodes, header) in LAYOUTS {
            let failure = variants(nodes, header, promise).into_iter().find_map(|text| {
                let report = run_text::<ClusterKit>(&text, Show::Verdict)
                    .unwrap_or_else(|problems| panic!("{}", problems.render(name, &text)));
                let verdict = report.outcome.verdict;
                (verdict != Verdict::Passed).then_some((verdict, text))
            });
            let Some((verdict, text)) = failure else { continue };
            *unexpected.lock().unwrap() += &format!("\n# {name}; {layout}\n# {}\n{text}", verdict.what());
        }
    });
    let unexpected = unexpected.into_inner().unwrap();
    assert!(unexpected.is_empty(), "{unexpected}");
}
