//! `standin drain` waits a moment for a standby whose link has just returned. The status is healthy then.

use alloc::string::String;
use alloc::vec::Vec;

use super::{Commands, POSTPONED_FOR, check_request};
use crate::api::control::{Request, RequestId};
use crate::context::Context;
use crate::report::Overview;
use crate::report::view::View;
use crate::transport::Transport;
use crate::transport::replies::{Requester, WAITING_MAX};

impl Commands {
    /// Refuses a request, unless it is a drain and a standby may be about to offer the addresses.
    pub(crate) fn refuse_or_postpone(
        &mut self,
        cx: &mut Context<'_>,
        (id, request): (RequestId, Request),
        refusal: String,
        overview: &Overview<'_>,
        transport: &mut Transport,
    ) {
        if may_get_a_standby(&request, overview) && self.drains.len() < WAITING_MAX {
            self.drains.push((id, request, cx.now + POSTPONED_FOR));
        } else {
            transport.reply(cx, Requester::Client(id), Err(refusal));
        }
    }

    /// An `undrain` of a node ends its postponed drains.
    pub(crate) fn cancel_drains(&mut self, cx: &mut Context<'_>, node: u32, transport: &mut Transport) {
        for (id, ..) in self.drains.extract_if(.., |(_, request, _)| drained_node(request) == Some(node)) {
            transport.reply(
                cx,
                Requester::Client(id),
                Err("a later `undrain` has replaced this drain".into()),
            );
        }
    }

    /// Returns the postponed drains that can begin, and refuses those whose time is over.
    pub(crate) fn poll_postponed_drains(
        &mut self,
        cx: &mut Context<'_>,
        overview: &Overview<'_>,
        transport: &mut Transport,
    ) -> Vec<(RequestId, Request)> {
        let mut ready = Vec::new();
        for (id, request, deadline) in core::mem::take(&mut self.drains) {
            match check_request(cx.now, &request, overview, transport) {
                Ok(()) => ready.push((id, request)),
                Err(_) if cx.now < deadline => self.drains.push((id, request, deadline)),
                Err(refusal) => transport.reply(cx, Requester::Client(id), Err(refusal)),
            }
        }
        ready
    }
}

fn drained_node(request: &Request) -> Option<u32> {
    let (Request::Drain { node, .. } | Request::DrainPersistently { node, .. }) = *request else {
        return None;
    };
    Some(node)
}

fn may_get_a_standby(request: &Request, overview: &Overview<'_>) -> bool {
    let Some(node) = drained_node(request) else { return false };
    overview.views().iter().any(|view| view.name.number != node && may_be_on_probation(view))
}

/// Heartbeats do not say why a node is impaired, but its details would name a problem of an interface or a service.
fn may_be_on_probation(view: &View<'_>) -> bool {
    let has_known_problem = view.details().is_some_and(|details| {
        details.interfaces.iter().any(|one| one.problem.is_some())
            || details.services.iter().any(|one| one.problem.is_some())
            || details.endpoint_failure.is_some()
    });
    !view.lists.impaired().is_empty() && !has_known_problem
}
