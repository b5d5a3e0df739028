//! Carries out actions, and undoes them all.

use std::sync::Arc;

use standin_base::time::Duration;
use standin_cluster::{AddressConfig, Cluster, Fact, Maintenance, Order, Request, RequestId};
use standin_sim_engine::kit_helpers::{able, hosts};
use standin_sim_engine::world::fault::{Fault, Target};
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::scripts::ScriptFault;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::host::{self, Faults, NODE_LIST};
use super::settings::Layout;
use super::verbs::{Action, Edit, Verb, Whom};
use super::{clients, options, provider, reach};
use crate::daemon::{RunsCluster as _, Simulated};

pub(super) fn act(layout: &Layout, world: &mut World<impl Simulated>, action: &Action) {
    for verb in &action.0 {
        for host in targets(world, verb) {
            act_on(layout, world, host, verb);
        }
    }
}

/// The hosts that a verb is done to.
fn targets(world: &World<impl Simulated>, verb: &Verb) -> Vec<HostId> {
    match verb {
        Verb::Drain { whom, .. }
        | Verb::DrainPersistently { whom, .. }
        | Verb::Undrain { whom, .. }
        | Verb::Stop(whom)
        | Verb::RestartGracefully(whom) => match whom {
            Whom::Leader => host::leaders(world).take(1).collect(),
            Whom::Hosts(who) => hosts(world, *who),
        },
        Verb::Move { to: host, .. }
        | Verb::PauseMoves(host, _)
        | Verb::ResumeMoves(host)
        | Verb::Connection(host, ..)
        | Verb::PointProvider(_, host)
        | Verb::ListConnections(host, _)
        | Verb::Clone(_, host)
        | Verb::Unclone(host)
        | Verb::CopyNodeList(_, host) => {
            vec![*host]
        }
        Verb::ClientsConnect(address, ..) | Verb::ClientsClose(address, _) => {
            world.members().filter(|host| world.host(*host).answers_for(*address)).take(1).collect()
        }
        Verb::Port(behind, _) => behind[..1].to_vec(),
        Verb::Restart(who)
        | Verb::Pin { who, .. }
        | Verb::Drill { who, .. }
        | Verb::Beacons(who, _)
        | Verb::StartDrained(who, _)
        | Verb::Edit(who, _)
        | Verb::Reconfigure(who, _)
        | Verb::Reload(who)
        | Verb::ForceReload(who)
        | Verb::Sighup(who)
        | Verb::DeleteNodeList(who)
        | Verb::MarkFounder(who)
        | Verb::SaveNodeList(who)
        | Verb::RestoreNodeList(who)
        | Verb::DowngradeNodeList(who)
        | Verb::CutNodeList(who, _)
        | Verb::Status(who)
        | Verb::ForceQuorum(who, _)
        | Verb::Check(who, ..)
        | Verb::Hook(who, ..)
        | Verb::Service(who, ..)
        | Verb::HangService(who, _)
        | Verb::Routes(who, _)
        | Verb::FlushRoutes(who)
        | Verb::Removals(who, _)
        | Verb::Provider(who, _)
        | Verb::KillGuard(who)
        | Verb::Unit(who, ..)
        | Verb::Log(who, _)
        | Verb::Fence(who, _)
        | Verb::Announcements(who, _)
        | Verb::Uplink(who, _)
        | Verb::Endpoint(who, _)
        | Verb::Rename(who, _)
        | Verb::Gateway(who, _)
        | Verb::GatewayEntries(who, _)
        | Verb::DefaultRoute(who, _)
        | Verb::Firewall(who, _)
        | Verb::MessageCost(who, _)
        | Verb::Udp(who, _) => hosts(world, *who),
    }
}

fn act_on(layout: &Layout, world: &mut World<impl Simulated>, host: HostId, verb: &Verb) {
    // A request names the host by its number at the daemon that is asked.
    let about = |world: &mut World<_>, on: HostId, request: &dyn Fn(u32) -> Request| {
        if let Some(node) = host::number_at(world, on, layout.address(host)) {
            ask(world, on, request(node));
        }
    };
    match verb {
        &Verb::Drain { state, seconds, force, on, .. } => {
            about(world, on.unwrap_or(host), &|node| Request::Drain {
                node,
                state,
                seconds,
                force,
                by: None,
            });
        }
        &Verb::DrainPersistently { seconds, force, on, .. } => {
            about(world, on.unwrap_or(host), &|node| Request::DrainPersistently {
                node,
                seconds,
                force,
                by: None,
            });
        }
        &Verb::PauseMoves(_, seconds) => ask(world, host, Request::Pause { seconds, by: None }),
        Verb::ResumeMoves(_) => ask(world, host, Request::Resume),
        &Verb::Undrain { state, on, .. } => {
            about(world, on.unwrap_or(host), &|node| Request::Undrain { node, state });
        }
        &Verb::Move { address, on, .. } => {
            host::orders_mut(world, host).moves += 1;
            let on = on.or_else(|| world.members().find(|host| able(world, *host))).unwrap_or(host);
            about(world, on, &|node| Request::Move { address, node, by: None });
        }
        Verb::Pin { addresses, is_pinned, on, .. } => {
            let addresses = || if addresses.is_empty() { layout.vips() } else { addresses.clone() };
            about(world, on.unwrap_or(host), &|node| match is_pinned {
                true => Request::Pin { addresses: addresses(), node },
                false => Request::Unpin { addresses: addresses(), node },
            });
        }
        Verb::Drill { report, on, .. } => about(world, on.unwrap_or(host), &|node| report.request(node)),
        Verb::Stop(_) => {
            host::orders_mut(world, host).stopped = world.host(host).lives;
            world.restart_after_exit(host, false);
            world.order(host, Order::Stop);
        }
        Verb::RestartGracefully(_) => {
            host::orders_mut(world, host).stopped = world.host(host).lives;
            world.restart_by(host, Order::Stop);
        }
        Verb::Restart(_) => world.inject(&Fault::Restart(Target::One(host))),
        Verb::StartDrained(_, drained) => host::files_mut(world, host).drained = *drained,
        Verb::Edit(_, change) => edit(layout, world, host, change),
        Verb::Reconfigure(_, change) => {
            edit(layout, world, host, change);
            ask(world, host, Request::Reload);
        }
        Verb::Reload(_) => ask(world, host, Request::Reload),
        Verb::ForceReload(_) => ask(world, host, Request::ForceReload),
        Verb::Sighup(_) => world.order(host, Order::Reload),
        Verb::DeleteNodeList(_) => replace_node_list(world, host, None),
        Verb::MarkFounder(_) => crate::founders::mark(world, host),
        Verb::CopyNodeList(from, _) => replace_node_list(world, host, node_list(world, *from)),
        Verb::SaveNodeList(_) => host::files_mut(world, host).saved_list = node_list(world, host),
        Verb::RestoreNodeList(_) => {
            replace_node_list(world, host, host::files(world, host).saved_list.clone());
        }
        Verb::DowngradeNodeList(_) => replace_node_list(world, host, first_format(world, host)),
        &Verb::CutNodeList(_, nodes) => {
            let lines = |list: Vec<u8>| {
                list.split_inclusive(|byte| *byte == b'\n')
                    .take(nodes as usize + 1)
                    .flatten()
                    .copied()
                    .collect()
            };
            host::files_mut(world, host).list_was_cut = true;
            replace_node_list(world, host, node_list(world, host).map(lines));
        }
        &Verb::Clone(original, _) => {
            if world.make_clone(original, host) {
                host::files_mut(world, host).copied_from = Some(original);
                world.inject(&Fault::PowerOn(Target::One(host)));
            }
        }
        Verb::Unclone(_) => world.undo_clone(host),
        Verb::Status(_) => ask(world, host, Request::Status),
        &Verb::ForceQuorum(_, no_probe) => {
            ask(world, host, Request::ForceQuorum { dry_run: false, no_probe });
        }
        Verb::Connection(_, connection, true) => ask(world, host, Request::AddConnection(*connection)),
        Verb::Connection(_, connection, false) => ask(world, host, Request::RemoveConnection(*connection)),
        &Verb::ListConnections(_, address) => ask(world, host, Request::Connections { address }),
        &Verb::ClientsConnect(address, count, unlisted) => {
            clients::connect(world, host, address, count, unlisted);
        }
        &Verb::ClientsClose(address, count) => clients::close(world, host, address, count),
        Verb::Check(_, name, fault) | Verb::Hook(_, name, fault) => {
            let Faults { checks, hooks, .. } = host::faults_mut(world, host);
            let all = if matches!(verb, Verb::Check(..)) { checks } else { hooks };
            all.remove(name);
            all.extend(fault.map(|fault| (name.clone(), fault)));
        }
        Verb::Service(_, name, runs) => service(world, host, name, *runs),
        Verb::HangService(_, name) => hang_service(world, host, name),
        Verb::Routes(_, accepts) => host::faults_mut(world, host).refuses_routes = !accepts,
        Verb::Removals(_, accepts) => host::faults_mut(world, host).refuses_removals = !accepts,
        Verb::FlushRoutes(_) => {
            host::activity_mut(world, host).routes.clear();
            world.report(host, Fact::RoutesChanged);
        }
        Verb::Log(_, is_read) => host::faults_mut(world, host).log_stalled = !is_read,
        Verb::Provider(_, fault) => host::faults_mut(world, host).provider = *fault,
        Verb::PointProvider(address, _) => provider::meddle(world, *address, host),
        Verb::Unit(_, name, event) => host::systemd::act(world, host, name, *event),
        Verb::KillGuard(_) => {
            world.set_guard_killed(host, true);
            world.report(host, Fact::GuardMissing(true));
        }
        Verb::Fence(_, works) => {
            if world.set_fence_defeated(host, !works) {
                world.report(host, Fact::PacketFence(host::packet_fence_state(layout, world, host)));
            }
        }
        Verb::Announcements(_, pass) => host::faults_mut(world, host).drops_announcements = !pass,
        Verb::Gateway(_, answers) => host::faults_mut(world, host).is_ignored_by_gateway = !answers,
        Verb::GatewayEntries(_, are_fresh) => host::faults_mut(world, host).is_stale_at_gateway = !are_fresh,
        Verb::DefaultRoute(_, exists) => host::faults_mut(world, host).lacks_default_route = !exists,
        Verb::Uplink(_, works) => reach::set_uplink(layout, world, host, *works),
        Verb::Endpoint(_, is_free) => set_endpoint(world, host, *is_free),
        Verb::Rename(_, is_new) => host::rename_interface(layout, world, host, *is_new),
        Verb::Port(behind, works) => reach::set_port(layout, world, behind, *works),
        Verb::Beacons(_, dropped) => host::faults_mut(world, host).dropped_beacons = *dropped,
        Verb::Firewall(_, rule) => world.set_firewall(host, *rule),
        Verb::MessageCost(_, cost) => world.set_message_cost(host, *cost),
        Verb::Udp(_, passes) => world.drop_datagrams(Target::One(host), !passes),
    }
}

fn node_list(world: &World<impl Simulated>, host: HostId) -> Option<Vec<u8>> {
    world.host(host).disk.read(NODE_LIST).ok().map(<[u8]>::to_vec)
}

/// A stored node list in format 1, whose first line ends after the version.
fn first_format(world: &World<impl Simulated>, host: HostId) -> Option<Vec<u8>> {
    let text = String::from_utf8(node_list(world, host)?).ok()?;
    let (header, nodes) = text.split_once('\n')?;
    Some(format!("{}\n{nodes}", header.split(' ').take(5).collect::<Vec<_>>().join(" ")).into_bytes())
}

fn replace_node_list(world: &mut World<impl Simulated>, host: HostId, list: Option<Vec<u8>>) {
    if list == node_list(world, host) {
        return;
    }

    match list {
        Some(list) => world.disk(host).edit(NODE_LIST, &list),
        None => drop(world.disk(host).remove(NODE_LIST)),
    }
    host::files_mut(world, host).list_replacements += 1;
    crate::founders::forget(world, host);
    world.news.push(News::Changed);
}

/// Sends a request of the control protocol to a host's daemon, if it runs.
pub(crate) fn ask(world: &mut World<impl Simulated>, host: HostId, request: Request) {
    if able(world, host) {
        let activity = host::activity_mut(world, host);
        (activity.last_request, activity.response) = (activity.last_request + 1, None);
        let id = RequestId(activity.last_request);
        activity.unanswered.insert(id);
        activity.requests.push((request.clone(), None));
        world.order(host, Order::Request(id, request));
    }
}

fn edit(layout: &Layout, world: &mut World<impl Simulated>, host: HostId, edit: &Edit) {
    let (files, original) = (host::files_mut(world, host), &layout.files[host.index()]);
    let was_broken = std::mem::take(&mut files.broken);
    match edit {
        Edit::Broken => files.broken = true,
        Edit::Original => files.config = original.clone(),
        Edit::Set(option, value) => {
            let config = Arc::make_mut(&mut files.config);
            if (*option, value.as_str()) == ("vips", "original") {
                config.addresses.clone_from(&original.addresses);
            } else {
                // The value was read without knowing the hosts' own addresses, with which it may collide.
                files.broken = options::apply(config, layout.scope(host), option, value).is_none();
            }
            options::digest_sections(config);
            let addresses: Vec<_> = config.addresses.iter().map(|one| one.address).collect();
            addresses.into_iter().for_each(|address| world.watch(address));
        }
    }
    provider::follow_files(world);
    let is_broken = host::files(world, host).broken;
    if is_broken != was_broken {
        world.report(host, Fact::CannotRestart(is_broken.then(|| "the configuration is invalid".into())));
    }
}

fn service(world: &mut World<impl Simulated>, host: HostId, check: &str, runs: bool) {
    let Faults { stopped, hung, checks, .. } = host::faults_mut(world, host);
    let changed = if runs { stopped.remove(check) } else { stopped.insert(check.to_owned()) };
    if hung.remove(check) {
        checks.remove(check);
    }
    show_services_to_clients(world, host);
    host::systemd::follow_service(world, host, check, runs);
    let config = host::active_config(world, host);
    if changed && !runs && config.all_checks().any(|one| one.name == check && one.probe.watches_process()) {
        world.report(host, Fact::ProcessExited(check.to_owned()));
    }
}

fn hang_service(world: &mut World<impl Simulated>, host: HostId, check: &str) {
    let config = host::active_config(world, host);
    let times_out = config.all_checks().any(|one| one.name == check && options::awaits_an_answer(one));
    let faults = host::faults_mut(world, host);
    faults.hung.insert(check.to_owned());
    faults.checks.extend(times_out.then(|| (check.to_owned(), ScriptFault::Hangs)));
    show_services_to_clients(world, host);
}

/// The client stands for one behind a load balancer, so it gets no answer from a host whose endpoint does not listen.
fn set_endpoint(world: &mut World<impl Simulated>, host: HostId, is_free: bool) {
    if host::faults(world, host).blocks_endpoint != is_free {
        return;
    }

    host::faults_mut(world, host).blocks_endpoint = !is_free;
    show_services_to_clients(world, host);
    world.report(host, host::endpoint_failure(!is_free));
}

fn needs(address: &AddressConfig, service: &String) -> bool {
    options::names(address, service) || address.units.contains(service)
}

fn show_services_to_clients(world: &mut World<impl Simulated>, host: HostId) {
    let (faults, config) = (host::faults(world, host), host::active_config(world, host));
    let mut failed = faults.stopped.iter().chain(&faults.hung);
    let is_down = failed.any(|name| !config.addresses.iter().any(|one| needs(one, name)));
    world.set_service_down(host, is_down || faults.blocks_endpoint);
    show_addresses_without_service(world, host);
}

/// The client gets no answer at an address whose service has stopped or hangs, or whose units are not active.
pub(super) fn show_addresses_without_service(world: &mut World<impl Simulated>, host: HostId) {
    let (faults, config) = (host::faults(world, host), host::active_config(world, host));
    let lacks_service = |one: &&AddressConfig| {
        faults.stopped.iter().chain(&faults.hung).any(|name| needs(one, name))
            || !one.units.iter().all(|unit| host::systemd::is_active(world, host, unit))
    };
    let groups = config.addresses.iter().filter(lacks_service);
    let addresses =
        groups.flat_map(|one| options::members_of_group(config, one.address)).map(|one| one.address);
    let addresses = addresses.collect();
    world.set_addresses_without_service(host, addresses);
}

/// Restores every file and undoes every fault; then all daemons reload, and are undrained and resumed.
pub(super) fn heal(layout: &Layout, world: &mut World<impl Simulated>) {
    for host in world.members() {
        world.undo_clone(host);
        edit(layout, world, host, &Edit::Original);
        host::files_mut(world, host).drained = false;
        host::files_mut(world, host).drain_removed |= world.disk(host).remove(host::DRAINED);
        remove_cut_list(layout, world, host);
        act_on(layout, world, host, &Verb::Uplink(Target::One(host), true));
        set_endpoint(world, host, true);
        host::rename_interface(layout, world, host, false);
        *host::faults_mut(world, host) = Faults::default();
        world.set_service_down(host, false);
        world.set_addresses_without_service(host, Vec::new());
        if world.is_guard_killed(host) {
            world.report(host, Fact::GuardMissing(false));
        }
        world.set_guard_killed(host, false);
        world.set_firewall(host, None);
        world.set_message_cost(host, Duration::ZERO);
        act_on(layout, world, host, &Verb::Fence(Target::One(host), true));
        // It may be on its way out.
        world.restart_after_exit(host, true);
    }
    provider::apply_calls(world, Moment::NEVER);
    world.drop_datagrams(Target::All, false);
    world.inject(&Fault::Heal);
    let is_paused = |host: &HostId| world.host(*host).cluster().is_some_and(Cluster::is_paused);
    if let Some(host) = world.members().find(is_paused) {
        ask(world, host, Request::Resume);
    }
    for host in world.members() {
        let original = &layout.files[host.index()];
        let options = host::status(world, host).map(|it| (it.configured_fence, it.configured_port));
        // A daemon that still waits for its own address has no status.
        let starting = world.host(host).cluster().map(|it| (it.config().fence, it.config().port));
        if options.or(starting).is_some_and(|options| options != (original.fence, original.port)) {
            world.inject(&Fault::Restart(Target::One(host)));
        }
        undo_open_requests(world, host);
        // It may be in the middle of a graceful shutdown.
        world.restart_after_exit(host, true);
        // A check that has not recovered yet must not keep the original file out.
        if able(world, host) && !original.checks.is_empty() {
            ask(world, host, Request::ForceReload);
        } else {
            world.order(host, Order::Reload);
        }
        if let Some(node) = host::number_after_start(world, host) {
            // It may have read a mark before that was removed. The request waits until it has started.
            ask(world, host, Request::Undrain { node, state: Maintenance::Drained });
        }
        for state in [Maintenance::Drained, Maintenance::Stopped, Maintenance::Banned] {
            act_on(
                layout,
                world,
                host,
                &Verb::Undrain { whom: Whom::Hosts(Target::One(host)), state, on: None },
            );
        }
    }
}

/// Does what a daemon advises that refuses a list which was cut short.
fn remove_cut_list(layout: &Layout, world: &mut World<impl Simulated>, host: HostId) {
    let nodes = &layout.files[host.index()].nodes;
    let is_refused = |list: Vec<u8>| standin_leases::node_list_file::open(&list, nodes).is_err();
    if host::files(world, host).list_was_cut && node_list(world, host).is_some_and(is_refused) {
        replace_node_list(world, host, None);
    }
}

/// A drain or pause that still waits in a daemon would take effect after the heal. Its undoing takes the same way, behind it.
#[expect(clippy::wildcard_enum_match_arm, reason = "the heal undoes no other request")]
fn undo_open_requests(world: &mut World<impl Simulated>, host: HostId) {
    let requests = host::activity(world, host).into_iter().flat_map(|activity| &activity.requests);
    let undoing = |request: &Request| match *request {
        Request::Drain { node, state, .. } => Some(Request::Undrain { node, state }),
        Request::DrainPersistently { node, .. } => {
            Some(Request::Undrain { node, state: Maintenance::Drained })
        }
        Request::Pause { .. } => Some(Request::Resume),
        _ => None,
    };
    let open = requests.filter(|(_, done)| done.is_none());
    for request in open.filter_map(|(request, _)| undoing(request)).collect::<Vec<_>>() {
        ask(world, host, request);
    }
}
