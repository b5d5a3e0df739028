//! Performs the steps of a cluster scenario.

use standin_sim::plan::StepAction;
use standin_sim::scenario::command::prepare;
use standin_sim::world::fault::Fault;
use standin_sim_cluster::{Action, ClusterKit};
use standin_testbed::{Connection, Error, Network, Testbed};

use super::file::{FAILING_CHECKS, File};
use super::{ClusterScenario, host, log, parse, unsupported, words};
use crate::action::{Work, each, fault, shared};

const DROP_ARP: &str = "tc qdisc replace dev eth1 clsact && \
    tc filter add dev eth1 egress prio 9 protocol arp bpf da bytecode '1,6 0 0 2'";

/// What a step does, or why real hosts cannot do it.
pub(super) fn step(action: &StepAction<Action>, scenario: &ClusterScenario) -> Result<Work, String> {
    let state = scenario.state.clone();
    let mark_logs = each((0..scenario.live.nodes()).collect(), move |bed, node| {
        state.lock().hosts[node].log_start = log(bed, node).len();
        Ok(())
    });
    in_order([Ok(mark_logs), translate(action, scenario)])
}

fn translate(action: &StepAction<Action>, scenario: &ClusterScenario) -> Result<Work, String> {
    let text = action.to_string();
    match action {
        StepAction::Look => in_order([]),
        StepAction::Fault(one) => host_fault(one, scenario),
        StepAction::Joined(all) => in_order(all.iter().map(|one| translate(one, scenario))),
        StepAction::Protocol(_) if !words(&text).contains(&"leader") => {
            in_order(text.split(" and ").map(|one| verb(one, scenario)))
        }
        StepAction::Protocol(_) | StepAction::OnLeader(_) => on_leader(&text, scenario),
    }
}

fn host_fault(one: &Fault, scenario: &ClusterScenario) -> Result<Work, String> {
    let text = one.to_string();
    let is_own = |who, address| host(who).is_ok_and(|node| format!("198.18.0.{}", node + 1) == address);
    match words(&text)[..] {
        ["address-del", who, address] if scenario.has_gateway && is_own(who, address) => {
            Ok(each(vec![host(who)?], |bed, node| bed.own_address(node, false)))
        }
        ["readdress", who] => Ok(each(vec![host(who)?], |bed, node| bed.own_address(node, true))),
        ["power-on" | "cable-pull", ..] if scenario.has_bridges => {
            Err(unsupported(&text) + " together with `uplink-down`")
        }
        ref all if scenario.one_network && all.contains(&"private") => {
            Err(unsupported(&text) + " with `networks 1`")
        }
        _ => fault(one, &scenario.live),
    }
}

fn in_order(parts: impl IntoIterator<Item = Result<Work, String>>) -> Result<Work, String> {
    let parts = parts.into_iter().collect::<Result<Vec<_>, _>>()?;
    let counts_after = parts.last().and_then(|last| last.counts_after);
    Ok(Work { run: Box::new(move |bed| parts.iter().try_for_each(|part| (part.run)(bed))), counts_after })
}

/// Translates the action for each possible leader, and chooses one when the step begins.
fn on_leader(text: &str, scenario: &ClusterScenario) -> Result<Work, String> {
    let nodes = scenario.live.nodes();
    let mut choices = Vec::new();
    for leader in 0..nodes {
        let mut others: Vec<_> = (0..nodes).map(|node| format!("n{node}")).collect();
        let leader = others.remove(leader);
        let others = others.join(" ");
        let resolved = words(text).into_iter().map(|word| match word {
            "leader" => leader.as_str(),
            "others" => others.as_str(),
            _ => word,
        });
        let source = format!("nodes {nodes}\nat 1s {}\n", Vec::from_iter(resolved).join(" "));
        let (_, parsed) = prepare::<ClusterKit>(&source).map_err(|_| unsupported(text))?;
        choices.push(translate(&parsed.steps[0].deed, scenario)?);
    }
    let run = move |bed: &_| {
        let leads =
            |node: &usize| shared(bed).status(*node).is_ok_and(|status| status.leader() == Some(*node));
        let leader = (0..nodes).find(leads).ok_or_else(|| Error::late("no node leads"))?;
        (choices[leader].run)(bed)
    };
    Ok(Work { run: Box::new(run), counts_after: None })
}

fn verb(text: &str, scenario: &ClusterScenario) -> Result<Work, String> {
    let state = scenario.state.clone();
    let hosts = |who: &str| match who {
        "all" => Ok(Vec::from_iter(0..scenario.live.nodes())),
        _ => host(who).map(|node| vec![node]),
    };
    let standin =
        |who: &str, arguments: &str| hosts(who).map(|nodes| request(nodes, arguments.into(), scenario));
    Ok(match words(text)[..] {
        ["stop", who] => each(hosts(who)?, Testbed::stop),
        ["restart-gracefully", who] => {
            each(hosts(who)?, |bed, node| bed.stop(node).and_then(|()| bed.start(node)))
        }
        ["drain", who] => standin(who, &format!("drain {}", host(who)?))?,
        ["drain-persistently", who] => standin(who, &format!("drain --persist {}", host(who)?))?,
        ["undrain", who] => standin(who, &format!("undrain {}", host(who)?))?,
        ["pause-moves", who] => standin(who, "pause")?,
        ["resume-moves", who] => standin(who, "resume")?,
        ["move", address, to, "on", who] => {
            standin(who, &format!("move {} {}", scenario.address(address)?, host(to)?))?
        }
        ["reload", who] => standin(who, "reload")?,
        ["reconfigure", who, ..] => {
            in_order([verb(&text.replacen("reconfigure", "edit", 1), scenario), standin(who, "reload")])?
        }
        ["edit", who, name, ref value @ ..] => {
            let name = name.to_owned();
            let value = value.join(" ");
            File::default().set(&name, &value)?;
            each(hosts(who)?, move |bed, node| {
                let file = &mut state.lock().hosts[node].file;
                file.set(&name, &value).map_err(Error::new)?;
                bed.write_file(node, &file.text())
            })
        }
        ["check-fail", who, name] => {
            script(hosts(who)?, format!("mkdir -p {FAILING_CHECKS}; touch {FAILING_CHECKS}/{name}"))
        }
        ["check-fine", who, name] => script(hosts(who)?, format!("rm -f {FAILING_CHECKS}/{name}")),
        ["uplink-down", who] => each(hosts(who)?, |bed, node| bed.cable(node, Network::Public, false)),
        ["uplink-up", who] => each(hosts(who)?, |bed, node| bed.cable(node, Network::Public, true)),
        ["default-route-del", who] => script(hosts(who)?, "ip route flush table all exact 0.0.0.0/0".into()),
        ["default-route-add", who] => each(hosts(who)?, Testbed::restore_gateway),
        ["announcements-drop", who] => script(hosts(who)?, DROP_ARP.into()),
        [verb @ ("port-dead" | "port-fine"), ref names @ ..] => {
            let nodes = names.iter().copied().map(host).collect::<Result<Vec<_>, _>>()?;
            // Each dead port is a part of the network, of which the switch has three to spare.
            let part = if verb == "port-dead" { 1 + nodes[0] } else { 0 };
            if part > 3 {
                return Err(unsupported(text));
            }
            each(vec![Network::Public], move |bed, network| {
                let mut parts: [&[usize]; 4] = Default::default();
                parts[part] = &nodes;
                bed.partition(network, &parts)
            })
        }
        ["clients-connect", address, count] => {
            each(vec![scenario.address(address)?; parse(count)?], move |bed, address| {
                let holds = |node: &usize| bed.reachable_on(*node).is_ok_and(|held| held.contains(&address));
                let holder = (0..bed.len())
                    .find(holds)
                    .ok_or_else(|| Error::late(format!("no host has {address}")))?;
                let connection = Connection::open(bed, holder, address)?;
                state.lock().connections.push(connection);
                Ok(())
            })
        }
        _ => return Err(unsupported(text)),
    })
}

/// Runs `standin`. As in the simulator, a refusal is a response and no failure of the run.
fn request(nodes: Vec<usize>, arguments: String, scenario: &ClusterScenario) -> Work {
    let state = scenario.state.clone();
    each(nodes, move |bed, node| {
        let output = bed.run_standin(node, &arguments)?;
        print!("{}", output.err);
        state.lock().hosts[node].response = match (arguments.as_str(), output.status) {
            ("reload", 0) => "reloaded",
            (_, 0) => "done",
            (_, 1) => "refused",
            _ => "",
        };
        Ok(())
    })
}

fn script(nodes: Vec<usize>, script: String) -> Work {
    each(nodes, move |bed, node| {
        let output = bed.shell(node, &script)?;
        if output.ok() { Ok(()) } else { Err(Error::new(format!("`{script}` on n{node}: {}", output.err))) }
    })
}
