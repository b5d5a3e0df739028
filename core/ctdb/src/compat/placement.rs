//! The file `placement`, which the machine no longer reads. A line is `ADDR [nodes=N,N…] [group=NAME]`.
#![expect(deprecated, reason = "the reader returns the deprecated type")]

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::address_syntax::no_address;
use standin_base::text::{Piece, Problem, Problems, lines};

use crate::files::text_of;

#[deprecated(note = "now `ctdb::config::Preference`, which names nodes by address")]
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Preference {
    pub address: IpAddr,
    /// By number, the best first.
    pub nodes: Vec<u32>,
    pub group: Option<String>,
}

#[deprecated(note = "the machine takes `ctdb::config::ClusterConfig::placement`")]
pub fn parse(file: &[u8]) -> Result<Vec<Preference>, Problems> {
    let text = text_of(file).map_err(Problems::from)?;
    let (mut all, mut problems) = (Vec::new(), Problems::new());
    for line in lines(&text).map(Piece::trim).filter(|line| !line.text.is_empty()) {
        match preference(line) {
            Ok(preference) => all.push(preference),
            Err(problem) => problems.push(problem),
        }
    }
    problems.into_result(all)
}

fn preference(line: Piece<'_>) -> Result<Preference, Problem> {
    let mut words = line.words();
    let Some(word) = words.next() else { return Err(line.problem("the address is missing", "an address")) };
    let address: IpAddr = word.text.parse().map_err(|_| no_address(word))?;
    let mut found = Preference { address: address.to_canonical(), nodes: Vec::new(), group: None };
    for word in words {
        if let Some(group) = word.text.strip_prefix("group=") {
            found.group = Some(group.into());
        } else if let Some(Ok(nodes)) =
            word.text.strip_prefix("nodes=").map(|list| list.split(',').map(str::parse).collect())
        {
            found.nodes = nodes;
        } else {
            return Err(word.problem("unknown setting", "nodes=0,2 or group=web"));
        }
    }
    Ok(found)
}
