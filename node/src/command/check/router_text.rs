//! The findings of `standin check --router` in words, each with its next step.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_cluster::summarise;

use crate::command::table;
use crate::command::terminal::Colour;
use crate::config::words::joined;
use crate::net::neighbours::router_probe::{ADDRESSES_MAX, Delivery, Doubt, Finding, Path, Verdict};
use crate::os::instance;

/// A longer list of addresses is shortened.
const LISTED_MAX: usize = 8;

/// Prints a paragraph for the addresses that share a verdict and a path. Faults are last, next to the prompt.
pub(super) fn print(findings: &[Finding]) {
    let mut groups = BTreeMap::<_, Vec<&Finding>>::new();
    for one in findings {
        groups.entry((one.verdict, one.destination, &one.path)).or_default().push(one);
    }
    for group in groups.values() {
        let addresses = group.iter().map(|one| one.address);
        let addresses = if group.len() <= LISTED_MAX {
            joined(addresses, ", ")
        } else {
            summarise(addresses).unwrap_or_default()
        };
        let (label, colour) = label(group[0].verdict);
        let (what, next_step) = explain(group[0], &addresses);
        table::labelled(label, colour, what);
        if let Some(step) = next_step {
            table::cause(&format!("Next step: {step}"));
        }
    }
    if findings.iter().all(|one| matches!(one.verdict, Verdict::Answered | Verdict::LinkLocal)) {
        table::paragraph(
            "Next step: if clients still get no answer, check this host's firewall, where the service listens, and \
             the router's filters.",
        );
    }
}

const fn label(verdict: Verdict) -> (&'static str, Colour) {
    match verdict {
        Verdict::Answered => ("OK", Colour::Green),
        Verdict::TooMany | Verdict::LinkLocal => ("NOT TESTED", Colour::Cyan),
        Verdict::CannotTell(_) => ("CANNOT TELL", Colour::Yellow),
        Verdict::NoRoute | Verdict::Unanswered => ("FAILED", Colour::Red),
    }
}

/// What was found for these `addresses`, and what to do. The `first` of them is the example in commands.
fn explain(first: &Finding, addresses: &str) -> (String, Option<String>) {
    let Finding { address, destination, verdict, .. } = *first;
    let path = first.path.as_ref();
    let router = match path {
        Some(Path { router: Some(router), interface, .. }) => format!("router {router} on {interface}"),
        Some(Path { interface, .. }) => format!("the router on {interface}"),
        None => "the router".to_owned(),
    };
    let own = path.and_then(|path| path.own_address).map(|own| format!(" {own}")).unwrap_or_default();
    let compare = || path.map(|path| what_to_compare(address, path));
    let alone = || {
        Some(format!(
            "test one at a time, as in {}.",
            instance::command(format_args!("check --router --address {address}"))
        ))
    };
    let from_client = || Some(format!("connect to {address} from a client behind the router."));
    match verdict {
        Verdict::Answered => (format!("{router} reaches {addresses} on this host."), None),
        Verdict::LinkLocal => (format!("{addresses}: routers do not forward link-local addresses."), None),
        Verdict::TooMany => (
            format!("{addresses}: there is a route, but only {ADDRESSES_MAX} addresses send pings."),
            alone(),
        ),
        Verdict::NoRoute => (
            format!(
                "this host has no route from {addresses} to other networks, such as {destination}. Clients behind a \
                 router get no reply, unless they have a route of their own here."
            ),
            Some(format!("restore the default route or its policy rule. {}", how_to_list_routes(address))),
        ),
        Verdict::Unanswered => {
            (format!("{router} answers this host's own address{own}, but not {addresses}."), compare())
        }
        Verdict::CannotTell(Doubt::SilentRouter) => (
            format!(
                "{router} answers neither {addresses} nor this host's own address{own}. It sends few ICMP errors or none, \
                 or this host does not reach it."
            ),
            compare(),
        ),
        Verdict::CannotTell(Doubt::NoOwnAddress) => (
            format!(
                "{router} does not answer {addresses}, but it may send no ICMP errors at all. This host has no own \
                 address there to compare with."
            ),
            compare(),
        ),
        Verdict::CannotTell(Doubt::RateLimit) => (
            format!("{router} has not answered {addresses}, but it may be limiting its ICMP errors."),
            alone(),
        ),
        Verdict::CannotTell(Doubt::NotSent) => (
            format!("this host did not let the pings from {addresses} out, probably by its firewall."),
            from_client(),
        ),
        Verdict::CannotTell(Doubt::Translated) => {
            (format!("this host's NAT rules change the source of the pings from {addresses}."), from_client())
        }
        Verdict::CannotTell(Doubt::OtherInterface) => {
            (format!("{router} reaches {addresses}, but it may not be the clients' router."), compare())
        }
        Verdict::CannotTell(Doubt::NullRouted) => (
            format!(
                "there is a route from {addresses} to other networks, but none to the documentation ranges, such as \
                 {destination}. This test sends pings nowhere else."
            ),
            from_client(),
        ),
        Verdict::CannotTell(Doubt::Moved) => (
            format!("{addresses} left this host during the test."),
            Some(format!(
                "see {}, and repeat the test on the holder.",
                instance::command(format_args!("why {address}"))
            )),
        ),
    }
}

/// The next step if the way between the router and the address is in doubt.
fn what_to_compare(address: IpAddr, path: &Path) -> String {
    match (&path.delivery, &path.mac) {
        (Delivery::OtherInterface(other), _) => format!(
            "{address} is on {other}, but its replies leave through {}. If that is not intended, correct the routes. {}",
            path.interface,
            how_to_list_routes(address)
        ),
        (Delivery::Neighbour, Some(mac)) => format!(
            "on the router, compare the {} entry for {address} with this host's MAC address, {mac}. If they differ, \
             delete the entry: it is static, or the router has missed the announcements. If they agree, look for a \
             filter on the switch or the router.",
            if address.is_ipv4() { "ARP" } else { "neighbour" }
        ),
        (Delivery::Routed | Delivery::Neighbour, _) => format!(
            "check that the router's route to {address} leads to this host{}. If not, repair what sets that route: \
             the claim, the hook or the routing daemon.",
            path.own_address.map(|own| format!(", {own}")).unwrap_or_default()
        ),
    }
}

fn how_to_list_routes(address: IpAddr) -> String {
    let ip = if address.is_ipv4() { "ip" } else { "ip -6" };
    format!("Compare `{ip} route show table all` and `{ip} rule` with another host.")
}
