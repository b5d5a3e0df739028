//! What the host has found in its files. The machine reads none, so it gets this as a fact.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::private::Private;

use super::status::{Status, Warning};

/// Facts are recorded, and recordings must not name the programs that commands run.
const UNSAFE_FILES: &str = "`standin check` there names the files";

/// The findings in one host's configuration and state directory. Only that host's status shows them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub struct FileFindings {
    /// A change of the configuration that is not active.
    pub edit: Option<UnloadedEdit>,
    /// A run of `standin apply` was killed here.
    pub is_apply_unfinished: bool,
    /// A drill was killed here.
    pub drill: Option<DrillPins>,
    /// Another user can change a file that root runs.
    pub has_unsafe_files: bool,
}

/// A difference between the files and the active configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct UnloadedEdit {
    /// The first file that differs.
    pub file: Private,
    /// Whether a reload would accept the files.
    pub is_valid: bool,
    /// The change is so new that its reload is probably under way.
    pub is_recent: bool,
}

/// How to undo a drill.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct DrillPins {
    /// One address of each group that it moves, with the node address of its first holder.
    pub homes: BTreeMap<IpAddr, IpAddr>,
    /// The operator's own pins, in ascending order.
    pub earlier_pins: Vec<IpAddr>,
}

impl FileFindings {
    /// Puts them into a status, in place of any earlier ones.
    pub fn apply_to(&self, status: &mut Status) {
        status.warnings.retain(|warning| {
            !matches!(
                warning,
                Warning::NotReloaded { .. } | Warning::ApplyUnfinished | Warning::DrillUnfinished { .. }
            )
        });

        status.reload_expected = self.edit.as_ref().is_some_and(|edit| edit.is_valid && edit.is_recent);
        if let Some(edit) = &self.edit {
            status.warnings.push(Warning::NotReloaded { file: edit.file.clone(), valid: edit.is_valid });
        }
        if self.is_apply_unfinished {
            status.warnings.push(Warning::ApplyUnfinished);
        }
        if let Some(warning) = self.drill.as_ref().and_then(|drill| drill.warning(status)) {
            status.warnings.push(warning);
        }

        if let Some(own) = status.nodes.iter_mut().find(|node| node.number == status.this_node) {
            own.unsafe_files = self.has_unsafe_files.then(|| Private::new(UNSAFE_FILES));
        }
    }
}

impl DrillPins {
    /// None once none of the drill's pins is left.
    #[must_use]
    pub fn warning(&self, status: &Status) -> Option<Warning> {
        let mut moves = Vec::new();
        for (address, home) in &self.homes {
            if let Some(entry) = status.address(*address)
                && let Some(home) = status.nodes.iter().find(|node| node.address == *home)
                && entry.moved_by_hand
                && entry.node != Some(home.number)
            {
                moves.push((*address, home.name()));
            }
        }

        let mut pinned = status.addresses.iter().filter(|entry| entry.moved_by_hand);
        let has_new_pin = pinned.any(|entry| self.earlier_pins.binary_search(&entry.address).is_err());
        (has_new_pin || !moves.is_empty())
            .then(|| Warning::DrillUnfinished { moves, earlier_pins: self.earlier_pins.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newer_findings_replace_older_ones_and_no_other_warning() {
        let edit = UnloadedEdit { file: Private::new("a.toml"), is_valid: true, is_recent: true };
        let unfinished = FileFindings { is_apply_unfinished: true, ..FileFindings::default() };
        let mut status = Status { warnings: [Warning::NodesPending].into(), ..Status::default() };

        FileFindings { edit: Some(edit), ..unfinished.clone() }.apply_to(&mut status);
        assert_eq!(status.warnings.len(), 3);
        assert!(status.reload_expected);

        unfinished.apply_to(&mut status);
        assert_eq!(status.warnings, [Warning::NodesPending, Warning::ApplyUnfinished]);
        assert!(!status.reload_expected);
    }
}
