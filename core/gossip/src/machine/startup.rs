//! From birth to membership: read the state file or make a name, listen, begin to tick.

use alloc::vec::Vec;
use core::net::SocketAddr;

use standin_base::host::{FileError, Job};
use standin_base::machine::{Effect, Endpoint, JobId, PortId, Why};
use standin_base::time::Instant;

use super::super::bus_links::{BUS, CLIENTS, TLS_CLIENTS};
use super::super::config::{Config, Role};
use super::super::nodes_conf::NodesConf;
use super::super::notice::{Notice, PreviousRole, StartRefusal};
use super::super::table::{Address, Ix, Node, When};
use super::super::types::NodeFlags;
use super::{EXIT_CONFIG, Gossip, Out, TICK, Todo, Wake, announced, aux_fields};

/// How far the start has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Boot {
    /// Nothing has happened yet.
    Unborn,
    /// The state file is being read.
    Reading,
    /// So many ports are still to be opened.
    Listening(u8),
    /// A member.
    Done,
}

/// The first job; the others are savings, of the state and of settings.
const READ: JobId = JobId(0);

impl Role {
    /// The role in a state file, if this role cannot go on from it. A replica without data may
    /// have won an election: it is a master with slots then, that votes and reports.
    fn misfits(self, state: &NodesConf) -> Option<PreviousRole> {
        let me = state.myself()?;
        match self {
            Self::Witness | Self::Observer if me.flags.contains(NodeFlags::REPLICA) => {
                Some(PreviousRole::Replica)
            }
            Self::Observer if !me.slots.is_empty() => {
                Some(PreviousRole::Master { slots: me.slots.len() as u16 })
            }
            Self::Witness | Self::Observer | Self::Replica { .. } | Self::Register => None,
        }
    }
}

impl Gossip {
    pub(super) fn read_state(&mut self, out: Out<'_>) {
        self.boot = Boot::Reading;
        let name = self.config.state_file.as_ref().into();
        out.push(Effect::Start { job: READ, what: Job::ReadFile { name } });
    }

    /// The state file has been read, or could not be.
    pub(super) fn state_read(
        &mut self,
        now: Instant,
        out: Out<'_>,
        job: JobId,
        read: Result<&[u8], &FileError>,
    ) {
        if job != READ || self.boot != Boot::Reading {
            return;
        }
        match read {
            Ok(text) => match NodesConf::parse(text) {
                Ok(state) => {
                    if let Some(was) = self.config.role.misfits(&state) {
                        let role = self.config.role;
                        return self.refuse(out, StartRefusal::OtherRole { role, was });
                    }
                    self.load_state(now, out, &state);
                    self.claim_was_loaded();
                }
                Err(problems) => {
                    let first = problems.iter().next();
                    let line = first.map_or(0, |problem| problem.line as u32);
                    let what = first.map(alloc::string::ToString::to_string).unwrap_or_default();
                    return self.refuse(out, StartRefusal::BadState { line, what: what.into() });
                }
            },
            // A first start.
            Err(FileError::Missing) => {
                self.apply_node_settings();
                self.todo |= Todo::SYNC;
            }
            Err(error) => return self.refuse(out, StartRefusal::NoState(*error)),
        }
        let ports = self.ports();
        self.boot = Boot::Listening(ports.clone().count() as u8);
        for (port, number) in ports {
            let on = Endpoint::Tcp(SocketAddr::new(self.config.listen, number));
            out.push(Effect::Listen { port, on });
        }
    }

    /// The ports there are, with their numbers.
    fn ports(&self) -> impl Iterator<Item = (PortId, u16)> + Clone + use<> {
        let tls = self.config.tls.map_or(0, |tls| tls.port);
        let all = [(BUS, self.config.bus_port), (CLIENTS, self.config.port), (TLS_CLIENTS, tls)];
        all.into_iter().filter(|&(_, number)| number != 0)
    }

    fn refuse(&mut self, out: Out<'_>, why: StartRefusal) {
        out.notice(Notice::StartRefused(why));
        self.exit(out, EXIT_CONFIG);
    }

    /// A port is open, or is not for this reason.
    pub(super) fn port(&mut self, now: Instant, out: Out<'_>, port: PortId, why: Option<Why>) {
        let Boot::Listening(left) = self.boot else { return };
        if let Some(why) = why {
            let port = self.ports().find(|&(at, _)| at == port).map_or(0, |(_, number)| number);
            return self.refuse(out, StartRefusal::CannotListen { port, why });
        }
        if left > 1 {
            self.boot = Boot::Listening(left - 1);
            return;
        }
        self.boot = Boot::Done;
        self.timers.set(Wake::Cron, now + TICK);
        let address = SocketAddr::new(self.config.listen, self.config.bus_port);
        out.notice(Notice::Listening { id: self.table.me().id, address });
        self.todo |= Todo::STATE;
    }

    /// The table as it was saved. A node that was suspected then is suspected still; a failed node
    /// failed just now.
    fn load_state(&mut self, now: Instant, out: Out<'_>, state: &NodesConf) {
        self.current_epoch = state.current_epoch;
        self.last_vote = state.last_vote_epoch;
        self.state_writer.kept_vars.clone_from(&state.unknown_vars);
        let (mine, others): (Vec<_>, Vec<_>) =
            state.nodes.iter().partition(|line| line.flags.contains(NodeFlags::MYSELF));
        for line in mine.into_iter().chain(others) {
            let address = Address { ip: line.ip, port: line.port, bus_port: line.bus_port, plain_port: 0 };
            let mut node = Node::new(line.id, line.flags, address, now);
            node.hostname.clone_from(&line.hostname);
            aux_fields::read(&mut node, self.config.is_tls_cluster(), &line.aux);
            node.epoch = line.own_epoch();
            node.ping_sent = (line.ping_sent != 0).then_some(now).into();
            let heard = (line.pong_received != 0).then_some(now);
            node.failed = line.flags.contains(NodeFlags::FAIL).then_some(now);
            if line.flags.contains(NodeFlags::MYSELF) {
                self.adopt_myself(node);
                self.table.presume(Ix::ME, heard);
            } else if let Some(at) = self.add_node(out, node) {
                self.table.presume(at, heard);
                if line.flags.contains(NodeFlags::PFAIL) {
                    self.suspects.push(at);
                }
            }
        }
        for line in &state.nodes {
            let Some(at) = self.table.find(&line.id) else { continue };
            let is_master = line.flags.contains(NodeFlags::MASTER);
            let master = line.master.filter(|_| !is_master).and_then(|id| self.table.find(&id));
            self.table.get_mut(at).master = master;
            if let Some(of) = master {
                self.table.get_mut(of).flags.insert(NodeFlags::MIGRATE_TO);
            }
            for slot in line.slots.iter() {
                self.table.bind(slot, at);
            }
            for (said, kept) in
                [(&line.migrating, &mut self.migrating), (&line.importing, &mut self.importing)]
            {
                kept.extend(said.iter().filter_map(|(slot, id)| Some((*slot, self.table.find(id)?))));
            }
        }
        let latest = self.table.iter().map(|(_, node)| node.epoch).max().unwrap_or_default();
        // A file edited by hand may lack one of them.
        self.current_epoch = self.current_epoch.max(latest).max(self.last_vote);
        self.apply_node_settings();
    }

    fn adopt_myself(&mut self, mut saved: Node) {
        let configured = self.table.me();
        saved.address = Address { ip: configured.address.ip.or(saved.address.ip), ..configured.address };
        saved.flags.remove(NodeFlags::PFAIL | NodeFlags::FAIL | NodeFlags::NOADDR);
        saved.failed = None;
        saved.ping_sent = When::NEVER;
        saved.for_clients = None;
        if saved.shard_id.is_none() {
            // A file from before there were any: the one made at birth holds from here on.
            saved.shard_id.clone_from(&configured.shard_id);
            self.todo |= Todo::SYNC;
        }
        self.table.alone(saved);
    }

    /// `CONFIG SET`: another configuration from here on. Where we listen stays as it is; where
    /// others are told that we are follows.
    pub(in super::super) fn reconfigure(&mut self, config: Config) {
        let before = core::mem::replace(&mut self.config, config);
        self.apply_node_settings();
        let address = announced(&self.config);
        let mut me = self.table.me_mut();
        // An address that was learnt holds; one that is no longer announced has to be learnt.
        let ip = if before.announce_ip == address.ip { me.address.ip } else { address.ip };
        me.address = Address { ip, ..address };
        drop(me);
        self.todo |= Todo::STATE | Todo::SAVE | Todo::CLIENTS;
    }

    /// What the configuration says of this node itself.
    pub(super) fn apply_node_settings(&mut self) {
        let no_failover = self.config.no_failover;
        let hostname = self.own_hostname();
        let mut me = self.table.me_mut();
        me.flags.set(NodeFlags::NOFAILOVER, no_failover);
        me.hostname = hostname;
        me.zone.clone_from(&self.config.zone);
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use core::net::Ipv4Addr;

    use standin_base::host::Done;
    use standin_base::machine::{Input, Machine as _, Outbox};

    use super::super::super::types::{Epoch, NodeId};
    use super::*;

    const ID: &str = "00000000000000000000000000000000000000aa";
    const OF: &str = "00000000000000000000000000000000000000bb";

    /// A start from that file: what it is refused with.
    fn refused(role: Role, myself: &str) -> Option<alloc::string::String> {
        let ip = Ipv4Addr::LOCALHOST.into();
        let mut node = Gossip::new(Config { role, ..Config::new(ip, 7000) }, 1);
        let mut out = Outbox::new();
        node.handle(Instant(1), Input::Wake, &mut out);
        let other = format!("{OF} 127.0.0.1:7001@17001 master - 0 0 2 connected 1-9\n");
        let file = format!(
            "{ID} 127.0.0.1:7000@17000 myself,{myself}\n{other}vars currentEpoch 2 lastVoteEpoch 0\n"
        );
        drop(out.take());
        node.handle(Instant(1), Input::Job(READ, Done::Read(Ok(file.into_bytes()))), &mut out);
        let effects = out.take();
        let why = effects.iter().find_map(|effect| {
            let Effect::Notice(notice @ Notice::StartRefused(_)) = effect else { return None };
            Some(format!("{notice}"))
        });
        let exits = effects.iter().any(|effect| matches!(effect, Effect::Exit { status: EXIT_CONFIG }));
        let listens = effects.iter().any(|effect| matches!(effect, Effect::Listen { .. }));
        assert_eq!((exits, listens), (why.is_some(), why.is_none()), "{myself}");
        why
    }

    /// A node that started from this file, and what it would write now.
    fn started(file: &[u8]) -> (Gossip, NodesConf) {
        let mut node = Gossip::new(Config::new(Ipv4Addr::LOCALHOST.into(), 7000), 1);
        let mut out = Outbox::new();
        node.handle(Instant(1), Input::Wake, &mut out);
        node.handle(Instant(1), Input::Job(READ, Done::Read(Ok(file.into()))), &mut out);
        let saved = NodesConf::parse(node.to_save().print().as_bytes()).unwrap();
        (node, saved)
    }

    #[test]
    fn state_file_without_shard_ids_opens_whole_and_gets_one() {
        let file = format!(
            "{ID} 10.0.0.9:7000@17000,witness.example myself,master - 0 1795334984000 4 connected 4242\n\
             {OF} 10.0.0.1:7001@17001 master - 0 1795334985696 7 connected 0-4241 4243-16383\n\
             vars currentEpoch 9 lastVoteEpoch 8\n"
        );
        let (node, saved) = started(file.as_bytes());
        let me = node.table.me();
        assert_eq!((me.id.as_str(), me.slots().ranges()), (ID, &[(4242, 4242)][..]));
        assert_eq!((me.epoch, node.current_epoch, node.last_vote), (Epoch(4), Epoch(9), Epoch(8)));
        let shard_id = me.shard_id.clone().expect("one made at birth");
        assert_eq!(saved.nodes[0].aux, [format!("shard-id={shard_id}").into()]);
        assert!(saved.nodes[1].aux.is_empty(), "no id is made up for others");
        // Another start, with another seed's id at hand, keeps it; what others wrote beside it too.
        let file = file.replace(",witness.example ", &format!(",,tls-port=0,nodename=w,shard-id={OF} "));
        let (node, saved) = started(file.as_bytes());
        assert_eq!(node.table.me().shard_id.as_ref().map(|id| id.as_str()), Some(OF));
        assert_eq!(saved.nodes[0].aux, ["nodename=w".into(), format!("shard-id={OF}").into()]);
    }

    #[test]
    fn second_port_of_others_outlives_a_restart() {
        let file = |beside: &str| {
            format!(
                "{ID} 10.0.0.9:7000@17000 myself,master - 0 0 4 connected\n\
                 {OF} 10.0.0.1:7001@17001,{beside} master - 0 0 7 connected 0-16383\n\
                 vars currentEpoch 9 lastVoteEpoch 8\n"
            )
        };
        let of = NodeId::new(OF.as_bytes()).unwrap();
        // As Redis writes it where the bus speaks no TLS, and where it did when the file was written.
        for (beside, port, other, written) in [
            (",tls-port=7443", 7001, 7443, &["tls-port=7443".into()][..]),
            (",tls-port=0", 7001, 0, &[]),
            (",tcp-port=7080", 7080, 7001, &["tls-port=7001".into()]),
            (",tcp-port=0", 7001, 0, &[]),
            (",tls-port=99999", 7001, 0, &["tls-port=99999".into()]),
            // As Valkey 9.1 writes it.
            (
                ",client-tcp-port=7004,client-ipv4=10.0.1.4,tls-port=0",
                7001,
                0,
                &["client-tcp-port=7004".into(), "client-ipv4=10.0.1.4".into()],
            ),
        ] {
            let (node, saved) = started(file(beside).as_bytes());
            let address = node.table.get(node.table.find(&of).unwrap()).address;
            assert_eq!((address.port, address.plain_port), (port, other), "{beside}");
            assert_eq!(saved.nodes[1].aux, written, "{beside}");
        }
    }

    #[test]
    fn a_role_that_the_state_file_does_not_fit_is_refused() {
        let replica = format!("slave {OF} 0 0 2 connected");
        let slot = "master - 0 0 1 connected 4242";
        let bare = "master - 0 0 1 connected";
        for stands in [false, true] {
            for state in [&replica, slot, bare] {
                assert_eq!(refused(Role::Replica { stands }, state), None);
            }
        }
        for (role, state, says) in [
            (Role::Witness, bare, None),
            (Role::Witness, slot, None),
            (Role::Observer, bare, None),
            (Role::Witness, &replica, Some("is a replica, which a witness is not")),
            (Role::Observer, &replica, Some("is a replica, which an observer is not")),
            (Role::Observer, slot, Some("is a master with slots (1), which an observer is not")),
        ] {
            let told = refused(role, state);
            assert_eq!(told.is_some(), says.is_some(), "{role:?} {state}: {told:?}");
            if let (Some(told), Some(says)) = (told, says) {
                assert!(told.contains(says) && told.contains("CLUSTER FORGET"), "{told}");
            }
        }
    }
}
