//! The table of faults that bursts draw from, and that pairs and triples enumerate.

/// One kind of fault. In its steps, `HOST` is its host, `PEER` another one, `REST` all others, and `OWN` the host's own address
/// on the clients' link.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Kind {
    pub(super) name: &'static str,
    /// What `rehearse --deep` calls it, if it lasts. `SERVICE` is its check or unit.
    pub(super) words: &'static str,
    pub(super) begin: &'static str,
    /// None if it ends by itself.
    pub(super) end: Option<&'static str>,
    /// What it takes from its host. Exceptions use these words for all such faults.
    pub(super) takes: &'static [&'static str],
    /// A setting without which it does nothing.
    pub(super) needs: Option<(&'static str, &'static str)>,
}

pub(super) const CHECK: (&str, &str) = ("checks", "web every=200ms down-after=1 up-after=1");
pub(super) const UNIT: (&str, &str) = ("units", "10.1.0.10 db.service");
pub(super) const CLAIM: (&str, &str) = ("claims", "10.1.0.10");

const DAEMON: &str = "daemon";
pub(super) const PEERS: &str = "peers";
pub(super) const CLIENTS: &str = "clients";
const ROUTES: &str = "routes";
pub(super) const ELIGIBILITY: &str = "eligibility";

/// Their order gives the numbers of bursts and pairs their meaning.
pub(super) static KINDS: [Kind; 30] = [
    lasting("power", "power loss", "power-off HOST", "power-on HOST", &[DAEMON]),
    lasting("crash", "daemon crashes", "crash HOST", "start HOST", &[DAEMON]),
    lasting("stop", "daemon is stopped", "stop HOST", "start HOST", &[DAEMON]),
    lasting("pause", "daemon stalls", "pause HOST", "resume HOST", &[DAEMON]),
    lasting("suspend", "host is suspended", "suspend HOST", "wake HOST", &[DAEMON]),
    momentary("restart", "restart-gracefully HOST", &[DAEMON]),
    lasting("cable", "cable is pulled", "cable-pull HOST public", "cable-plug HOST public", &[CLIENTS]),
    momentary("network-restart", "network-restart HOST public 100ms", &[CLIENTS]),
    lasting("uplink", "bridge loses its uplink", "uplink-down HOST", "uplink-up HOST", &[CLIENTS]),
    lasting("port", "switch port dies", "port-dead HOST", "port-fine HOST", &[CLIENTS]),
    lasting(
        "route",
        "link restart drops the default route",
        "default-route-del HOST and interface-down HOST public and interface-up HOST public",
        "default-route-add HOST",
        &[ROUTES],
    ),
    lasting("own-address", "own address is lost", "address-del HOST OWN", "readdress HOST", &[ROUTES]),
    lasting(
        "isolation",
        "all heartbeats are lost",
        "cut private HOST | REST",
        "mend private HOST | REST",
        &[PEERS],
    ),
    lasting(
        "link",
        "heartbeats to and from PEER are lost",
        "cut private HOST <-> PEER",
        "mend private HOST <-> PEER",
        &[PEERS],
    ),
    lasting(
        "one-way",
        "heartbeats to PEER are lost",
        "cut private HOST -> PEER",
        "mend private HOST -> PEER",
        &[PEERS],
    ),
    Kind {
        needs: Some(CHECK),
        ..lasting(
            "service",
            "service of check SERVICE stops",
            "service-stop HOST web",
            "service-start HOST web",
            &[ELIGIBILITY],
        )
    },
    Kind { needs: Some(UNIT), ..momentary("unit-crash", "unit HOST db.service kill", &[ELIGIBILITY]) },
    Kind {
        needs: Some(UNIT),
        ..lasting(
            "broken-unit",
            "SERVICE cannot start",
            "service-stop HOST db.service",
            "service-start HOST db.service",
            &[ELIGIBILITY],
        )
    },
    Kind {
        needs: Some(UNIT),
        ..lasting(
            "dying-unit",
            "SERVICE dies after each start",
            "unit HOST db.service dies-after 1s",
            "unit HOST db.service fine",
            &[ELIGIBILITY],
        )
    },
    lasting(
        "refusal",
        "kernel refuses addresses",
        "addresses-refuse HOST",
        "addresses-accept HOST",
        &[ELIGIBILITY],
    ),
    lasting("drain", "node is drained", "drain HOST", "undrain HOST", &[ELIGIBILITY]),
    momentary("move", "move 10.1.0.10 HOST on PEER", &[]),
    momentary("reload", "reload HOST", &[]),
    lasting(
        "loss",
        "10% of heartbeats are lost",
        "weather private HOST loss 10%",
        "weather private HOST calm",
        &[],
    ),
    lasting("udp", "firewall drops UDP", "firewall HOST in udp", "firewall HOST off", &[]),
    lasting("tcp", "firewall drops TCP", "firewall HOST in tcp", "firewall HOST off", &[]),
    lasting("gateway", "gateway ignores the host", "gateway-ignore HOST", "gateway-answer HOST", &[]),
    lasting("beacons", "beacons are dropped", "beacons-drop HOST", "beacons-pass HOST", &[]),
    lasting("disk", "disk is full", "disk-full HOST", "disk-free HOST", &[]),
    // The second address is an autoconfigured one.
    lasting(
        "alias",
        "other addresses are added",
        "address-add HOST public 203.0.113.7/24 and address-add HOST public 2001:db8::7/64",
        "address-del HOST 203.0.113.7 and address-del HOST 2001:db8::7",
        &[],
    ),
];

/// Bursts draw it in place of a stopped service. To a daemon both are a check that is down, so exceptions call it `service`.
pub(super) static HUNG_CHECK: Kind = Kind {
    needs: Some(CHECK),
    ..lasting("hung-check", "", "check-hang HOST web", "check-fine HOST web", &[ELIGIBILITY, "service"])
};

/// What a cloud's API does to the calls of a host. Only triples have these, since the oracle has no budgets for claims.
static PROVIDER_KINDS: [Kind; 6] = [
    provider("api-refuses", "provider-refuse HOST"),
    provider("api-throttles", "provider-throttle HOST"),
    provider("api-hangs", "provider-hang HOST"),
    provider("api-is-slow", "provider-slow HOST 3s"),
    provider("api-acts-late", "provider-late HOST 3s"),
    provider("api-is-busy", "provider-busy HOST 8s"),
];

pub(super) fn all() -> impl Iterator<Item = &'static Kind> {
    KINDS.iter().chain([&HUNG_CHECK]).chain(&PROVIDER_KINDS)
}

const fn provider(name: &'static str, begin: &'static str) -> Kind {
    Kind { needs: Some(CLAIM), ..lasting(name, "", begin, "provider-fine HOST", &[ELIGIBILITY]) }
}

const fn lasting(
    name: &'static str,
    words: &'static str,
    begin: &'static str,
    end: &'static str,
    takes: &'static [&'static str],
) -> Kind {
    Kind { words, end: Some(end), ..momentary(name, begin, takes) }
}

const fn momentary(name: &'static str, begin: &'static str, takes: &'static [&'static str]) -> Kind {
    Kind { name, words: "", begin, end: None, takes, needs: None }
}

pub(super) fn named(name: &str) -> Option<&'static Kind> {
    all().find(|kind| kind.name == name)
}

impl Kind {
    /// The check or unit that its steps name.
    pub(super) fn service_name(&self) -> Option<&'static str> {
        match self.needs? {
            CHECK => Some("web"),
            UNIT => Some("db.service"),
            _ => None,
        }
    }

    /// Whether it commonly strikes all hosts at once.
    pub(super) fn can_strike_all(&self) -> bool {
        let shared = ["power", "pause", "restart", "cable", "reload", "gateway", "beacons", "alias"];
        shared.contains(&self.name) || matches!(self.needs, Some(CHECK | CLAIM))
    }
}
