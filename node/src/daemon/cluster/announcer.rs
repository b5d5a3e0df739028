//! Sends the machine's announcements: those of one turn in one task.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

use standin_core::host::Placed;
use standin_core::machine::JobId;

use crate::net::Net;
use crate::net::neighbours::announcements::Announcement;
use crate::runtime::jobs::addresses::log_announcement;
use crate::runtime::turn_batch::TurnBatch;

#[derive(Default)]
pub(super) struct Announcer {
    batch: TurnBatch<(JobId, Announcement)>,
    /// The jobs that have removed addresses while announcements were waiting. Each task has a reference.
    removals: Rc<Removals>,
}

#[derive(Default)]
struct Removals(RefCell<BTreeMap<IpAddr, Vec<(String, JobId)>>>);

impl Removals {
    /// Job numbers grow, so a higher one has begun later.
    fn outdate(&self, job: JobId, one: &Announcement) -> bool {
        let is_later = |(interface, removal): &(String, JobId)| *interface == one.interface && *removal > job;
        self.0.borrow().get(&one.address).is_some_and(|all| all.iter().any(is_later))
    }
}

impl Announcer {
    /// `on_drop` creates the callback for announcements that this host's own kernel drops.
    pub(super) fn announce<F: Fn(JobId, IpAddr) + 'static>(
        &self,
        net: &Net,
        job: JobId,
        announcement: Announcement,
        on_drop: impl FnOnce() -> F,
    ) {
        self.batch.push((job, announcement), || {
            let (net, removals, dropped) = (net.clone(), Rc::clone(&self.removals), on_drop());
            let sent = move |job, one: &Announcement, result| {
                if log_announcement(&one.interface, one.address, result) {
                    dropped(job, one.address);
                }
            };
            async move |all| net.announce_all(all, |job, one| !removals.outdate(job, one), sent).await
        });
    }

    /// Cancels the waiting announcements of an address that this job removes: they could follow those of its next holder.
    pub(super) fn withdraw(&self, job: JobId, placed: &Placed) {
        let mut removals = self.removals.0.borrow_mut();
        if Rc::strong_count(&self.removals) == 1 {
            return removals.clear();
        }
        let all = removals.entry(placed.address).or_default();
        all.retain(|(interface, _)| *interface != placed.interface);
        all.push((placed.interface.clone(), job));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_cancels_only_earlier_announcements_on_its_interface() {
        let (announcer, address) = (Announcer::default(), IpAddr::from([192, 0, 2, 1]));
        let task = Rc::clone(&announcer.removals);
        announcer.withdraw(JobId(5), &Placed { address, prefix: 24, interface: "eth0".into() });
        let on = |interface: &str| Announcement { interface: interface.into(), address, part: None };
        assert!(task.outdate(JobId(4), &on("eth0")));
        assert!(!task.outdate(JobId(6), &on("eth0")));
        assert!(!task.outdate(JobId(4), &on("eth1")));
    }
}
