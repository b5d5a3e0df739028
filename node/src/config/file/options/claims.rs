//! The option `claim` of `[[address]]`, and the options of `[claims]`.

use standin_cluster::ProgramProbe;
use standin_core::time::Duration;

use super::super::option_values::{command, duration};
use super::{Parsed, Spec, probe};
use crate::config::toml_value::{InvalidValue, Value};

pub(super) const CLAIMS: &[Spec] = &[
    Spec::new("timeout")
        .takes("a duration from \"1s\" to \"5m\"")
        .default("\"30s\"")
        .says(&[
            "A call that takes longer is killed, and its result is unknown. A provider that needs longer to apply a `take`",
            "is reported as slow. After twice this time another node tries, and each further attempt waits longer.",
        ])
        .read(|value, parsed| {
            let range = Duration::from_secs(1)..=Duration::from_secs(300);
            duration(value, range).map(|time| parsed.file.claim_options.timeout = time)
        }),
    Spec::new("verify-every")
        .takes("a duration from \"2s\" to \"1h\"")
        .default("\"30s\"")
        .says(&[
            "How often a served address is verified, once the first minute after a move is over. Each standby runs one",
            "`verify` as often, to find out whether the provider answers it.",
        ])
        .read(|value, parsed| {
            let range = Duration::from_secs(2)..=Duration::from_secs(3_600);
            duration(value, range).map(|time| parsed.file.claim_options.verify_every = time)
        }),
    Spec::new("verify-after-move")
        .takes("a duration from \"1500ms\" to \"1m\"")
        .default("\"1500ms\"")
        .says(&[
            "In the first minute after a move, the pause between verifications grows from 1.5 s to this. Raise it for a",
            "provider with a quota: it then also spaces the calls that wait for a move. A former holder's late call can",
            "interrupt the address for this long.",
        ])
        .read(|value, parsed| {
            let range = Duration::from_millis(1_500)..=Duration::from_secs(60);
            duration(value, range).map(|time| parsed.file.claim_options.verify_after_move = time)
        }),
    Spec::new("at-once")
        .takes_unquoted("a number from 1 to 64")
        .default("8")
        .says(&["The most calls that a node runs at a time. Others wait, and `take` goes first."])
        .read(|value, parsed| value.number(1..=64).map(|count| parsed.file.claim_options.at_once = count as u32)),
];

pub(super) fn claim(value: &Value<'_>, parsed: &mut Parsed) -> Result<(), InvalidValue> {
    let mut claim = ProgramProbe::default();
    match value.value.as_array() {
        Some(list) if list.is_empty() => return Err(InvalidValue::says("the list `claim` is empty")),
        Some(_) => claim = probe::program(value)?,
        None => (claim.words, claim.shell) = (vec![command(value)?], true),
    }
    let address = parsed.address().public.address;
    // A link-local address may have several sections.
    match parsed.address().claim.replace(claim.clone()) {
        Some(other) if other != claim => Err(InvalidValue::says(format!(
            "{address} has another claim in an earlier section{}",
            parsed.see_address(address)
        ))),
        _ => Ok(()),
    }
}
