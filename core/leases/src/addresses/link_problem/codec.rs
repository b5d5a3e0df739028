//! Problems of links on the wire, and in the public fields named `problem`.
//!
//! **These strings are frozen.** Released nodes recognise a peer's verdict by them. They are not the words that people see.

use alloc::string::String;

use super::{Family, LinkProblem, Verdict};

const NO_LINK: &str = "has no link";

impl Verdict {
    const fn encode(self) -> &'static str {
        match self {
            Self::CutOff => "has a carrier, but is cut off from its network",
            Self::Unanswered => "receives beacons, but may be cut off, because its gateway does not answer",
            Self::LostRoute => "is cut off from other networks, because the host has no default route",
            Self::LostIpv4Route => {
                "is cut off from other IPv4 networks, because the host has no IPv4 default route"
            }
            Self::LostAddress(None) => "has lost the host's own address",
            Self::LostAddress(Some(Family::V4)) => "has lost the host's own IPv4 address",
            Self::LostAddress(Some(Family::V6)) => "has lost the host's own IPv6 address",
        }
    }

    fn decode(text: &str) -> Option<Self> {
        let probed = [Self::CutOff, Self::Unanswered, Self::LostRoute, Self::LostIpv4Route];
        let lost = [None, Some(Family::V4), Some(Family::V6)].map(Self::LostAddress);
        probed.into_iter().chain(lost).find(|verdict| verdict.encode() == text)
    }
}

impl LinkProblem {
    /// Its code on the wire.
    #[must_use]
    pub fn encode(&self) -> &str {
        match self {
            Self::Known(verdict) => verdict.encode(),
            Self::NoLink => NO_LINK,
            Self::Other(text) => text,
        }
    }
}

impl From<String> for LinkProblem {
    fn from(code: String) -> Self {
        match Verdict::decode(&code) {
            Some(verdict) => Self::Known(verdict),
            None if code == NO_LINK => Self::NoLink,
            None => Self::Other(code),
        }
    }
}

impl From<LinkProblem> for String {
    fn from(problem: LinkProblem) -> Self {
        problem.encode().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_strings_of_b17b3e73_are_encoded_and_decoded() {
        for (verdict, text) in [
            (Verdict::CutOff, "has a carrier, but is cut off from its network"),
            (Verdict::LostRoute, "is cut off from other networks, because the host has no default route"),
            (
                Verdict::LostIpv4Route,
                "is cut off from other IPv4 networks, because the host has no IPv4 default route",
            ),
            (Verdict::LostAddress(None), "has lost the host's own address"),
            (Verdict::LostAddress(Some(Family::V4)), "has lost the host's own IPv4 address"),
            (Verdict::LostAddress(Some(Family::V6)), "has lost the host's own IPv6 address"),
        ] {
            assert_eq!(String::from(LinkProblem::Known(verdict)), text);
            assert_eq!(LinkProblem::from(String::from(text)), LinkProblem::Known(verdict));
        }
    }

    #[test]
    fn an_unknown_string_is_kept_and_affects_both_families() {
        let problem = LinkProblem::from(String::from("has lost its IPv6 router"));
        assert!(problem.affects([192, 0, 2, 1].into()) && problem.affects([1_u16; 8].into()));
        assert_eq!(String::from(problem), "has lost its IPv6 router");
    }
}
