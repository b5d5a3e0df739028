//! The controls that change something: each becomes a request, an order or a fact for the cluster machine.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::address_syntax::is_host;
use standin_base::bytes::Wire as _;
use standin_base::host;
use standin_base::machine::{Effect, Input, JobId, LinkId};
use standin_base::time::Instant;
use standin_cluster::{
    AddressConfig, Connection, Fact, Job, Maintenance, Order, Request, RequestId, Response,
};
use standin_leases::lists::exceeded_limit;

use super::router::{Reply, ReplyTo, Sender};
use super::{FIRST_ID, Out, ToolEvent, WithCtdbTools};
use standin_ctdb_wire::types::Opcode;
use standin_ctdb_wire::wire::{
    self, AddrInfo, Interface, ReplyData, RequestData, Seconds, Text, TickleList, WireAddr,
};

/// The most controls that wait for the machine. More are refused.
const PENDING_MAX: usize = 4096;

/// What commands have left behind.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Commands {
    last_id: u64,
    /// The requests that the machine has yet to answer, each with the address whose connections it asks for.
    pending: BTreeMap<RequestId, (ReplyTo, Option<WireAddr>)>,
    /// The connections that each client has registered as its own. They end with it.
    owned: BTreeMap<LinkId, BTreeSet<Connection>>,
    /// The addresses of the file, while `ctdb addip` or `delip` has changed them.
    file_addresses: Option<Vec<AddressConfig>>,
    /// The index and link state of each interface, as the kernel reports them.
    kernel_links: BTreeMap<String, (u32, bool)>,
    /// The interfaces that `ctdb setifacelink` has declared down.
    declared_down: BTreeSet<String>,
}

impl Commands {
    /// The machine uses the file's addresses again.
    pub(super) fn config_reloaded(&mut self) {
        self.file_addresses = None;
    }

    /// Notes a report of the kernel, and keeps an interface down in it that was declared so.
    pub(super) fn override_link(&mut self, fact: &mut host::Fact) {
        if let host::Fact::Interface { name, index, up } = fact {
            self.kernel_links.insert(name.clone(), (*index, *up));
            *up &= !self.declared_down.contains(name);
        } else if let host::Fact::InterfaceGone { name } = fact {
            self.kernel_links.remove(name);
        }
    }

    const fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        FIRST_ID + self.last_id
    }
}

impl WithCtdbTools {
    /// Carries out a control; none if the reply follows the machine's response.
    #[expect(clippy::wildcard_enum_match_arm, reason = "most controls concern databases and recoveries")]
    pub(super) fn command(
        &mut self,
        now: Instant,
        reply_to: ReplyTo,
        control: RequestData,
        out: Out<'_>,
    ) -> Option<Reply> {
        let node = self.status(now).this_node;
        // CTDB's commands do not ask whether another node can take over.
        let drain = |state, seconds| Request::Drain { node, state, seconds, force: true, by: None };
        let undrain = |state| Request::Undrain { node, state };
        let connection = |one: wire::Connection| Connection::new(one.server.0, one.client.0);
        let request = match control {
            RequestData::DisableNode => drain(Maintenance::Drained, None),
            RequestData::Raw { opcode: Opcode::DISABLE_NODE_FOR, data } => match Seconds::from_bytes(&data) {
                Ok(Seconds(seconds)) => drain(Maintenance::Drained, Some(seconds)),
                Err(error) => return Some(Reply::Failed(format!("the number of seconds: {error}"))),
            },
            RequestData::EnableNode => undrain(Maintenance::Drained),
            RequestData::StopNode => drain(Maintenance::Stopped, None),
            RequestData::ContinueNode => undrain(Maintenance::Stopped),
            RequestData::SetBanState(ban) if ban.pnn.0 != node => {
                return Some(Reply::failed("that is another node's ban"));
            }
            RequestData::SetBanState(ban) if ban.seconds == 0 => undrain(Maintenance::Banned),
            RequestData::SetBanState(_) if !self.settings.allows_bans() => return Some(Reply::OK),
            RequestData::SetBanState(ban) => {
                let from = match reply_to {
                    Some((Sender::Node(peer), _)) => Some(self.number_of(peer)),
                    Some((Sender::Client(_), _)) | None => None,
                };
                self.tool_events.push(ToolEvent::Banned { seconds: ban.seconds, from });
                drain(Maintenance::Banned, Some(ban.seconds))
            }
            RequestData::TakeoverIp(ip) => {
                Request::Move { address: ip.address.ip(), node: ip.pnn.0, by: None }
            }
            RequestData::TcpClient(one)
            | RequestData::TcpAdd(one)
            | RequestData::TcpAddDelayedUpdate(one) => Request::AddConnection(connection(one)),
            RequestData::TcpRemove(one) => Request::RemoveConnection(connection(one)),
            RequestData::GetTcpTickleList(address) if self.configured(address.ip()).is_err() => {
                return Some(Reply::Status(1));
            }
            RequestData::GetTcpTickleList(address) => {
                return self.submit(
                    now,
                    Request::Connections { address: address.ip() },
                    reply_to,
                    Some(address),
                );
            }
            RequestData::SetTcpTickleList(list) => {
                for one in list.connections {
                    self.submit(now, Request::AddConnection(connection(one)), None, None);
                }
                return Some(Reply::OK);
            }
            other => {
                return Some(
                    self.immediate_command(now, &other, out).map_or_else(Reply::Failed, |()| Reply::OK),
                );
            }
        };
        self.submit(now, request, reply_to, None)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "most controls concern databases and recoveries")]
    fn immediate_command(&mut self, now: Instant, control: &RequestData, out: Out<'_>) -> Result<(), String> {
        match control {
            // `ctdb moveip` sends the first to all other nodes, but the leader has an address released when it moves.
            // `ctdb reloadnodes` never finds a change.
            RequestData::ReleaseIp(_) | RequestData::ReloadNodesFile => {}
            RequestData::StatisticsReset => self.counters.reset(now, 0),
            RequestData::Shutdown => self.pass(now, Input::Order(Order::Stop)),
            RequestData::AddPublicIp(asked) => {
                let new = self.new_address(asked)?;
                self.edit_addresses(now, |addresses| addresses.push(new));
            }
            RequestData::DelPublicIp(asked) => {
                let address = self.configured(asked.address.ip())?.address;
                self.edit_addresses(now, |addresses| addresses.retain(|one| one.address != address));
            }
            RequestData::ReloadPublicIps => {
                if let Some(file) = self.commands.file_addresses.clone() {
                    self.edit_addresses(now, |addresses| *addresses = file);
                }
            }
            RequestData::SetIfaceLinkState(asked) => self.declare_link(now, asked)?,
            RequestData::SendGratuitousArp(asked) => {
                let interface =
                    asked.interfaces.as_ref().and_then(Text::as_str).ok_or("expected an interface")?.into();
                let what = Job::Announce { interface, address: asked.address.ip() };
                out.push(Effect::Start { job: JobId(self.commands.next_id()), what });
            }
            other => return Err(format!("{} is not supported in a standin.toml cluster", other.opcode())),
        }
        Ok(())
    }

    fn submit(
        &mut self,
        now: Instant,
        request: Request,
        reply_to: ReplyTo,
        listed: Option<WireAddr>,
    ) -> Option<Reply> {
        let id = RequestId(self.commands.next_id());
        if reply_to.is_some() {
            if self.commands.pending.len() >= PENDING_MAX {
                return Some(Reply::failed("too many controls are in progress"));
            }
            self.commands.pending.insert(id, (reply_to, listed));
        }
        self.pass(now, Input::Order(Order::Request(id, request)));
        None
    }

    /// Notes that a client has registered a connection by `TCP_CLIENT`.
    pub(super) fn own_connection(&mut self, client: LinkId, one: &wire::Connection) {
        let owned = self.commands.owned.entry(client).or_default();
        if owned.len() < PENDING_MAX {
            owned.insert(Connection::new(one.server.0, one.client.0));
        }
    }

    /// Removes the connections of clients that have gone.
    pub(super) fn forget_connections(&mut self, now: Instant) {
        let gone = self.commands.owned.extract_if(.., |client, _| self.clients.socket(*client).is_none());
        for connection in gone.flat_map(|(_, owned)| owned).collect::<Vec<_>>() {
            self.submit(now, Request::RemoveConnection(connection), None, None);
        }
    }

    /// The machine has answered a request of [`submit`](Self::submit).
    pub(super) fn responded(&mut self, now: Instant, id: RequestId, response: Response, out: Out<'_>) {
        let Some((reply_to, listed)) = self.commands.pending.remove(&id) else { return };
        let reply = match (response, listed) {
            (Response::Refused { reason }, _) => Reply::Failed(reason),
            (Response::Connections { connections }, Some(address)) => {
                // A port other than 0 selects the connections to it.
                let selected =
                    connections.iter().filter(|one| [0, one.server.port()].contains(&address.port()));
                let on_wire = |one: &Connection| wire::Connection {
                    client: WireAddr(one.client),
                    server: WireAddr(one.server),
                };
                Reply::Data(ReplyData::Tickles(TickleList {
                    address,
                    connections: selected.map(on_wire).collect(),
                }))
            }
            _ => Reply::OK,
        };
        self.reply(now, reply_to, reply, out);
    }

    fn own_addresses(&self) -> &[AddressConfig] {
        self.cluster.config().addresses_of(self.cluster.address())
    }

    fn configured(&self, address: IpAddr) -> Result<&AddressConfig, String> {
        let found = self.own_addresses().iter().find(|one| one.address == address);
        found.ok_or_else(|| format!("{address} is not a floating address of this node"))
    }

    fn known_interface(&self, name: &str) -> Result<String, String> {
        let exists = self.commands.kernel_links.contains_key(name);
        if exists { Ok(name.into()) } else { Err(format!("this host has no interface `{name}`")) }
    }

    fn new_address(&self, asked: &AddrInfo) -> Result<AddressConfig, String> {
        let address = asked.address.ip();
        if self.configured(address).is_ok() || self.cluster.config().nodes.contains(&address) {
            return Err(format!("{address} is a floating address already, or a node's own"));
        }
        if !is_host(address) || address.to_canonical().is_loopback() {
            return Err(format!("{address}: expected the address of one host, and no loopback address"));
        }
        if self.cluster.config().witnesses.contains(&self.cluster.address()) {
            return Err("this node is a witness, which serves no address".into());
        }
        let all = self.own_addresses().iter().map(|one| one.address).chain([address]).collect();
        if let Some(limit) = exceeded_limit(&all) {
            return Err(format!("too many addresses: expected {limit}"));
        }
        let longest = if address.is_ipv4() { 32 } else { 128 };
        let prefix = u8::try_from(asked.mask).ok().filter(|prefix| *prefix <= longest);
        let prefix =
            prefix.ok_or_else(|| format!("prefix length {}: expected at most {longest}", asked.mask))?;
        let names = asked.interfaces.as_ref().and_then(Text::as_str).unwrap_or_default().split(',');
        Ok(AddressConfig::new(
            address,
            prefix,
            names.map(|name| self.known_interface(name)).collect::<Result<_, _>>()?,
        ))
    }

    /// Changes this node's addresses until the next reload.
    fn edit_addresses(&mut self, now: Instant, edit: impl FnOnce(&mut Vec<AddressConfig>)) {
        let mut config = self.cluster.config().clone();
        self.commands.file_addresses.get_or_insert_with(|| config.addresses.clone());
        edit(&mut config.addresses);
        self.pass(now, Input::Order(Order::Configure(Box::new(config))));
    }

    fn declare_link(&mut self, now: Instant, asked: &Interface) -> Result<(), String> {
        let name = self.known_interface(asked.name.as_str().unwrap_or_default())?;
        if asked.link_state == 0 {
            self.commands.declared_down.insert(name.clone());
        } else {
            self.commands.declared_down.remove(&name);
        }
        if let Some(&(index, up)) = self.commands.kernel_links.get(&name) {
            let fact = host::Fact::Interface { name, index, up: up && asked.link_state != 0 };
            self.pass(now, Input::Fact(Fact::Host(fact)));
        }
        Ok(())
    }
}
