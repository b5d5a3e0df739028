//! Pods, targets and their dependencies.

use alloc::format;

use super::*;

const RUNNING: &str = "ActiveState=active SubState=running";

/// Each line has a unit's name and its properties, with commas in lists. Units run unless it says otherwise.
fn answers(lines: &[&str]) -> Answers {
    let answer = |line: &&str| {
        let (name, words) = line.split_once(' ').unwrap_or((line, ""));
        let words =
            RUNNING.split(' ').chain(words.split_whitespace()).map(|word| word.split_once('=').unwrap());
        let properties = words.map(|(key, value)| (key.into(), value.replace(',', " "))).collect();
        (name.into(), Unit::new(name.into(), properties))
    };
    lines.iter().map(answer).collect()
}

/// For the first unit: its unwatched parts, what it leaves running, and the part that the status names.
fn report(lines: &[&str]) -> [String; 3] {
    let answers = answers(lines);
    let service = Service::of(lines[0].split(' ').next().unwrap(), &answers).unwrap();
    let related = Related::of(&service, &answers, |name| name == "listed.service").unwrap();
    let names = |units: &[&Unit]| units.iter().map(|one| one.id()).collect::<Vec<_>>().join(" ");
    let state = related.remarked(service.state(|_| true));
    let noted = if let UnitState::ActiveWith { restarts: 0, remark: RemarkKind::PartFailed, detail } = state {
        detail
    } else {
        assert_eq!(state, UnitState::Active(0), "an unwatched unit has changed the verdict");
        String::new()
    };
    [names(&related.unwatched), names(&related.left_running), noted]
}

#[test]
fn a_dead_container_is_noted_however_it_is_tied_to_its_pod() {
    for pod in [
        "pod.service Wants=web.service BoundBy=web.service",
        "pod.target Wants=web.service BoundBy=web.service",
        "pod.target Upholds=web.service ConsistsOf=web.service",
        "pod.service Wants=web.service RequiredBy=web.service,user.service",
        "pod.service Wants=web.service PropagatesStopTo=web.service",
        "pod.service BoundBy=web.service,listed.service",
    ] {
        assert_eq!(report(&[pod, "web.service"]), ["web.service", "", ""], "{pod}");
        let dead = "web.service ActiveState=failed Result=signal";
        assert_eq!(report(&[pod, dead]), ["web.service", "", "web.service"], "{pod}");
    }
}

#[test]
fn pods_may_be_nested_deeply_and_in_a_cycle() {
    let pod = |n: u8| format!("{n}.service Wants={0}.service BoundBy={0}.service", (n + 1) % 8);
    let mut lines: Vec<_> = (0..8).map(pod).collect();
    lines[7].push_str(" ActiveState=failed Result=signal");
    let [unwatched, _, noted] = report(&Vec::from_iter(lines.iter().map(String::as_str)));
    assert_eq!((unwatched.split(' ').count(), noted.as_str()), (7, "7.service"));
}

#[test]
fn a_clean_end_is_noted_only_for_a_server() {
    let lived =
        |seconds| format!("ActiveEnterTimestampMonotonic=1 ActiveExitTimestampMonotonic={seconds}000001");
    for (end, expected) in [
        ("ExecMainCode=2", "web.service"),
        (&lived(60), "web.service"),
        (&lived(1), ""),
        (&format!("{} Type=oneshot RemainAfterExit=no", lived(60)), ""),
        (&format!("{} TriggeredBy=web.socket", lived(60)), ""),
        ("ExecMainCode=2 Job=7", ""),
    ] {
        let web = format!("web.service ActiveState=inactive {end}");
        assert_eq!(
            report(&["pod.service Wants=web.service BoundBy=web.service", &web])[2],
            expected,
            "{end}"
        );
    }
}

#[test]
fn a_target_leaves_running_what_is_not_tied_to_it() {
    let found = report(&[
        "app.target Wants=inner.target,network-online.target,once.service,gone.service,listed.service,unneeded.service",
        "inner.target Wants=web.service",
        "web.service Wants=dependency.service",
        "network-online.target Documentation=man:systemd.special(7) Wants=wait-online.service",
        "once.service Type=oneshot RemainAfterExit=no",
        "gone.service ActiveState=inactive LoadState=not-found",
        "unneeded.service StopWhenUnneeded=yes WantedBy=app.target",
    ]);
    assert_eq!(found, ["unneeded.service", "web.service", ""]);
}

#[test]
fn the_dependencies_of_a_server_are_not_reported() {
    let app = "app.service Wants=db.service Requires=sysinit.target,system.slice";
    assert_eq!(report(&[app, "db.service ActiveState=failed Result=signal"]), ["", "", ""]);
}
