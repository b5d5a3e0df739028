//! An option of a TOML file: how it is read, and what the file's template says of it.

use std::fmt::Write as _;

use standin_core::text::Problem;

use crate::config::toml_value::{InvalidValue, Value};

/// One option of a file that is read into a `T`: [`new`](Self::new), and then a call for each field.
pub(crate) struct OptionSpec<T> {
    /// As files have it.
    pub(crate) name: &'static str,
    /// As Redis has it; empty if Redis has no such option.
    pub(crate) redis: &'static str,
    /// Whether a list is read value by value; one value is a list of one.
    pub(crate) is_list: bool,
    /// What it takes, with its unit; read after the word "expected".
    pub(crate) takes: &'static str,
    /// The same for an error, if it suggests a command: that depends on the instance.
    expects: Option<fn() -> String>,
    /// Whether its value is a number or a truth value, which quotes would not repair.
    pub(crate) is_unquoted: bool,
    pub(crate) default: DefaultValue,
    /// A few lines for the template.
    says: &'static [&'static str],
    read: Read<T>,
}

type Read<T> = fn(&Value<'_>, &mut T) -> Result<(), InvalidValue>;

/// What an option is without a line of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DefaultValue {
    /// This value.
    Is(&'static str),
    /// Nothing, which means something, or an error if that is empty; and an example.
    Unset { means: &'static str, example: &'static str },
}

impl<T> OptionSpec<T> {
    pub(crate) const fn new(name: &'static str) -> Self {
        let default = DefaultValue::Is("");
        Self {
            name,
            redis: "",
            is_list: false,
            takes: "",
            expects: None,
            is_unquoted: false,
            default,
            says: &[],
            read: |_, _| Ok(()),
        }
    }

    pub(crate) const fn redis(self, redis: &'static str) -> Self {
        Self { redis, ..self }
    }

    pub(crate) const fn takes(self, takes: &'static str) -> Self {
        Self { takes, ..self }
    }

    pub(crate) const fn expects(self, expects: fn() -> String) -> Self {
        Self { expects: Some(expects), ..self }
    }

    /// What an error says that it takes.
    pub(crate) fn expected(&self) -> String {
        self.expects.map_or_else(|| self.takes.into(), |expects| expects())
    }

    pub(crate) const fn takes_unquoted(self, takes: &'static str) -> Self {
        Self { takes, is_unquoted: true, ..self }
    }

    pub(crate) const fn takes_list(self, takes: &'static str) -> Self {
        Self { takes, is_list: true, ..self }
    }

    pub(crate) const fn default(self, value: &'static str) -> Self {
        Self { default: DefaultValue::Is(value), ..self }
    }

    pub(crate) const fn unset(self, means: &'static str, example: &'static str) -> Self {
        Self { default: DefaultValue::Unset { means, example }, ..self }
    }

    pub(crate) const fn required(self, example: &'static str) -> Self {
        self.unset("", example)
    }

    pub(crate) const fn says(self, says: &'static [&'static str]) -> Self {
        Self { says, ..self }
    }

    pub(crate) const fn read(self, read: Read<T>) -> Self {
        Self { read, ..self }
    }

    pub(crate) fn is_required(&self) -> bool {
        matches!(self.default, DefaultValue::Unset { means: "", .. })
    }

    /// Reads a value of a file with this text.
    pub(crate) fn read_into(&self, parsed: &mut T, text: &str, value: &Value<'_>) -> Result<(), Problem> {
        (self.read)(value, parsed).map_err(|invalid| value.problem(text, invalid, &self.expected()))
    }

    /// Writes the option into a template: what is said of it, what it takes, its default, and its line, which is
    /// an example if there is no default or if it is `within_example`.
    pub(crate) fn describe(&self, out: &mut String, within_example: bool) {
        out.push('\n');
        for line in self.says {
            let _ = writeln!(out, "# {line}");
        }
        let _ = writeln!(out, "# {}", self.type_and_default());
        let is_example = within_example || matches!(self.default, DefaultValue::Unset { .. });
        let mark = if is_example { "#" } else { "" };
        let _ = writeln!(out, "{mark}{} = {}", self.name, self.example());
    }

    /// What the option does, line by line.
    pub(crate) const fn description(&self) -> &'static [&'static str] {
        self.says
    }

    /// Its default value, or an example if it has none.
    pub(crate) const fn example(&self) -> &'static str {
        let (DefaultValue::Is(value) | DefaultValue::Unset { example: value, .. }) = self.default;
        value
    }

    /// What it takes and its default, as sentences.
    pub(crate) fn type_and_default(&self) -> String {
        let default = match self.default {
            DefaultValue::Unset { means: "", .. } => "Required.".into(),
            DefaultValue::Is(means) | DefaultValue::Unset { means, .. } => format!("Default: {means}."),
        };
        let mut letters = self.takes.chars();
        let first = letters.next().map(|letter| letter.to_ascii_uppercase()).unwrap_or_default();
        let redis = if self.redis.is_empty() { String::new() } else { format!(" Redis: {}.", self.redis) };
        format!("{first}{}. {default}{redis}", letters.as_str())
    }
}
