//! The event daemon's socket, on which `ctdb scriptstatus` asks. The health checks appear as the event `monitor` of one
//! script.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::bytes::Wire as _;
use standin_base::machine::LinkId;
use standin_base::time::Instant;
use standin_cluster::{CheckStatus, Reader};

use super::{Out, WithCtdbTools};
use standin_ctdb_wire::wire::Text;
use standin_ctdb_wire::wire::eventd::{EventPacket, EventReply, EventRequest, EventStatus, ScriptStatus};

/// That script's name.
pub(super) const SCRIPT: &str = "50.standin";

const ENOENT: i32 = 2;
const ENOEXEC: i32 = 8;
const EINVAL: i32 = 22;

impl WithCtdbTools {
    pub(super) fn event_frame(&mut self, now: Instant, link: LinkId, frame: &[u8], out: Out<'_>) {
        let Ok(EventPacket { reqid, body, .. }) = EventPacket::from_bytes(frame) else {
            return self.clients.close(link, out);
        };
        let body = match body {
            EventRequest::Status { component, event } => {
                EventReply::Status(self.event_status(now, component, event))
            }
            // Checks run on their own schedule, so this too reports how they have gone.
            EventRequest::Run { component, event, .. } => {
                let result = |status: EventStatus| if status.summary == 0 { 0 } else { ENOEXEC };
                EventReply::Run {
                    result: self.event_status(now, component, event).map_or_else(|errno| errno, result),
                }
            }
            EventRequest::Script { .. } => EventReply::Script { result: EINVAL },
        };
        out.send(link, EventPacket { version: 0, reqid, body }.to_bytes());
    }

    fn event_status(
        &self,
        now: Instant,
        component: Option<Text>,
        event: Option<Text>,
    ) -> Result<EventStatus, i32> {
        if component != Some(Text::from("legacy")) {
            return Err(ENOENT);
        }
        let (at, output): (_, String) = match event.as_ref().and_then(Text::as_str) {
            Some("monitor") if self.cluster.checks().all(|check| check.up.is_some()) => {
                (now, self.cluster.checks().filter(|check| check.makes_unhealthy()).map(describe).collect())
            }
            Some("init" | "setup" | "startup") => (Instant(0), String::new()),
            _ => return Err(EINVAL),
        };
        let (result, at) = (i32::from(!output.is_empty()), self.time_of_day(at));
        let output = (!output.is_empty()).then(|| Text::from(output.as_str()));
        let script = ScriptStatus { name: Some(Text::from(SCRIPT)), begin: at, end: at, result, output };
        Ok(EventStatus { summary: result, scripts: Vec::from([script]) })
    }
}

fn describe(CheckStatus { name, failure, .. }: &CheckStatus) -> String {
    let failure = if failure.is_empty() { "it is recovering".into() } else { failure.show(Reader::OPERATOR) };
    format!("check {name} is down: {failure}\n")
}
