//! The users and CA files that the checks of a valid file need on this host.

use std::path::Path;

use standin_core::text::{Problem, decode_strictly};
use toml::de::{DeTable, DeValue};

use super::tls::Trusted;
use crate::config::ClusterFile;
use crate::config::file::servers::Url;
use crate::config::file::sources::Sources;
use crate::config::toml_value::{in_order, problem};
use crate::os::launcher::Account;
use crate::os::located_error::LocatedError;

impl Sources {
    /// Looks for the users and CA files that this host's `own` checks need. Blocks.
    pub(crate) fn check_requirements(&self, own: &ClusterFile) -> Result<(), LocatedError> {
        let runs = |name: &str| own.checks.iter().any(|check| check.name == name);
        let unmet = self.all().filter_map(|one| check_requirements(&one.path, &one.bytes, runs).err());
        LocatedError::join(unmet).map_or(Ok(()), Err)
    }
}

/// Looks for those of the checks that this host `runs`. Blocks.
///
/// # Errors
/// Each that is missing, with its place in the file at `path`, which has these bytes.
pub(super) fn check_requirements(
    path: &Path,
    bytes: &[u8],
    runs: impl Fn(&str) -> bool,
) -> Result<(), LocatedError> {
    let text = decode_strictly(bytes).unwrap_or_default();
    let (table, _) = DeTable::parse_recoverable(text);
    let Some(section) = table.get_ref().get("check") else { return Ok(()) };
    let checks = section.get_ref().as_array().map_or(std::slice::from_ref(section), |list| &list[..]);
    let own = checks
        .iter()
        .filter(|check| check.get_ref().get("name").and_then(|it| it.get_ref().as_str()).is_none_or(&runs));
    let found = own.filter_map(|check| unmet(text, check.get_ref())).collect();
    in_order(found)
        .into_result(())
        .map_err(|problems| LocatedError::of_problems(&path.to_string_lossy(), bytes, &problems))
}

fn unmet(text: &str, check: &DeValue<'_>) -> Option<Problem> {
    let option =
        |name: &str| check.get(name).and_then(|value| Some((value.get_ref().as_str()?.trim(), value.span())));
    if let Some((user, span)) = option("user") {
        return Some(problem(
            text,
            span,
            Account::look_up(user).err()?,
            "a user and group that this host has",
        ));
    }
    if let Some((file, span)) = option("ca-file") {
        return Some(problem(text, span, Trusted::read(Some(file)).err()?, "a file of PEM certificates"));
    }
    let (url, span) = option("http")?;
    let verifies = check.get("verify").and_then(|value| value.get_ref().as_bool()).unwrap_or(true);
    if !verifies || !Url::parse(url).ok()?.is_https {
        return None;
    }
    Some(problem(text, span, Trusted::read(None).err()?, "the package ca-certificates, or `ca-file`"))
}
