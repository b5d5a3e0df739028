//! What clients have registered here, and what becomes of it when they go: processes, server ids, tunnels.

use standin_base::machine::{Effect, How, LinkId};

use super::super::control_answers::Answer;
use super::super::pending_requests::Asker;
use super::super::types::{Pnn, RequestId, SrvId, TunnelId};
use super::super::wire::{Body, Header, MessageData, Pdu, PidSrvId, RequestData, Tunnel};
use super::{Daemon, Out};

impl Daemon {
    #[expect(clippy::wildcard_enum_match_arm, reason = "nothing else registers")]
    pub(super) fn registration_asked(&mut self, asker: Asker, srvid: SrvId, data: &RequestData) -> Answer {
        let Asker::Client(link, _) = asker else { return Answer::REFUSED };
        Answer::status(match data {
            RequestData::RegisterSrvId => self.subscribers.register(link, srvid),
            RequestData::DeregisterSrvId => self.subscribers.deregister(link, srvid),
            RequestData::RegisterNotify(notify) => self.subscribers.register_notify(link, notify.clone()),
            RequestData::DeregisterNotify(srvid) => self.subscribers.deregister_notify(link, *srvid),
            RequestData::TunnelRegister => self.tunnels.register(link, TunnelId(srvid.0)),
            RequestData::TunnelDeregister => self.tunnels.deregister(link, TunnelId(srvid.0)),
            _ => return Answer::REFUSED,
        })
    }

    /// PROCESS_EXISTS: whether a client of ours is this process. A node that takes no part has no
    /// clients that could hold anything: such a client, the newest, is sent away.
    pub(super) fn process_asked(&mut self, out: Out<'_>, pid: i32) -> Answer {
        let Some(link) = self.clients.of_process(pid).last() else { return Answer::REFUSED };
        if !self.state.own_flags().is_inactive() {
            return Answer::OK;
        }
        out.push(Effect::Close { link, how: How::Orderly });
        self.client_gone(out, link);
        Answer::REFUSED
    }

    pub(super) fn process_listens(&self, asked: PidSrvId) -> Answer {
        let mut links = self.clients.of_process(asked.pid.0);
        Answer::yes_or_no(links.any(|link| self.subscribers.has(link, asked.srvid)))
    }

    pub(super) fn client_gone(&mut self, out: Out<'_>, link: LinkId) -> bool {
        let Some(served) = self.clients.gone(link) else { return false };
        self.forget_connections(served);
        self.requests.forget_client(link);
        self.tunnels.gone(link);
        for notify in self.subscribers.gone(link) {
            let data = MessageData::Raw { srvid: notify.srvid, data: notify.data };
            self.tell(out, Pnn::BROADCAST_CONNECTED, &data);
        }
        true
    }

    /// A client's packet into a tunnel: to the client at its other end, here or at other nodes.
    pub(super) fn client_tunnel(&mut self, out: Out<'_>, to: Pnn, tunnel: Tunnel<'_>) {
        if !to.is_broadcast() {
            return self.tunnel_to(out, to, tunnel);
        }
        for pnn in self.state.all() {
            if self.state.is_meant(pnn, to) {
                self.tunnel_to(out, pnn, tunnel);
            }
        }
    }

    fn tunnel_to(&mut self, out: Out<'_>, to: Pnn, tunnel: Tunnel<'_>) {
        if self.state.is_me(to) {
            return self.tunnel_heard(out, to, tunnel);
        }
        let body = Body::Tunnel(tunnel);
        self.send_node(out, to, RequestId(0), |header, bytes| Pdu { header, body }.encode(bytes));
    }

    /// A tunnel's packet for a client of ours, which sees what node it is from. It is dropped if
    /// no client has the tunnel here.
    pub(super) fn tunnel_heard(&mut self, out: Out<'_>, from: Pnn, tunnel: Tunnel<'_>) {
        let Some(link) = self.tunnels.end(tunnel.id) else { return };
        self.send_client(out, link, RequestId(0), |header, bytes| {
            Pdu { header: Header { source: from, ..header }, body: Body::Tunnel(tunnel) }.encode(bytes);
        });
    }
}
