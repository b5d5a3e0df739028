//! An event has ended: what follows it.

use standin_base::time::Instant;

use super::super::control_answers::Answer;
use super::super::events::{Ended, Event};
use super::super::jobs::Purpose;
use super::super::notice::StartRefusal;
use super::super::types::RunState;
use super::event_start::After;
use super::{Daemon, Out};

impl Daemon {
    pub(super) fn event_ended(
        &mut self,
        now: Instant,
        out: Out<'_>,
        event: Event,
        after: After,
        ended: Ended,
    ) {
        let status = ended.status(event);
        let answer = Answer::status(status);
        match after {
            // A daemon that has been told to stop meanwhile neither begins nor complains.
            After::Setup if self.state.runstate == RunState::Shutdown => {}
            After::Init if ended == Ended::Ok => {
                self.notify("init", now, out);
                self.jobs.read_file(out, Purpose::Boot, &self.config.nodes_file);
            }
            After::Setup if ended == Ended::Ok => {
                self.notify("setup", now, out);
                self.take_part(now, out);
            }
            After::Init | After::Setup => self.refuse_start(out, StartRefusal::Event { name: event.name() }),
            After::Startup => self.startup_ended(now, out, ended),
            After::StartRecovery(asker) => self.reply_all(out, asker, &answer),
            After::Reallocated(asker) => {
                if event == Event::IpReallocated && ended != Ended::Cancelled {
                    self.reallocation.leaders_event_ended();
                    self.refresh_home_nodes(out);
                }
                self.run_seen();
                self.reply_all(out, asker, &answer);
            }
            After::Recovered(asker) => {
                self.state.recoveries = self.state.recoveries.saturating_add(1);
                self.state.recovery_finished = Some(now);
                if self.state.runstate == RunState::FirstRecovery {
                    self.reach(out, RunState::Startup);
                }
                self.reply_all(out, asker, &answer);
            }
            After::Takeover(asker, address) => {
                self.takeover_ended(now, out, asker, address, event, status);
            }
            After::Release(asker, address, holder) => {
                let answer = self.release_ended(out, address, holder);
                self.reply_all(out, asker, &answer);
                self.take_what_went(now, out, address);
            }
            After::Drop(address) => {
                self.release_ended(out, address, None);
                self.take_what_went(now, out, address);
                self.drop_next(now, out);
            }
            After::Told(address) => {
                if event == Event::TakeIp {
                    self.scripts_told(now, out, address, ended);
                }
                self.waiting_takes.release_ended |= event == Event::ReleaseIp;
                if event != Event::ReleaseIp && ended == Ended::Ok {
                    self.reallocation.address_taken();
                }
            }
            After::Moved => self.reallocation.event_ended(now, ended),
            After::Monitor => self.look_at_links(now, out, ended),
            After::Shutdown(status) => {
                // A stock leader does not miss a node that is no location master: it is told to look,
                // and finds us gone.
                let missed = self.state.is_leader() || self.state.vnn_map.contains(&self.state.own());
                if self.config.fixes.run_after_change && !missed {
                    self.ask_for_takeover(out);
                }
                self.exit(out, status);
            }
        }
        self.look_at_lost_link(now);
        self.shut_down(now, out);
    }
}
