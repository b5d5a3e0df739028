//! Finds what would run on a former holder: the units that a stop leaves running, and those that start a service again.
//!
//! A socket, timer or path is reported if it triggers the unit or one of its servers, and is enabled, active or started by
//! another unit. It is not reported if it is listed, or stops with a listed unit.

use std::collections::BTreeSet;

use standin_cluster::dead_service::{Answers, Related, Service, Unit};

use super::{is_socket, related};

/// All listed units of a node.
pub(super) struct Listed<'a> {
    names: &'a [String],
    answers: &'a Answers,
    /// The real names of the units that stop when all of them do.
    stopped: BTreeSet<String>,
    /// And of those that start with any of them.
    started: BTreeSet<String>,
}

/// The service of a listed socket, which is stopped with it.
pub(super) fn socket_services(unit: &Unit) -> impl Iterator<Item = String> {
    unit.units("Triggers").filter(|_| is_socket(unit.id()))
}

impl<'a> Listed<'a> {
    pub(super) fn new(names: &'a [String], answers: &'a Answers) -> Self {
        let (mut stopped, mut started) = (BTreeSet::new(), BTreeSet::new());
        for service in names.iter().filter_map(|name| Service::of(name, answers).ok()) {
            let found = related(&service, names, answers).map(|it| (it.unwatched, it.started));
            let (unwatched, more) = found.unwrap_or_default();
            started.extend(more);
            stopped.extend(service.members().chain(unwatched).map(|one| one.id().to_owned()));
            stopped.extend(socket_services(service.unit));
        }
        Self { names, answers, stopped, started }
    }

    /// The units about which systemd has yet to be asked.
    pub(super) fn unknown(&self) -> Vec<String> {
        let mut unknown = BTreeSet::new();
        for service in self.names.iter().filter_map(|name| Service::of(name, self.answers).ok()) {
            unknown.extend(socket_services(service.unit));
            match related(&service, self.names, self.answers) {
                Ok(related) => unknown
                    .extend(self.triggered(&service, &related).flat_map(|one| one.units("TriggeredBy"))),
                Err(names) => unknown.extend(names),
            }
        }
        unknown.into_iter().filter(|name| !self.answers.contains_key(name)).collect()
    }

    /// The units that this service starts, and that no listed unit stops.
    pub(super) fn left_running(&self, related: &Related<'a>) -> impl Iterator<Item = &'a Unit> {
        related.left_running.iter().copied().filter(|one| !self.stops(one))
    }

    /// The warnings about a service, without their line.
    pub(super) fn warnings(&self, service: &Service<'a>, related: &Related<'a>) -> Vec<String> {
        let (mut warnings, mut named) = (Vec::new(), BTreeSet::new());
        for one in self.triggered(service, related) {
            for trigger in self.triggers_of(one) {
                let can_trigger = trigger.can_trigger(self.started.contains(trigger.id()));
                if can_trigger && !self.stops(trigger) && named.insert(trigger.id()) {
                    let (is_enabled, trigger, unit) = (trigger.is_enabled(), trigger.id(), one.id());
                    let disable = if is_enabled {
                        format!(", and run `systemctl disable {trigger}`")
                    } else {
                        String::new()
                    };
                    warnings.push(format!(
                        "unit {trigger} can start {unit} on a host without its address (add {trigger} to `units`, \
                         before {}{disable})",
                        service.unit.id()
                    ));
                }
            }
        }
        // What a service starts may be a dependency, and what the boot starts is meant to run on every host.
        let all = service.members().chain(related.consulted.iter().copied());
        let targets: Vec<_> = all.filter(|one| is_target(one.id())).collect();
        for one in self.left_running(related).filter(|one| !named.contains(one.id())) {
            let is_of_target = targets.iter().flat_map(|it| it.starts()).any(|name| name == one.id());
            let is_shared = one.is_started_outside(|name| {
                targets.iter().any(|it| it.id() == name)
                    || self.stopped.contains(name)
                    || related.left_running.iter().any(|it| it.id() == name)
            });
            if is_of_target && !is_shared {
                let (whole, unit) = (service.unit.id(), one.id());
                warnings.push(format!(
                    "unit {unit} starts with {whole}, but would run on after its address has moved (run `systemctl \
                     edit {unit}` and set `PartOf={whole}` under `[Unit]`, or add it to `units`)"
                ));
            }
        }
        warnings
    }

    /// `TriggeredBy` lacks a trigger that is not loaded, as when only an inactive target wants it.
    fn triggers_of(&self, unit: &Unit) -> impl Iterator<Item = &'a Unit> {
        let is_trigger = |one: &&Unit| {
            unit.units("TriggeredBy").any(|name| name == one.id())
                || one.units("Triggers").any(|name| name == unit.id())
        };
        self.answers.values().filter(is_trigger)
    }

    fn stops(&self, unit: &Unit) -> bool {
        self.stopped.contains(unit.id()) || unit.stops_with(|name| self.stopped.contains(name))
    }

    /// The units of a service that nothing else should start.
    fn triggered(&self, service: &Service<'a>, related: &Related<'a>) -> impl Iterator<Item = &'a Unit> {
        let of_socket = socket_services(service.unit).filter_map(|name| self.answers.get(&name));
        [service.unit]
            .into_iter()
            .chain(service.watched.iter().copied())
            .chain(related.lasting_parts())
            .chain(of_socket)
    }
}

fn is_target(unit: &str) -> bool {
    unit.rsplit('.').next() == Some("target")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The units that the warnings begin with. Each line has a unit's name and its properties, with commas in lists.
    fn warned(listed: &[&str], lines: &[&str]) -> Vec<String> {
        let answer = |line: &&str| {
            let (name, words) = line.split_once(' ').unwrap_or((line, ""));
            let words = ["ActiveState=inactive"].into_iter().chain(words.split_whitespace());
            let pairs = words.map(|word| word.split_once('=').unwrap());
            let properties = pairs.map(|(key, value)| (key.into(), value.replace(',', " "))).collect();
            (name.into(), Unit::new(name.into(), properties))
        };
        let answers: Answers = lines.iter().map(answer).collect();
        let names: Vec<_> = listed.iter().map(|name| (*name).to_owned()).collect();
        let all = Listed::new(&names, &answers);
        assert_eq!(all.unknown(), [""; 0]);
        let service = Service::of(listed[0], &answers).unwrap();
        let warnings = all.warnings(&service, &related(&service, &names, &answers).unwrap());
        warnings.iter().map(|text| text.split(' ').nth(1).unwrap().to_owned()).collect()
    }

    #[test]
    fn a_trigger_is_named_if_it_would_be_active_after_a_stop() {
        for (socket, is_named) in [
            ("RequiredBy=app.service", true),
            ("UnitFileState=enabled", true),
            ("UnitFileState=static WantedBy=sockets.target", true),
            ("ActiveState=active", true),
            ("UnitFileState=disabled", false),
            ("WantedBy=app.service LoadState=masked", false),
            ("RequiredBy=app.service PartOf=app.service", false),
            ("RequiredBy=app.service StopWhenUnneeded=yes", false),
            ("WantedBy=sockets.target StopWhenUnneeded=yes", true),
        ] {
            let lines = ["app.service TriggeredBy=app.socket", &format!("app.socket {socket}")];
            assert_eq!(warned(&["app.service"], &lines).len(), usize::from(is_named), "{socket}");
        }
    }

    #[test]
    fn listing_a_trigger_under_any_name_cures_it() {
        let lines = [
            "app.target Wants=app.service ConsistsOf=app.service",
            "app.service TriggeredBy=app.timer",
            "app.timer UnitFileState=enabled",
            "alias.timer Id=app.timer",
        ];
        assert_eq!(warned(&["app.target"], &lines), ["app.timer"]);
        assert_eq!(warned(&["app.target", "alias.timer"], &lines), [""; 0]);
    }

    #[test]
    fn a_trigger_that_only_an_unloaded_target_wants_is_named_once() {
        let lines = [
            "app.target Wants=app.service,app.socket ConsistsOf=app.service",
            "app.service",
            "app.socket Triggers=app.service",
        ];
        assert_eq!(warned(&["app.target"], &lines), ["app.socket"]);
    }

    #[test]
    fn a_service_that_outlives_its_target_is_named_unless_the_boot_starts_it() {
        let lines = [
            "app.target Wants=web.service,db.service",
            "web.service",
            "db.service WantedBy=app.target,multi-user.target",
        ];
        assert_eq!(warned(&["app.target"], &lines), ["web.service"]);
        assert_eq!(warned(&["app.target", "web.service"], &lines), [""; 0]);
    }
}
