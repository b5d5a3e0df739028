//! `virtual_server` blocks. Load balancing stays with keepalived, but a `real_server` that is the host itself, and stops
//! keepalived when it fails, is a health check.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use standin_base::manual;
use standin_core::time::Duration;

use super::super::notes::{Kind, Notes, quoted};
use super::super::probe::{Check, Probe};
use super::blocks::Statement;
use super::host::Host;
use super::remainder::Need;
use super::scripts::{self, Defaults};
use super::tracking::Track;
use super::values::seconds;
use super::{script_notes, script_reader};

/// The keywords of a service with one real server, and of the checkers that can be imported.
const KEYWORDS: &str = "delay_loop lb_algo lvs_sched lb_kind lvs_method nat_mask protocol ip_family persistence_timeout \
    persistence_granularity persistence_engine virtualhost ha_suspend alpha omega quorum hysteresis quorum_down ops smtp_alert retry \
    nb_get_retry delay_before_retry warmup inhibit_on_failure connect_timeout real_server weight uthreshold lthreshold notify_down \
    TCP_CHECK HTTP_GET SSL_GET MISC_CHECK connect_ip connect_port bindto bind_port bind_if fwmark url path digest regex status_code \
    http_protocol enable_sni fast_recovery misc_path misc_timeout misc_dynamic user tls_compliant snmp_name log_all_failures \
    regex_no_match regex_options regex_stack regex_min_offset regex_max_offset hashed flag-1 flag-2 flag-3 sh-port sh-fallback mh-port \
    mh-fallback";

/// Makes all instances of a host require its checks of itself. `nodes` begin with those of the files. Returns
/// what needs keepalived.
pub(in super::super) fn adopt(hosts: &mut [Host], nodes: &[IpAddr], notes: &mut Notes) -> Vec<Need> {
    let mut needs = Vec::new();
    for at in 0..hosts.len() {
        let (mut tracks, mut balances) = (Vec::new(), false);
        for service in services(&hosts[at]) {
            let is_sole = service.all("real_server").count() == 1;
            // A host may also have an address in the clients' network, which only its own file names.
            let is_own = |ip: IpAddr| {
                let names_it = |host: &&Host| {
                    services(host)
                        .flat_map(|one| one.all("real_server"))
                        .any(|one| one.first().parse() == Ok(ip))
                };
                let is_foreign = nodes.contains(&ip) || service.first().parse() == Ok(ip);
                ip.is_loopback()
                    || ip == nodes[at]
                    || is_sole && !is_foreign && hosts.len() > 1 && hosts.iter().filter(names_it).count() == 1
            };
            let found = of_service(service, is_sole, is_own, &hosts[at].defaults, &mut needs, notes);
            if found.is_empty() || !is_sole || does_more(service) {
                needs.push(leftover(service, hosts, nodes).unwrap_or_else(|| balancer(service)));
                report_own_servers(service, nodes, notes);
                balances = true;
            } else {
                report_unknown(service, notes);
            }
            tracks.extend(found);
        }
        report_sync_daemons(&hosts[at], balances, notes);
        hosts[at].instances.iter_mut().for_each(|instance| instance.tracks.extend(tracks.iter().cloned()));
    }
    needs
}

fn balancer(line: &Statement) -> Need {
    let what = manual::installed("it balances the load of `virtual_server` (see docs/guides/ipvs.md)");
    Need { place: line.place, what, remedy: "use another load balancer" }
}

/// A service at an address that no host is known to have. Distributions install an example file that has some.
fn leftover(service: &Statement, hosts: &[Host], nodes: &[IpAddr]) -> Option<Need> {
    let address: IpAddr = service.first().parse().ok()?;
    let is_imported = hosts.iter().flat_map(Host::addresses).any(|(_, one)| one.address == address);
    (!is_imported && !nodes.contains(&address)).then(|| Need {
        place: service.place,
        what: format!(
            "it has a `virtual_server` for {address}, which is neither an imported address nor a node's"
        ),
        remedy: "delete such a block if it is left over, as from keepalived's example file",
    })
}

fn report_sync_daemons(host: &Host, balances: bool, notes: &mut Notes) {
    let lines = host.blocks.iter().flat_map(|block| &block.block);
    for line in lines.filter(|line| line.keyword().starts_with("lvs_sync_daemon")) {
        if balances {
            let what = "keepalived no longer synchronises IPVS connections: start both daemons on each director with \
                        `ipvsadm --start-daemon`";
            notes.add(Kind::Missing, line.place, what);
        } else {
            notes.irrelevant(line.place, "there are no IPVS connections to synchronise");
        }
    }
}

/// No keepalived will read a service that has become a check, so all its keywords must be known here.
fn report_unknown(block: &Statement, notes: &mut Notes) {
    for line in &block.block {
        if KEYWORDS.split(' ').any(|known| known == line.keyword()) {
            report_unknown(line, notes);
        } else if line.block.is_empty() {
            let what =
                format!("{} is not a keyword of `virtual_server`: it is ignored", quoted(line.keyword()));
            notes.mistake(line.place, what);
        } else {
            let what = format!(
                "{} is not a keyword of `virtual_server` that the import knows: correct it, or delete it",
                quoted(line.keyword())
            );
            notes.add(Kind::Missing, line.place, what);
        }
    }
}

/// With direct routing or tunnels, a real server usually has the address on an interface of its own.
fn report_own_servers(service: &Statement, nodes: &[IpAddr], notes: &mut Notes) {
    let is_direct =
        service.last("lb_kind").or(service.last("lvs_method")).is_some_and(|line| line.first() != "NAT");
    let is_node = |server: &&Statement| server.first().parse().is_ok_and(|ip| nodes.contains(&ip));
    for server in service.all("real_server").filter(|_| is_direct).filter(is_node) {
        let what = "a node that is also a real server needs a local route instead of the address on `lo`, which Standin \
                    would remove: see docs/guides/ipvs.md";
        notes.add(Kind::Missing, server.place, manual::installed(what));
    }
}

fn services(host: &Host) -> impl Iterator<Item = &Statement> {
    host.blocks.iter().filter(|block| block.keyword() == "virtual_server")
}

/// Whether a service with one server translates the port, or has a fallback or a script for its recovery.
fn does_more(service: &Statement) -> bool {
    let translates =
        |server: &Statement| server.words.get(2).is_some_and(|port| service.words.get(2) != Some(port));
    ["sorry_server", "quorum_up"].iter().any(|keyword| service.last(keyword).is_some())
        || service.all("real_server").any(|server| translates(server) || server.last("notify_up").is_some())
}

fn of_service(
    service: &Statement,
    is_sole: bool,
    is_own: impl Fn(IpAddr) -> bool,
    defaults: &Defaults,
    needs: &mut Vec<Need>,
    notes: &mut Notes,
) -> Vec<Track> {
    let mut tracks = Vec::new();
    for server in service.all("real_server") {
        for line in server.all("MISC_CHECK").flat_map(|checker| checker.all("misc_path")) {
            needs.extend(script_notes::need(line, &script_reader::read(line.first())));
        }
        for line in server.all("notify_down").chain(service.all("quorum_down")) {
            let (keyword, found) = (line.keyword(), script_reader::read(line.first()));
            let may_stop = found.mentions.is_some() || !found.unread.is_empty();
            let stops =
                found.controls.is_some() && (is_sole || keyword == "notify_down") || is_sole && may_stop;
            let before = tracks.len();
            if let Some(own) = server.first().parse().ok().filter(|ip| stops && is_own(*ip)) {
                for checker in server
                    .block
                    .iter()
                    .filter(|one| one.keyword().ends_with("_CHECK") || one.keyword().ends_with("_GET"))
                {
                    let checks = checks([checker, server, service], own, defaults, notes).unwrap_or_default();
                    needs.extend(checks.is_empty().then(|| balancer(checker)));
                    tracks.extend(checks.into_iter().map(|check| Track {
                        place: checker.place,
                        check,
                        weight: 0,
                    }));
                }
            }
            if tracks.len() == before {
                needs.push(balancer(line));
                needs.extend(script_notes::need(line, &found));
                continue;
            }
            let why = match (found.controls, found.unread.first_key_value()) {
                (Some(place), _) => format!("{place} controls keepalived"),
                (None, Some((file, _))) => format!("{file} cannot be read, and presumably stops keepalived"),
                (None, None) => "its script presumably stops keepalived".to_owned(),
            };
            let what = format!(
                "`{keyword}`: {why}, so this `real_server` becomes a health check of the host. Without keepalived the \
                 script is no longer run, so a failed primary returns by itself as soon as the check passes. If it must \
                 not, for example with stale data, have the check test that too"
            );
            notes.add(Kind::Different, line.place, what);
        }
    }
    tracks
}

/// The checks for a checker. `scopes` are its block and those around it, from which it inherits settings.
fn checks(
    scopes: [&Statement; 3],
    own: IpAddr,
    defaults: &Defaults,
    notes: &mut Notes,
) -> Option<Vec<Check>> {
    let checker = scopes[0];
    let value = |keyword: &str| scopes.iter().find_map(|scope| scope.last(keyword)).map(Statement::first);
    let time = |keyword: &str, default: u64| {
        let time = value(keyword).and_then(seconds).filter(|time| *time > Duration::ZERO);
        time.unwrap_or(Duration::from_secs(default))
            .clamp(Duration::from_millis(100), Duration::from_secs(60))
    };
    let port =
        value("connect_port").or_else(|| scopes[1..].iter().find_map(|one| Some(one.words.get(2)?.as_str())));
    let port: u16 = port?.parse().ok()?;
    let mut target = || {
        let mut ip = value("connect_ip").and_then(|ip| ip.parse().ok()).unwrap_or(own);
        if ip == own && !ip.is_loopback() {
            ip = if ip.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() };
            let what = format!(
                "all hosts share one file, so the check connects to {ip}: the service must listen there"
            );
            notes.add(Kind::Different, checker.place, what);
        }
        SocketAddr::new(ip, port)
    };
    let (mut user, mut timeout) = (None, time("connect_timeout", 5));
    let (probes, retries, delay) = match checker.keyword() {
        "TCP_CHECK" => (vec![Probe::Tcp(target())], 1, 1),
        kind @ ("HTTP_GET" | "SSL_GET") => {
            let origin = format!("{}://{}", if kind == "SSL_GET" { "https" } else { "http" }, target());
            (checker.all("url").map(|url| http(url, &origin, value("virtualhost"), notes)).collect(), 1, 3)
        }
        "MISC_CHECK" if checker.last("misc_dynamic").is_none() => {
            let line = checker.last("misc_path")?;
            let named = checker.last("user").and_then(|line| scripts::user(&line.words[1..]));
            user = defaults.user(named, line.place, notes);
            timeout = time(value("misc_timeout").map_or("delay_loop", |_| "misc_timeout"), 60);
            (vec![scripts::program(line.first(), line.place, notes)?], 0, 1)
        }
        _ => return None,
    };
    let retries: u16 =
        value("retry").or(value("nb_get_retry")).and_then(|text| text.parse().ok()).unwrap_or(retries);
    // A check has one interval. That of the retries decides how long a failure is tolerated.
    let every = if retries == 0 { time("delay_loop", 60) } else { time("delay_before_retry", delay) };
    let check = |probe| Check {
        user: user.clone(),
        timeout: Some(timeout),
        down_after: i64::from(retries.min(999)) + 1,
        ..Check::new(&format!("port-{port}"), probe, every)
    };
    Some(probes.into_iter().map(check).collect())
}

fn http(url: &Statement, origin: &str, host: Option<&str>, notes: &mut Notes) -> Probe {
    for line in url.all("digest").chain(url.all("regex")) {
        notes.add(
            Kind::Missing,
            line.place,
            "the response's content is not compared: set the check's `body`",
        );
    }
    let range = |text: &String| {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        Some(first.parse::<u16>().ok()?.max(200)..=last.parse::<u16>().ok()?.min(599))
    };
    Probe::Http {
        url: format!("{origin}/{}", url.last("path").map_or("", Statement::first).trim_start_matches('/')),
        host: url.last("virtualhost").map(Statement::first).or(host).map(str::to_owned),
        statuses: url
            .all("status_code")
            .flat_map(|line| &line.words[1..])
            .filter_map(range)
            .flatten()
            .collect(),
    }
}
