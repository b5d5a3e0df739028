//! The controls for tunables and the log level.
//!
//! All tunables can be read. Only those that have an effect on a `standin.toml` cluster can be changed.

use alloc::boxed::Box;
use alloc::format;

use standin_base::machine::Input;
use standin_base::time::Instant;
use standin_cluster::Order;

use super::router::Reply;
use super::{ToolEvent, WithCtdbTools};
use standin_ctdb_wire::tunables::{self, TUNABLES, Tunable};
use standin_ctdb_wire::wire::{
    AllTunables, DebugLevel, ReplyData, RequestData, Text, TunableNames, TunableValue,
};

/// The status for which the tool prints "No such tunable".
const NO_SUCH_TUNABLE: i32 = -22;

/// What tools have set, until the daemon exits.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Settings {
    log_level: Option<DebugLevel>,
    ignores_bans: bool,
}

impl Settings {
    pub(super) const fn allows_bans(&self) -> bool {
        !self.ignores_bans
    }
}

impl WithCtdbTools {
    /// Answers a control that reads or changes a setting; none for any other.
    #[expect(clippy::wildcard_enum_match_arm, reason = "few controls concern settings")]
    pub(super) fn setting(&mut self, now: Instant, request: &RequestData) -> Option<Reply> {
        Some(match request {
            RequestData::GetDebug => {
                Reply::Data(ReplyData::DebugLevel(self.settings.log_level.unwrap_or(DebugLevel::NOTICE)))
            }
            RequestData::SetDebug(level) => {
                self.settings.log_level = Some(*level);
                self.tool_events.push(ToolEvent::LogLevelSet(*level));
                Reply::OK
            }
            RequestData::ListTunables => {
                let names = Text::from(tunables::list_text().as_str());
                Reply::Data(ReplyData::TunableNames(TunableNames { names }))
            }
            RequestData::GetAllTunables => {
                let values = TUNABLES.map(|tunable| self.value_of(tunable));
                Reply::Data(ReplyData::AllTunables(Box::new(AllTunables(values))))
            }
            RequestData::GetTunable(asked) => match find(&asked.name) {
                Some(tunable) => Reply::Data(ReplyData::TunableValue(TunableValue(self.value_of(tunable)))),
                None => Reply::Status(NO_SUCH_TUNABLE),
            },
            RequestData::SetTunable(asked) => match find(&asked.name) {
                Some(tunable) => self.set_tunable(now, tunable, asked.value),
                None => Reply::failed("there is no tunable of that name"),
            },
            _ => return None,
        })
    }

    fn value_of(&self, tunable: Tunable) -> u32 {
        match tunable.name {
            // A placeholder: each check has its own interval.
            "MonitorInterval" => 1,
            "NoIPFailback" => (!self.cluster.config().return_home).into(),
            "EnableBans" => self.settings.allows_bans().into(),
            _ => tunable.default,
        }
    }

    fn set_tunable(&mut self, now: Instant, tunable: Tunable, value: u32) -> Reply {
        let (name, from) = (tunable.name, self.value_of(tunable));
        match name {
            // Until the next reload, like `ctdb addip`.
            "NoIPFailback" => {
                let mut config = self.cluster.config().clone();
                config.return_home = value == 0;
                self.pass(now, Input::Order(Order::Configure(Box::new(config))));
            }
            "EnableBans" => self.settings.ignores_bans = value == 0,
            _ if value == from => {}
            _ => {
                return Reply::Failed(format!(
                    "{name} has no effect on a standin.toml cluster: edit that file instead"
                ));
            }
        }
        let to = self.value_of(tunable);
        if from != to {
            self.tool_events.push(ToolEvent::TunableSet { name, from, to });
        }
        Reply::OK
    }
}

fn find(name: &Text) -> Option<Tunable> {
    tunables::position(name.as_str()?).map(|at| TUNABLES[at])
}
