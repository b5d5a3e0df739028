//! What can be wished of a bed.

use std::net::Ipv4Addr;

use crate::program::Program;

/// What a bed is made of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// What each node runs; as many nodes as programs, 1 to 32.
    pub programs: Vec<Program>,
    /// Public addresses, 0 to 10,000: 10.78.1.1/16 and up, 250 of each 10.78.x.0/24. Every node offers each. With
    /// more than 250, keepalived needs [`one_virtual_router`](crate::Testbed::one_virtual_router).
    pub public: usize,
    /// Whether there is a cluster lock, on a file that every node can always reach.
    pub lock: bool,
    /// Lines of `ctdb.tunables`.
    pub tunables: Vec<(String, u32)>,
}

impl Options {
    /// `nodes` nodes of one kind, two public addresses for each, no lock, all defaults.
    pub fn new(nodes: usize, program: &Program) -> Self {
        let programs = vec![program.clone(); nodes];
        Self { programs, public: 2 * nodes, lock: false, tunables: Vec::new() }
    }

    /// The public addresses.
    pub fn addresses(&self) -> Vec<Ipv4Addr> {
        (1..=u8::MAX)
            .flat_map(|net| (1..=250).map(move |host| Ipv4Addr::new(10, 78, net, host)))
            .take(self.public)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_of_addresses_are_all_different() {
        let all = Options { public: 10_000, ..Options::new(3, &Program::Ctdbd) }.addresses();
        assert_eq!((all[0], all[250]), (Ipv4Addr::new(10, 78, 1, 1), Ipv4Addr::new(10, 78, 2, 1)));
        assert_eq!(std::collections::BTreeSet::from_iter(&all).len(), 10_000);
    }
}
