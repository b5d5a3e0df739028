//! Which checks an address depends on, and the options of checks and scores that have no effect.

use standin_cluster::Alarm;

use super::{Address, Check, ClusterFile};

impl Address {
    /// Whether its option `checks` or `weights` names this check.
    pub(super) fn names(&self, check: &Check) -> bool {
        self.checks.contains(&check.name) || self.weights.contains_key(&check.name)
    }

    fn has_scores(&self) -> bool {
        !self.priority.is_empty() || !self.weights.is_empty()
    }
}

impl ClusterFile {
    /// An address and the others of its group.
    pub(super) fn group_of(&self, address: &Address) -> impl Iterator<Item = &Address> {
        self.addresses.iter().filter(move |other| {
            other.public.address == address.public.address
                || (address.group.is_some() && other.group == address.group)
        })
    }

    /// The first address of each section, for warnings that would otherwise repeat for a whole range.
    pub(crate) fn first_addresses(&self) -> impl Iterator<Item = &Address> {
        self.addresses.chunk_by(|one, next| one.line == next.line).map(|all| &all[0])
    }

    /// Whether a check counts for the whole node, because no address names it.
    pub(super) fn counts_for_node(&self, check: &Check) -> bool {
        !self.addresses.iter().any(|address| address.names(check))
    }

    /// The options that have no effect.
    pub(super) fn address_check_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for address in self.first_addresses() {
            if address.preempt == Some(false) && !self.group_of(address).any(Address::has_scores) {
                warnings.push(format!(
                    "`preempt` has no effect on {} (expected `priority` or `weights` beside it)",
                    address.public.address
                ));
            }
        }

        for check in &self.checks {
            for (option, is_set) in [("alarm", check.alarm == Some(Alarm::Never)), ("role", check.role)] {
                if is_set && self.counts_for_node(check) {
                    warnings.push(format!(
                        "`{option}` has no effect on check {}, which counts for the whole node (expected its name in \
                         `checks` or `weights` of an address)",
                        check.name
                    ));
                }
            }
        }
        warnings
    }
}
