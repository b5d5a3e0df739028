//! `status-page`: the cluster in a browser, and as `/status.json`.
//!
//! The server asks the driver for a copy of the status when a client needs one, so a page without viewers costs nothing. It
//! words that copy once for all viewers, for [`Audience::Page`], which sees no output, commands or paths. The browser only draws,
//! and notices by itself when the answers stop.
//!
//! | module | job |
//! |---|---|
//! | `site` | the routes, and how old their data may be |
//! | `history` | each address's moves, and the times in which this node could not see them |
//! | `stable_json`, `page_json` | the bodies of `/status.json` and `/page.json` |
//! | `rows`, `timeline` | the page's table of addresses |
//! | `document` | the page itself, from the HTML, CSS and JavaScript files here |

mod document;
mod history;
mod page_json;
mod rows;
mod site;
mod stable_json;
#[cfg(test)]
mod tests;
mod timeline;

use std::net::{IpAddr, SocketAddr};

use standin_cluster::{Audience, Cluster, Reader, Renumbering, Status};
use standin_core::time::Instant;
use tokio::sync::{mpsc, oneshot};

use self::history::{History, Past, unix_millis};
use self::site::Pages;
use super::edits::Edits;
use crate::clock::Clock;
use crate::os::instance;
use crate::runtime::http::Server;
use crate::runtime::moves_file::Record;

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
    pub(super) history: History,
    clock: Clock,
    copies: u64,
}

/// What the driver knows at one moment.
#[derive(Debug)]
struct Snapshot {
    status: Status,
    past: Past,
    renumbering: Option<Renumbering>,
    /// When the machine last had an input, by [`steady_now`](crate::clock::steady_now). It may have stalled since.
    taken: u64,
    /// The time of day, in milliseconds since 1970.
    now: i64,
    /// Counts this daemon's copies.
    sequence: u64,
    /// The page's port, if it listens at all addresses, so that the other nodes' pages can be reached too.
    open_port: Option<u16>,
}

impl StatusPage {
    /// `stored`: the moves that earlier daemons have recorded.
    pub(super) fn new(stored: &[Record], clock: Clock) -> Self {
        let (sender, requests) = mpsc::channel(1);
        let history = History::resume(stored, unix_millis());
        Self { server: Server::new(Pages::new(sender)), requests, history, clock, copies: 0 }
    }

    /// Follows a file that has become active.
    pub(super) fn configure(&mut self, listen: Option<SocketAddr>, addresses: impl Iterator<Item = IpAddr>) {
        self.history.keep_only(&addresses.collect());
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
        let time_of_day = unix_millis();
        let _ = reply.send(Snapshot {
            status,
            past: self.history.past(now, time_of_day),
            renumbering: renumbering.filter(|change| change.from == cluster.address()),
            taken: self.clock.boot_time(now),
            now: time_of_day,
            sequence: self.copies,
            open_port: self.server.address().filter(|at| at.ip().is_unspecified()).map(|at| at.port()),
        });
    }
}
