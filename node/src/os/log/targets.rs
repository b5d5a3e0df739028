//! The targets by which `STANDIN_LOG` and the journal's field `TARGET` name an event's origin. Operators filter by them,
//! so they stay the same when a module moves.

use std::borrow::Cow;

use tracing::level_filters::LevelFilter;
use tracing::subscriber::Interest;
use tracing::{Metadata, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer};

const CRATE: &str = "standin_node::";

/// The beginnings of module paths, and of their targets. The first match counts.
const PREFIXES: &[(&str, &str)] = &[
    ("checks::", "cluster::"),
    ("daemon::redis", "gossip"),
    ("daemon::", ""),
    ("net::addresses::", "net::"),
    ("net::connections::", "net::"),
    ("net::fence::", "net::"),
    ("net::neighbours::", "net::"),
    ("net::routes::gateways", "net::gateways"),
    ("recorder", "cluster::recorder"),
    ("state_files::", "cluster::"),
];

/// The target of the events of a module.
pub(super) fn of(module: &str) -> Cow<'_, str> {
    let Some(path) = module.strip_prefix(CRATE) else { return module.into() };
    for (prefix, target) in PREFIXES {
        if let Some(rest) = path.strip_prefix(prefix) {
            return format!("{CRATE}{target}{rest}").into();
        }
    }
    module.into()
}

/// Selects events by their level and target.
#[derive(Debug)]
pub(super) struct Filter(pub(super) Targets);

impl Filter {
    fn selects(&self, event: &Metadata<'_>) -> bool {
        self.0.would_enable(&of(event.target()), event.level())
    }
}

impl<S: Subscriber> Layer<S> for Filter {
    fn register_callsite(&self, event: &'static Metadata<'static>) -> Interest {
        if self.selects(event) { Interest::always() } else { Interest::never() }
    }

    fn enabled(&self, event: &Metadata<'_>, _: Context<'_, S>) -> bool {
        self.selects(event)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Layer::<S>::max_level_hint(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modules_keep_their_released_targets() {
        for (module, target) in [
            ("checks::probes::process", "cluster::probes::process"),
            ("daemon::cluster::start", "cluster::start"),
            ("daemon::redis", "gossip"),
            ("log", "log"),
            ("net::fence", "net::fence"),
            ("net::fence::packet_fence", "net::packet_fence"),
            ("recorder::relay", "cluster::recorder::relay"),
        ] {
            assert_eq!(of(&format!("{CRATE}{module}")), format!("{CRATE}{target}"));
        }
    }
}
