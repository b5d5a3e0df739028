//! How a step of a scenario is done to a testbed.

use std::sync::{RwLock, RwLockReadGuard};
use std::time::Duration;

use standin_sim::kit::Kit;
use standin_sim::plan::StepAction;
use standin_sim::world::fault::{AddressRef, CutScope, Fault, Target};
use standin_sim::world::ids::Net;
use standin_sim_ctdb::verbs::{Action, Operator, Whom};
use standin_testbed::{Error, Network, Testbed};

use crate::scenario::LiveScenario;

/// Until the addresses of a network that restarts are surely gone.
const FLUSHED: Duration = Duration::from_millis(50);

/// A testbed that several threads use. Only a power switch keeps the others from it.
pub(crate) type SharedBed = RwLock<Testbed>;

type Run = Box<dyn Fn(&SharedBed) -> Result<(), Error> + Sync>;

/// One action, on one node or more.
pub(crate) struct Work {
    /// Returns when the action is done.
    pub(crate) run: Run,
    /// How long after its beginning the action counts as done; none: when it has returned. What a daemon is
    /// asked for takes its time in the simulator too.
    pub(crate) counts_after: Option<Duration>,
}

pub(crate) fn shared(bed: &SharedBed) -> RwLockReadGuard<'_, Testbed> {
    bed.read().expect("no thread panics with the testbed")
}

pub(crate) fn first_word(of: &impl ToString) -> String {
    of.to_string().split(' ').next().unwrap_or_default().into()
}

/// What a step does, or why a testbed cannot.
pub(crate) fn of(step: &StepAction<Action>, scenario: &LiveScenario) -> Result<Vec<Work>, String> {
    match step {
        StepAction::Look => Ok(Vec::new()),
        StepAction::Joined(all) => {
            let parts = all.iter().map(|one| of(one, scenario)).collect::<Result<Vec<_>, _>>()?;
            Ok(parts.into_iter().flatten().collect())
        }
        StepAction::OnLeader(_) => Err("`leader` names a real host only in operator commands".into()),
        StepAction::Fault(one) => Ok(vec![fault(one, scenario)?]),
        StepAction::Protocol(Action::Together(all)) => all.iter().map(|one| action(one, scenario)).collect(),
        StepAction::Protocol(one) => Ok(vec![action(one, scenario)?]),
    }
}

pub(crate) fn each<T: Copy + Sync + 'static>(
    all: Vec<T>,
    work: impl Fn(&Testbed, T) -> Result<(), Error> + Sync + 'static,
) -> Work {
    let run = move |bed: &SharedBed| all.iter().try_for_each(|one| work(&shared(bed), *one));
    Work { run: Box::new(run), counts_after: None }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "a new fault is refused until a testbed can do it")]
pub(crate) fn fault(fault: &Fault, scenario: &LiveScenario<impl Kit>) -> Result<Work, String> {
    use Fault::*;
    let hosts = |who| scenario.hosts(who);
    let network = |net| if net == Net::Public { Network::Public } else { Network::Private };
    let on = matches!(fault, PowerOn(_) | CablePlug(..) | InterfaceUp(..) | AddressAdd(..) | Cut(..));
    let lose = |ways| each(ways, move |bed, (from, to)| bed.one_way_loss(from, to, on));
    Ok(match *fault {
        Start(who) => each(hosts(who), Testbed::start),
        Pause(who) => each(hosts(who), |bed, node| bed.pause(node, true)),
        Resume(who) => each(hosts(who), |bed, node| bed.pause(node, false)),
        Crash(who) => each(hosts(who), Testbed::kill),
        Restart(who) => each(hosts(who), |bed, node| bed.kill(node).and_then(|()| bed.start(node))),
        PowerOff(who) | PowerOn(who) => {
            let (nodes, switch) = (hosts(who), if on { Testbed::power_on } else { Testbed::power_off });
            let run: Run = Box::new(move |bed| {
                nodes.iter().try_for_each(|&node| {
                    if on && shared(bed).root(node).is_ok() {
                        // It has power already.
                        return Ok(());
                    }
                    switch(&mut bed.write().expect("no thread panics with the testbed"), node)?;
                    if on { shared(bed).start(node) } else { Ok(()) }
                })
            });
            Work { run, counts_after: None }
        }
        CablePull(who, net) | CablePlug(who, net) => {
            each(hosts(who), move |bed, node| bed.cable(node, network(net), on))
        }
        InterfaceDown(who, net) | InterfaceUp(who, net) => {
            each(hosts(who), move |bed, node| bed.interface(node, network(net), on))
        }
        NetworkRestart(who, net, down) => {
            let down = Duration::from_micros(down.as_micros());
            let restart =
                each(hosts(who), move |bed, node| bed.restart_network_for(node, network(net), down));
            Work { counts_after: Some(FLUSHED), ..restart }
        }
        AddressDel(who, AddressRef::Given(address))
        | AddressAdd(who, Net::Public, AddressRef::Given(address), None) => {
            let place = scenario.place(address)?;
            let change = if on { Testbed::address_add } else { Testbed::address_delete };
            each(hosts(who), move |bed, node| change(bed, node, bed.addresses()[place]))
        }
        Cut(Net::Private, ref scope) | Mend(Net::Private, ref scope) => match scope {
            CutScope::OneWay(from, to) => lose(vec![(from.index(), to.index())]),
            CutScope::Between(a, b) => lose(vec![(a.index(), b.index()), (b.index(), a.index())]),
            CutScope::Sides(sides) => {
                let sides: Vec<Vec<usize>> =
                    sides.iter().map(|side| side.iter().map(|host| host.index()).collect()).collect();
                if sides.concat().len() < scenario.nodes() || sides.len() > 4 {
                    return Err("`|`: every node is on one of at most 4 sides on namespaces".into());
                }
                each(vec![Network::Private], move |bed, network| {
                    let sides: Vec<&[usize]> = sides.iter().map(Vec::as_slice).collect();
                    if on { bed.partition(network, &sides) } else { bed.heal(network) }
                })
            }
        },
        AddressAdd(..) | AddressDel(..) | Cut(..) | Mend(..) => {
            return Err(format!("`{fault}` cannot be done on namespaces"));
        }
        _ => return Err(format!("`{}` cannot be done on namespaces", first_word(fault))),
    })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "a new action is refused until a testbed can do it")]
fn action(action: &Action, scenario: &LiveScenario) -> Result<Work, String> {
    use Operator::*;
    let refused = || Err(format!("`{}` cannot be done on namespaces", first_word(action)));
    let work = match *action {
        Action::Stop(who) => each(scenario.hosts(who), Testbed::stop),
        Action::Operator(whom, ref operator) => {
            let line = match operator {
                Disable | Enable | Continue | Unban | IpReallocate | Shutdown => first_word(action),
                StopNode => "stop".into(),
                Ban(seconds) => format!("ban {seconds}"),
                SetTunable(name, value) => format!("setvar {name} {value}"),
                _ => return refused(),
            };
            ask_tool(Some(whom), scenario, move |_| line.clone())
        }
        Action::MoveIp { address, to, on } => {
            let (place, whom) = (scenario.place(address)?, on.map(|on| Whom::Who(Target::One(on))));
            ask_tool(whom, scenario, move |bed| format!("moveip {} {}", bed.addresses()[place], to.index()))
        }
        _ => return refused(),
    };
    Ok(Work { counts_after: Some(Duration::ZERO), ..work })
}

/// Runs the stock tool on some hosts, on the leader, or at the first daemon that runs.
fn ask_tool(
    whom: Option<Whom>,
    scenario: &LiveScenario,
    line: impl Fn(&Testbed) -> String + Sync + 'static,
) -> Work {
    let named = match whom {
        Some(Whom::Who(who)) => scenario.hosts(who).into_iter().map(Some).collect(),
        Some(Whom::Leader) | None => vec![None],
    };
    each(named, move |bed, named| {
        let fits =
            |node: &usize| bed.runs(*node) == Ok(true) && (whom.is_none() || bed.leader(*node) == Ok(*node));
        let missing = || Error::new(if whom.is_some() { "there is no leader" } else { "there is no daemon" });
        let node = named.or_else(|| (0..bed.len()).find(fits)).ok_or_else(missing)?;
        let line = line(bed);
        let said = bed.tool(node, &line.split(' ').collect::<Vec<_>>())?;
        let failed =
            || Error::new(format!("`ctdb {line}` on n{node}: {}{}", said.err.trim(), said.out.trim()));
        said.ok().then_some(()).ok_or_else(failed)
    })
}
