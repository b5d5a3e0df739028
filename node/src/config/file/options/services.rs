//! The options that make a service follow its address.

use standin_cluster::Config;
use standin_core::time::Duration;

use super::super::ListedUnit;
use super::super::option_values::duration;
use super::{Parsed, Spec};
use crate::config::toml_value::{InvalidValue, Value};

const UNIT_TYPES: [&str; 9] =
    ["service", "socket", "target", "mount", "automount", "swap", "timer", "path", "slice"];
const NAME_MAX: usize = 255;
const UNITS_MAX: usize = Config::UNITS_MAX;

pub(super) const UNITS: Spec = Spec::new("units")
    .takes_list("a list of systemd units, each with its type: [\"cache.service\", \"app.service\"]")
    .unset("none", "[\"haproxy.service\"]")
    .says(&[
        "Units that run only where the address or its group is. They are started in this order, and stopped in reverse.",
        "A unit that fails moves the address. This does not fence data: see docs/guides/services.md.",
    ])
    .read(unit);

pub(super) const START_TIMEOUT: Spec = Spec::new("start-timeout")
    .takes("a duration from \"1s\" to \"24h\"")
    .unset("the timeouts of the units themselves", "\"2m\"")
    .says(&["If its `units` are not all active this long after the address has arrived, it moves on, as after a failure."])
    .read(|value, parsed| {
        let time = duration(value, Duration::from_secs(1)..=Duration::from_secs(86_400))?;
        parsed.address().start_timeout = Some(time);
        Ok(())
    });

pub(super) const STOP_TIMEOUT: Spec = Spec::new("stop-timeout")
    .takes("a duration from \"1s\" to \"10m\"")
    .default("\"10s\"")
    .says(&["How long the release of the address waits for its `units` to stop."])
    .read(|value, parsed| {
        let time = duration(value, Duration::from_secs(1)..=Duration::from_secs(600))?;
        parsed.address().stop_timeout = Some(time);
        Ok(())
    });

pub(super) const ONLY_ON_HOLDER: Spec = Spec::new("only-on-holder")
    .takes_unquoted("true or false")
    .default("false")
    .says(&[
        "Whether the check runs only while this node holds an address that has it in `checks`, or any address if none has.",
        "When it goes down, the node leaves those addresses to others for a while. `if-down` and `alarm` do not apply.",
    ])
    .read(|value, parsed| {
        let (yes, name) = (value.yes_no()?, parsed.check().name.clone());
        parsed.check().only_on_holder = yes;
        let weighing = parsed.file.addresses.iter().find(|address| yes && address.weights.contains_key(&name));
        weighing.map_or(Ok(()), |weighing| {
            let address = weighing.public.address;
            Err(InvalidValue::says(format!("this check is in the `weights` of {address}, so it must run on all nodes{}", parsed.see_address(address))))
        })
    });

pub(super) const START_WITHIN: Spec = Spec::new("start-within")
    .takes("a duration from \"100ms\" to \"1h\"")
    .default("\"10s\"")
    .says(&["With `only-on-holder`: how long the check may take to pass once, after the address's units and hooks have run."])
    .read(|value, parsed| {
        let time = duration(value, Duration::from_millis(100)..=Duration::from_secs(3_600))?;
        parsed.check().start_within = Some(time);
        Ok(())
    });

fn unit(value: &Value<'_>, parsed: &mut Parsed) -> Result<(), InvalidValue> {
    let name = value.text()?;
    let is_valid = |letter: char| letter.is_ascii_alphanumeric() || ":-_.\\@".contains(letter);
    if !name.chars().all(is_valid)
        || name.starts_with(['-', '.', '@'])
        || !(1..=NAME_MAX).contains(&name.len())
    {
        return Err(value.wrong("is not a unit name: that has 1 to 255 letters, digits and `:-_.\\@`, and does not begin with `-`, `.` or `@`"));
    }
    let Some((stem, _)) = name.rsplit_once('.').filter(|(_, kind)| UNIT_TYPES.contains(kind)) else {
        return Err(value
            .wrong("does not end in a type of unit that can be started")
            .or_meant((!name.contains('.')).then(|| format!("\"{name}.service\""))));
    };
    parsed.unit_names.insert(name.to_owned());
    let count = parsed.unit_names.len();
    let unit = ListedUnit { name: name.to_owned(), line: parsed.line };
    let units = &mut parsed.address().units;
    let problem = match () {
        () if stem.ends_with('@') => "is a template, and needs an instance name after the `@`".into(),
        () if name == "standin.service" => "is this daemon itself".into(),
        () if count > UNITS_MAX => format!("is one too many: a cluster has at most {UNITS_MAX} units"),
        () if units.contains(&unit) => "is listed twice".into(),
        () => {
            units.push(unit);
            return Ok(());
        }
    };
    Err(value.wrong(problem))
}
