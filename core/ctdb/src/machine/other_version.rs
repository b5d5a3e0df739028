//! A node says another version of CTDB than ours: this one takes it over, or the younger of the two shuts down.

use standin_base::time::Instant;

use super::super::config::VERSION;
use super::super::notice::{Notice, Stop};
use super::super::types::Pnn;
use super::super::version_rules::{Running, we_must_go};
use super::super::wire;
use super::{Daemon, Out};

impl Daemon {
    #[inline]
    pub(super) fn versions_met(&mut self, now: Instant, out: Out<'_>, pnn: Pnn, theirs: wire::Keepalive) {
        self.keepalive.runs(pnn, theirs.version);
        if theirs.version != self.config.version {
            self.versions_clash(now, out, pnn, theirs);
        }
    }

    #[cold]
    fn versions_clash(&mut self, now: Instant, out: Out<'_>, pnn: Pnn, theirs: wire::Keepalive) {
        let wire::Keepalive { version, uptime } = theirs;
        let mixing = self.config.tunables.allow_mixed_versions();
        if we_must_go(self.running(now), Running { version, uptime }, mixing) {
            if self.config.adopts_version && version >= VERSION {
                // Only once: among neighbours of several versions nothing would be right.
                self.config.adopts_version = false;
                self.config.version = version;
                return out.notice(Notice::VersionAdopted { pnn, version });
            }
            out.notice(Notice::VersionClash { pnn, version, uptime });
            self.stop(now, out, Stop::Version);
        }
    }
}
