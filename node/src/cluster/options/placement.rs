//! Options of `[placement]`.

use standin_core::time::Duration;

use super::super::option_values::duration;
use super::Spec;

pub(super) const PLACEMENT: &[Spec] = &[
    Spec::new("return-home")
        .takes("true or false")
        .default("false")
        .says(&[
            "Whether addresses go back to nodes that they prefer, and are spread evenly again, once a node is back.",
            "Each move is a short outage: with false, they stay where they are until their node fails.",
        ])
        .read(|value, parsed| value.yes_no().map(|yes| parsed.file.return_home = yes)),
    Spec::new("return-home-after")
        .takes("a duration from \"0s\" to \"1h\"")
        .default("\"40s\"")
        .says(&[
            "For how long a node has to be well before: a switch port may forward nothing for half a minute after its",
            "link is up (spanning tree), and a cable may flap. Meanwhile it serves what no other node can.",
        ])
        .read(|value, parsed| {
            let range = Duration::ZERO..=Duration::from_secs(3_600);
            duration(value, range).map(|time| parsed.file.return_home_after = time)
        }),
];
