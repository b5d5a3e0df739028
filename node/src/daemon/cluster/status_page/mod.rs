//! `status-page`: the cluster in a browser, and as `/status.json`.
//!
//! The server asks the driver for a copy of the status when a client needs one, so a page without viewers costs nothing. It
//! words that copy for [`Audience::Page`], which sees no output, commands or paths, and once for all viewers of the same view.
//! The server also searches, so a viewer gets only what is on the screen. The browser only draws, and notices by itself when the
//! answers stop.
//!
//! The past is the cluster's [`Account`](standin_cluster::Account), as in `standin why`. The server derives it when a client asks.
//!
//! | module | job |
//! |---|---|
//! | `site` | the routes, and how old their data may be |
//! | `view`, `answers` | what a viewer looks at, and what different views may cost |
//! | `pattern`, `search` | what a search means, and what it finds |
//! | `past`, `sight` | the account, and whether this node can confirm that its last state still holds |
//! | `stable_json`, `page_json`, `history_json`, `moves_json`, `address_list` | the bodies of `/status.json` and `/page.json` |
//! | `rows`, `row_history`, `timeline`, `downtime` | the page's table of addresses |
//! | `document` | the page itself, from the HTML, CSS and JavaScript files here |

mod address_list;
mod answers;
mod document;
mod downtime;
mod history_json;
mod moves_json;
mod page_json;
mod past;
mod pattern;
mod row_history;
mod rows;
mod search;
mod sight;
mod site;
mod stable_json;
#[cfg(test)]
mod tests;
mod timeline;
mod view;

use std::net::SocketAddr;
use std::time::{SystemTime, UNIX_EPOCH};

use standin_cluster::{Audience, Cluster, Reader, Renumbering, Status, UnixMicros};
use standin_core::time::Instant;
use tokio::sync::{mpsc, oneshot};

use self::sight::{Seen, Sight};
use self::site::Pages;
use super::edits::Edits;
use super::history_store::HistoryView;
use crate::clock::Clock;
use crate::os::instance;
use crate::runtime::http::Server;

/// For whom the page is worded.
fn viewer() -> Reader<'static> {
    instance::reader(Audience::Page)
}

/// The driver's side.
#[derive(Debug)]
pub(super) struct StatusPage {
    server: Server<Pages>,
    requests: mpsc::Receiver<oneshot::Sender<Snapshot>>,
    /// It is kept even without a page, which a reload may add.
    pub(super) sight: Sight,
    clock: Clock,
    started: UnixMicros,
    copies: u64,
}

/// What the driver knows at one moment.
#[derive(Debug)]
struct Snapshot {
    status: Status,
    seen: Seen,
    /// Set by the server while its account lacks the latest events.
    is_past_outdated: bool,
    renumbering: Option<Renumbering>,
    /// When the machine last had an input, by [`steady_now`](crate::clock::steady_now). It may have stalled since.
    taken: u64,
    /// The time of day.
    now: UnixMicros,
    /// When this daemon started. The browser tells daemons apart by it.
    started: UnixMicros,
    /// Counts this daemon's copies.
    sequence: u64,
    /// The page's port, if it listens at all addresses, so that the other nodes' pages can be reached too.
    open_port: Option<u16>,
}

impl StatusPage {
    pub(super) fn new(history: HistoryView, clock: Clock) -> Self {
        let (sender, requests) = mpsc::channel(1);
        let server = Server::new(Pages::new(sender, history));
        Self { server, requests, sight: Sight::NONE, clock, started: time_of_day(), copies: 0 }
    }

    /// Follows a file that has become active.
    pub(super) fn configure(&self, listen: Option<SocketAddr>) {
        self.server.listen(listen);
    }

    pub(super) fn is_wanted(&self) -> bool {
        !self.requests.is_empty()
    }

    /// Gives the server a copy of the status if it has asked for one. `now` is the time of the machine's last input.
    pub(super) fn answer(
        &mut self,
        cluster: &Cluster,
        edits: &Edits,
        renumbering: Option<Renumbering>,
        now: Instant,
    ) {
        let Ok(reply) = self.requests.try_recv() else { return };
        // While the machine boots, its status is empty.
        if reply.is_closed() || cluster.node_list().is_none() {
            return;
        }
        let mut status = cluster.status(now);
        edits.add_to(&mut status);
        self.copies += 1;
        let _ = reply.send(Snapshot {
            status,
            seen: self.sight.seen(now),
            is_past_outdated: false,
            renumbering: renumbering.filter(|change| change.from == cluster.address()),
            taken: self.clock.boot_time(now),
            now: time_of_day(),
            started: self.started,
            sequence: self.copies,
            open_port: self.server.address().filter(|at| at.ip().is_unspecified()).map(|at| at.port()),
        });
    }
}

fn time_of_day() -> UnixMicros {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    UnixMicros(i64::try_from(since.as_micros()).unwrap_or(i64::MAX))
}
