//! For kits whose machine has jobs, results and facts that [`standin_base::host`] cannot express.

use std::any::Any;
use std::fmt::Debug;
use std::net::IpAddr;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::rc::Rc;
use std::sync::Arc;

use standin_base::machine::{Datagram, JobId, Machine};
use standin_base::time::{Duration, Instant};

use super::disk::Disk;
use super::host::QueuedInput;
use super::ids::{HostId, Net};
use super::jobs::Work;
use super::time::Moment;
use super::{Event, World};

/// What a kit's hosts do beyond what its [`Translator`](super::Translator) maps to the world's own jobs. Its state
/// belongs in an [`Attachment`], so that a copy of the world has it.
pub trait HostModel<M: Machine>: Debug {
    /// The exit status of a daemon that gives up before it has built its machine.
    fn refuses_start(&self, disk: &Disk) -> Option<u8>;

    /// A daemon's machine is about to be built from the host's disk. It must not deliver an input itself.
    fn before_start(&self, _world: &mut World<M>, _host: HostId) {}

    /// Starts a job, or returns it to be translated. It must not deliver an input itself.
    fn start_job(&self, world: &mut World<M>, host: HostId, job: JobId, what: M::Job) -> Option<M::Job>;

    /// A daemon has logged a line. It must not deliver an input itself.
    fn logged(&self, world: &mut World<M>, host: HostId);

    /// A time that was given to [`World::wake_model_at`] has come. It must not deliver an input itself.
    fn wake(&self, world: &mut World<M>);

    /// A machine has handled an input at this time of its own, and its effects are still to come. This must call
    /// [`World::instruct_fence`], and must not deliver an input itself.
    fn turned(&self, world: &mut World<M>, host: HostId, now: Instant);

    /// An announcement has left a host on the public network. It must not deliver an input itself.
    fn announced(&self, world: &mut World<M>, host: HostId, address: IpAddr);

    /// How late a machine's guard may remove addresses.
    fn guard_delay(&self, machine: &M) -> Duration;

    /// What the guard sends when this machine's process has died, and whether a planted bug makes it do so first.
    fn death_notice(&self, machine: &M) -> (Vec<Datagram>, bool);

    /// A host's guard has sent a death notice. This must not deliver an input itself.
    fn death_was_reported(&self, world: &mut World<M>, host: HostId);
}

/// A value of a kit's own type. It is copied when it is changed after the world was cloned.
///
/// Public types contain it, so it must not cost them an auto trait or add a bound to one.
#[derive(Clone, Debug, Default)]
pub struct Attachment(Option<Arc<dyn Any + Send + Sync>>);

// A shared value is never changed.
impl UnwindSafe for Attachment {}
impl RefUnwindSafe for Attachment {}

impl Attachment {
    pub(super) fn of<T: Any + Send + Sync>(value: T) -> Self {
        Self(Some(Arc::new(value)))
    }

    /// A value for [`take`](Self::take).
    pub(super) fn once<T: Any + Send + Sync>(value: T) -> Self {
        Self::of(Some(value))
    }

    /// The value, which is cloned only if a copy of the world shares it.
    pub(super) fn take<T: Any + Clone>(mut self) -> T {
        let unshared =
            self.0.as_mut().and_then(Arc::get_mut).and_then(|value| value.downcast_mut::<Option<T>>());
        unshared
            .and_then(Option::take)
            .or_else(|| self.get::<Option<T>>().clone())
            .expect("a value is taken once")
    }

    pub fn set<T: Any + Send + Sync>(&mut self, value: T) {
        *self = Self::of(value);
    }

    /// # Panics
    /// If no value of this type was set.
    pub fn get<T: Any>(&self) -> &T {
        self.0.as_ref().and_then(|value| value.downcast_ref()).expect("the kit has attached this type")
    }

    /// # Panics
    /// If no value of this type was set.
    pub fn get_mut<T: Any + Clone + Send + Sync>(&mut self) -> &mut T {
        if self.0.as_mut().and_then(Arc::get_mut).is_none() {
            self.set(self.get::<T>().clone());
        }
        let unshared = self.0.as_mut().and_then(Arc::get_mut);
        unshared.and_then(|value| value.downcast_mut()).expect("the kit has attached this type")
    }
}

impl<M: Machine> World<M> {
    #[doc(hidden, alias = "internal")]
    pub fn set_host_model(&mut self, model: Rc<dyn HostModel<M>>) {
        self.model = Some(model);
    }

    /// What the kit keeps of a host, apart from its files.
    #[doc(hidden, alias = "internal")]
    pub fn attachment(&mut self, host: HostId) -> &mut Attachment {
        &mut self.hosts[host.index()].attachment
    }

    /// The same, together with the machine of a running daemon.
    #[doc(hidden, alias = "internal")]
    pub fn machine_and_attachment(&mut self, host: HostId) -> Option<(&M, &mut Attachment)> {
        let there = &mut self.hosts[host.index()];
        Some((&there.process.as_ref()?.machine, &mut there.attachment))
    }

    /// A host tells its neighbours on an interface that it has an address, unless its packet fence drops that.
    #[doc(hidden, alias = "internal")]
    pub fn announce(&mut self, host: HostId, interface: &str, address: IpAddr) {
        let on = self.host(host).kernel.interface(interface);
        let has_link = on.is_some_and(|interface| interface.net == Net::Public && interface.is_up());
        if has_link && !self.host(host).drops_packets_of(address) {
            self.prober_hears(host, address);
            if let Some(model) = self.model.clone() {
                model.announced(self, host, address);
            }
        }
    }

    /// Whether the daemon that runs now is started again as soon as it has exited.
    #[doc(hidden, alias = "internal")]
    pub fn restart_after_exit(&mut self, host: HostId, restarts: bool) {
        self.hosts[host.index()].returns = restarts;
    }

    /// Has [`HostModel::wake`] called at that time, whatever happens to the hosts.
    #[doc(hidden, alias = "internal")]
    pub fn wake_model_at(&mut self, at: Moment) {
        self.schedule.push(at, Event::Model);
    }

    /// Whether a job of the host's present daemon has neither ended nor been cancelled.
    #[doc(hidden, alias = "internal")]
    pub fn job_runs(&self, host: HostId, job: JobId) -> bool {
        self.hosts[host.index()].process.as_ref().is_some_and(|process| process.jobs.contains_key(&job))
    }

    /// Draws how long a job takes.
    #[doc(hidden, alias = "internal")]
    pub fn draw_effort(&mut self, (low, high): (Duration, Duration)) -> Duration {
        self.effort.span(low, high)
    }

    /// Ends a job with this result after a time, unless it is cancelled or its daemon ends first.
    #[doc(hidden, alias = "internal")]
    pub fn finish_after(&mut self, host: HostId, job: JobId, takes: Duration, done: M::Done)
    where
        M::Done: Send + Sync,
    {
        self.prepare_result(host, job, takes, (Work::Modelled, Attachment::of(done)));
    }

    /// The same for a job that reads a file: it does not end while the disk is stalled.
    #[doc(hidden, alias = "internal")]
    pub fn finish_read_after(&mut self, host: HostId, job: JobId, takes: Duration, done: M::Done)
    where
        M::Done: Send + Sync,
    {
        self.prepare_result(host, job, takes, (Work::ModelledRead, Attachment::of(done)));
    }

    fn prepare_result(
        &mut self,
        host: HostId,
        job: JobId,
        takes: Duration,
        (work, done): (Work, Attachment),
    ) {
        let Some(process) = &mut self.hosts[host.index()].process else { return };
        process.results.insert(job, done);
        self.schedule_job(host, job, takes, work);
    }

    /// Reports a fact after the effects of the present input.
    #[doc(hidden, alias = "internal")]
    pub fn report_soon(&mut self, host: HostId, fact: M::Fact)
    where
        M::Fact: Send + Sync,
    {
        self.deliver_soon(host, QueuedInput::OwnFact(Attachment::once(fact)));
    }

    /// Reports a fact to a host's daemon, if it runs.
    #[doc(hidden, alias = "internal")]
    pub fn report(&mut self, host: HostId, fact: M::Fact)
    where
        M::Fact: Send + Sync,
    {
        self.deliver(host, QueuedInput::OwnFact(Attachment::once(fact)));
    }

    /// Gives one of a host's interfaces another name, which outlasts a reboot.
    #[doc(hidden, alias = "internal")]
    pub fn rename_interface(&mut self, host: HostId, old: &str, new: &str) {
        let there = &mut self.hosts[host.index()];
        there.wiring.rename_interface(old, new);
        let facts = there.kernel.rename_interface(old, new);
        self.kernel_changed(host, facts);
    }

    /// The client gets no answers from a host although it has the address, because its service has stopped.
    #[doc(hidden, alias = "internal")]
    pub fn set_service_down(&mut self, host: HostId, down: bool) {
        self.hosts[host.index()].service_down = down;
        self.changed();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clone_keeps_its_value_when_the_original_changes() {
        let mut original = Attachment::default();
        original.set(1_u32);
        let clone = original.clone();
        *original.get_mut::<u32>() += 1;
        assert_eq!((*original.get::<u32>(), *clone.get::<u32>()), (2, 1));
    }
}
