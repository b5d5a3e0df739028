//! Faults that find nothing to break: reports do not count them.

use standin_base::machine::Machine;

use super::World;
use super::fault::{Fault, Target};
use super::host::Host;

impl<M: Machine> World<M> {
    /// Whether a fault would do nothing now: its host is off already, say, or has nothing of the kind.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others undo a fault, or always strike")]
    pub(crate) fn is_idle(&self, fault: &Fault) -> bool {
        let none = |who: &Target, is: &dyn Fn(&Host<M>) -> bool| match who {
            Target::One(host) => !is(self.host(*host)),
            Target::All => !self.members().any(|host| is(self.host(host))),
        };
        let has_socket = |host: &Host<M>| host.machine().and_then(Machine::datagrams_at).is_some();
        let listens =
            |host: &Host<M>| host.process.as_ref().is_some_and(|it| it.listens_on().next().is_some());
        match fault {
            Fault::PowerOff(who) | Fault::ClockRate(who, _) => none(who, &|host| host.powered),
            Fault::Restart(who) | Fault::Suspend(who) => none(who, &Host::awake),
            Fault::Crash(who) => none(who, &|host| host.awake() && host.runs()),
            Fault::Hang(who) | Fault::Pause(who) | Fault::Slow(who, _) | Fault::ClockJump(who, _) => {
                none(who, &Host::runs)
            }
            Fault::NetworkRestart(who, net, _)
            | Fault::InterfaceDown(who, net)
            | Fault::CablePull(who, net) => none(who, &|host| host.plug(*net).is_some()),
            Fault::Knock(who) => {
                none(who, &|host| has_socket(host) || self.stranger.is_some() && listens(host))
            }
            Fault::Garbage(from, to) => {
                self.datagram_socket(*from).and(self.datagram_socket(*to)).is_none()
                    && self.dialled(*from, *to).is_empty()
            }
            Fault::Datagrams(who, _) => none(who, &has_socket),
            Fault::DiskFull(who) | Fault::Disk(who, _) | Fault::DiskDamage(who) => {
                none(who, &|host| host.uses_disk)
            }
            Fault::AddressDel(..) | Fault::AddressAdd(..) => self.client_view().is_empty(),
            Fault::Script(who, ..) => none(who, &|host| !host.scripts.installed().is_empty()),
            Fault::LockLost | Fault::LockStall | Fault::LockUnreachable(_) => {
                none(&Target::All, &|host| host.uses_locks)
            }
            _ => false,
        }
    }
}
