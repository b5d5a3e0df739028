//! What is done to a bed, from the words of a scenario.

use std::sync::{RwLock, RwLockReadGuard};
use std::time::Duration;

use standin_testbed::{Error, Network, Testbed};

use super::arguments::{Cluster, span};

/// Until the addresses of a network that restarts are surely gone.
const FLUSHED: Duration = Duration::from_millis(50);

type Work = Box<dyn Fn(&RwLock<Testbed>) -> Result<(), Error> + Sync>;

/// One thing, to one node or more.
pub(super) struct Action {
    /// Returns when it is done. Only a power switch keeps others from the bed.
    pub(super) work: Work,
    /// How long after its beginning it counts as done; none: when it has returned. What a daemon is asked for
    /// takes its time in the simulator too.
    pub(super) counts_after: Option<Duration>,
}

pub(super) fn shared(bed: &RwLock<Testbed>) -> RwLockReadGuard<'_, Testbed> {
    bed.read().expect("no thread panics with the testbed")
}

fn each<T: Copy + Sync + 'static>(
    all: Vec<T>,
    work: impl Fn(&Testbed, T) -> Result<(), Error> + Sync + 'static,
) -> Action {
    Action {
        work: Box::new(move |bed| all.iter().try_for_each(|one| work(&shared(bed), *one))),
        counts_after: None,
    }
}

/// Reads one action, or several with `and` between them; `look` is none.
pub(super) fn read(text: &str, cluster: &Cluster) -> Result<Vec<Action>, String> {
    text.split(" and ").filter(|text| *text != "look").map(|text| single(text, cluster)).collect()
}

fn single(text: &str, cluster: &Cluster) -> Result<Action, String> {
    let words: Vec<&str> = text.split(' ').collect();
    let verb = words[0];
    let on = matches!(verb, "power-on" | "cable-plug" | "interface-up" | "address-add" | "cut");
    let network = if words.contains(&"public") { Network::Public } else { Network::Private };
    let ways = |ways| each(ways, move |bed, (from, to)| bed.one_way_loss(from, to, on));
    let tool = |whom, line: String| ask_tool(whom, cluster, move |_| line.clone());
    Ok(match words[..] {
        ["start", who] => each(cluster.hosts(who)?, Testbed::start),
        ["stop", who] => {
            Action { counts_after: Some(Duration::ZERO), ..each(cluster.hosts(who)?, Testbed::stop) }
        }
        ["crash", who] => each(cluster.hosts(who)?, Testbed::kill),
        ["restart", who] => {
            each(cluster.hosts(who)?, |bed, node| bed.kill(node).and_then(|()| bed.start(node)))
        }
        ["power-off" | "power-on", who] => {
            let (nodes, switch) =
                (cluster.hosts(who)?, if on { Testbed::power_on } else { Testbed::power_off });
            let work: Work = Box::new(move |bed| {
                nodes.iter().try_for_each(|&node| {
                    switch(&mut bed.write().expect("no thread panics with the testbed"), node)?;
                    if on { shared(bed).start(node) } else { Ok(()) }
                })
            });
            Action { work, counts_after: None }
        }
        ["cable-pull" | "cable-plug", who, _] => {
            each(cluster.hosts(who)?, move |bed, node| bed.cable(node, network, on))
        }
        ["interface-down" | "interface-up", who, _] => {
            each(cluster.hosts(who)?, move |bed, node| bed.interface(node, network, on))
        }
        ["network-restart", who, _, down] => {
            let down = span(down)?;
            let restart =
                each(cluster.hosts(who)?, move |bed, node| bed.restart_network_for(node, network, down));
            Action { counts_after: Some(FLUSHED), ..restart }
        }
        ["address-del", who, address] | ["address-add", who, "public", address] => {
            let (place, change) =
                (cluster.place(address)?, if on { Testbed::address_add } else { Testbed::address_delete });
            each(cluster.hosts(who)?, move |bed, node| change(bed, node, bed.addresses()[place]))
        }
        ["cut" | "mend", "private", from, arrow @ ("->" | "<->"), to] => {
            let (from, to) = (cluster.host(from)?, cluster.host(to)?);
            ways(if arrow == "->" { vec![(from, to)] } else { vec![(from, to), (to, from)] })
        }
        ["cut" | "mend", "private", ref sides @ ..] => {
            let side = |side: &[&str]| side.iter().map(|word| cluster.host(word)).collect();
            let sides: Vec<Vec<usize>> =
                sides.split(|word| *word == "|").map(side).collect::<Result<_, _>>()?;
            if sides.concat().len() < cluster.nodes || sides.len() > 4 {
                return Err("`|`: every node is on one of at most 4 sides on namespaces".into());
            }
            each(vec![network], move |bed, network| {
                let sides: Vec<&[usize]> = sides.iter().map(Vec::as_slice).collect();
                if on { bed.partition(network, &sides) } else { bed.heal(network) }
            })
        }
        ["disable" | "enable" | "continue" | "unban" | "ipreallocate" | "shutdown", whom] => {
            tool(whom, verb.into())?
        }
        ["stop-node", whom] => tool(whom, "stop".into())?,
        ["ban", whom, time] => tool(whom, format!("ban {}", span(time)?.as_secs()))?,
        ["set-tunable", whom, name, value] => tool(whom, format!("setvar {name} {value}"))?,
        ["moveip", address, to, ref asked @ ..] => {
            let (place, to) = (cluster.place(address)?, cluster.host(to)?);
            ask_tool(asked.last().unwrap_or(&"daemon"), cluster, move |bed| {
                format!("moveip {} {to}", bed.addresses()[place])
            })?
        }
        ["address-add" | "cut" | "mend", ..] => {
            return Err(format!("`{verb}` cannot be done to the {} network on namespaces", network.name()));
        }
        _ => return Err(format!("`{verb}` cannot be done on namespaces")),
    })
}

/// Runs the stock tool on some hosts, on the `leader`, or at the first `daemon` that runs.
fn ask_tool(
    whom: &str,
    cluster: &Cluster,
    line: impl Fn(&Testbed) -> String + Sync + 'static,
) -> Result<Action, String> {
    let named = if matches!(whom, "leader" | "daemon") {
        vec![None]
    } else {
        cluster.hosts(whom)?.into_iter().map(Some).collect()
    };
    let whom = whom.to_owned();
    let action = each(named, move |bed, named| {
        let fits = |node: &usize| {
            bed.runs(*node) == Ok(true) && (whom != "leader" || bed.leader(*node) == Ok(*node))
        };
        let node = named
            .or_else(|| (0..bed.len()).find(fits))
            .ok_or_else(|| Error::new(format!("there is no {whom}")))?;
        let line = line(bed);
        let said = bed.tool(node, &line.split(' ').collect::<Vec<_>>())?;
        let failed =
            || Error::new(format!("`ctdb {line}` on n{node}: {}{}", said.err.trim(), said.out.trim()));
        said.ok().then_some(()).ok_or_else(failed)
    });
    Ok(Action { counts_after: Some(Duration::ZERO), ..action })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actions_that_a_testbed_cannot_do_are_refused_by_name() {
        for (text, word) in [
            ("clock-jump n1 3s", "`clock-jump`"),
            ("cut public n0 | n1 n2", "`cut`"),
            ("cut private n0 | n1", "`|`"),
            ("address-del n1 10.9.9.9", "`10.9.9.9`"),
            ("heal", "`heal`"),
        ] {
            let why = read(text, &Cluster { nodes: 3, addresses: Vec::new() }).err().unwrap();
            assert!(why.starts_with(word), "{text}: {why}");
        }
    }
}
