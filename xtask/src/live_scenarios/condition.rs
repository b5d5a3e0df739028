//! What is expected of a bed, from the words of a scenario, and what has to be asked for it.

use super::arguments::Cluster;

/// A condition; addresses are places among the bed's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Running(usize),
    Connected(usize, usize),
    AllConnected,
    Dead(usize),
    /// The second's flags in the eyes of the first, without disconnected and unhealthy.
    Flags(usize, usize, Vec<String>),
    Healthy(usize, bool),
    Banned(usize),
    RunState(usize, String),
    /// In recovery mode or not.
    Recovering(usize, bool),
    Leader(usize),
    NoLeader,
    GenerationAgreed,
    Address(usize, Served),
    AllServed,
    Balanced,
    Holds(usize, usize),
    Holder(usize, usize, Option<usize>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Served {
    On(usize),
    Nowhere,
    Twice,
    Answers,
}

/// What is asked of one node, over and over while it is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Question {
    /// Its kernel: the public addresses others can reach.
    Held,
    /// Whether its daemon runs.
    Runs,
    /// `ctdb -X status`: the flags of all nodes.
    Flags,
    /// `ctdb status`: leader, recovery mode, generation. Takes up to a second.
    Cluster,
    /// `ctdb runstate`.
    RunState,
    /// `ctdb -X ip`.
    Holders,
}

impl Question {
    pub(super) const ALL: [Self; 6] =
        [Self::Held, Self::Runs, Self::Flags, Self::Cluster, Self::RunState, Self::Holders];
}

pub(super) fn read(text: &str, cluster: &Cluster) -> Result<Condition, String> {
    let (host, place) = (|word| cluster.host(word), |word| cluster.place(word));
    let words: Vec<&str> = text.split(' ').collect();
    Ok(match words[..] {
        ["running", node] => Condition::Running(host(node)?),
        ["connected", "all"] => Condition::AllConnected,
        ["connected", from, to] => Condition::Connected(host(from)?, host(to)?),
        ["dead", node] => Condition::Dead(host(node)?),
        ["flags", from, of, flags] => {
            let mut flags: Vec<_> = flags.split('|').filter(|it| *it != "ok").map(String::from).collect();
            flags.sort_unstable();
            Condition::Flags(host(from)?, host(of)?, flags)
        }
        [how @ ("healthy" | "unhealthy"), node] => Condition::Healthy(host(node)?, how == "healthy"),
        ["banned", node] => Condition::Banned(host(node)?),
        ["runstate", node, state] => Condition::RunState(host(node)?, state.into()),
        ["mode", node, mode] => Condition::Recovering(host(node)?, mode == "recovery"),
        ["leader", node] => Condition::Leader(host(node)?),
        ["no-leader"] => Condition::NoLeader,
        ["generation-agreed"] => Condition::GenerationAgreed,
        ["address", address, "on", node] => Condition::Address(place(address)?, Served::On(host(node)?)),
        ["address", address, "nowhere"] => Condition::Address(place(address)?, Served::Nowhere),
        ["address", address, "twice"] => Condition::Address(place(address)?, Served::Twice),
        ["address", address, "answers"] => Condition::Address(place(address)?, Served::Answers),
        ["all-served"] => Condition::AllServed,
        ["balanced"] => Condition::Balanced,
        ["holds", node, count] => {
            Condition::Holds(host(node)?, count.parse().map_err(|_| format!("`{count}` is no number"))?)
        }
        ["holder", at, address, "nobody"] => Condition::Holder(host(at)?, place(address)?, None),
        ["holder", at, address, of] => Condition::Holder(host(at)?, place(address)?, Some(host(of)?)),
        _ => return Err(format!("`{}` cannot be seen on namespaces", words[0])),
    })
}

impl Condition {
    /// What has to be asked, and of whom: one node or all.
    pub(super) fn asks(&self) -> Vec<(Question, Option<usize>)> {
        use Question as Q;
        match *self {
            Self::Running(node) => vec![(Q::Runs, Some(node))],
            Self::Connected(from, _) | Self::Flags(from, _, _) => vec![(Q::Flags, Some(from))],
            Self::AllConnected | Self::Dead(_) => vec![(Q::Flags, None)],
            Self::Healthy(node, _) | Self::Banned(node) => vec![(Q::Flags, Some(node))],
            Self::RunState(node, _) => vec![(Q::RunState, Some(node))],
            Self::Recovering(node, _) => vec![(Q::Cluster, Some(node))],
            Self::Leader(_) | Self::GenerationAgreed => vec![(Q::Cluster, None), (Q::Flags, None)],
            Self::NoLeader => vec![(Q::Cluster, None)],
            Self::Address(_, Served::Answers) => Vec::new(),
            Self::Address(..) | Self::AllServed => vec![(Q::Held, None)],
            Self::Balanced => vec![(Q::Held, None), (Q::Flags, None)],
            Self::Holds(node, _) => vec![(Q::Held, Some(node))],
            Self::Holder(node, _, _) => vec![(Q::Holders, Some(node))],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_are_read_from_their_words() {
        let condition = |text: &str| read(text, &Cluster { nodes: 3, addresses: vec!["10.1.0.10".into()] });
        assert_eq!(condition("connected all"), Ok(Condition::AllConnected));
        assert_eq!(condition("connected n0 n2"), Ok(Condition::Connected(0, 2)));
        let flags = Condition::Flags(0, 1, vec!["disabled".into(), "stopped".into()]);
        assert_eq!(condition("flags n0 n1 stopped|disabled"), Ok(flags));
        assert_eq!(condition("flags n0 n1 ok"), Ok(Condition::Flags(0, 1, Vec::new())));
        assert_eq!(condition("address 10.1.0.10 on n2"), Ok(Condition::Address(0, Served::On(2))));
        assert_eq!(condition("holder n0 10.1.0.10 nobody"), Ok(Condition::Holder(0, 0, None)));
        assert_eq!(condition("holds n1 3"), Ok(Condition::Holds(1, 3)));
        for (text, word) in [("noticed n1 ban", "`noticed`"), ("pnn n1 1", "`pnn`"), ("dead n3", "`n3`")] {
            assert!(condition(text).unwrap_err().starts_with(word), "{text}");
        }
    }
}
