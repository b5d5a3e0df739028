//! Options of `[placement]`.

use standin_core::time::Duration;

use super::super::option_values::duration;
use super::Spec;

pub(super) const PLACEMENT: &[Spec] = &[
    Spec::new("return-home")
        .takes_unquoted("true or false")
        .default("false")
        .says(&[
            "Whether addresses fail back to their preferred nodes, and are rebalanced, when a node recovers.",
            "Each move causes brief downtime. With false, addresses stay where they are until their node fails.",
            "An address with `priority` or `weights` fails back regardless of this option: see `preempt`.",
        ])
        .read(|value, parsed| value.yes_no().map(|yes| parsed.file.return_home = yes)),
    Spec::new("return-home-after")
        .takes("a duration from \"0s\" to \"1h\"")
        .default("\"40s\"")
        .says(&[
            "How long a node must be healthy before addresses fail back to it. A switch port may drop traffic for 30 s",
            "after link-up (spanning tree), and links flap. Meanwhile the node serves only what no other node can.",
        ])
        .read(|value, parsed| {
            let range = Duration::ZERO..=Duration::from_secs(3_600);
            duration(value, range).map(|time| parsed.file.return_home_after = time)
        }),
];
