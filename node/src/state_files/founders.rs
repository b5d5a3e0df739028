//! The mark that `standin apply --no-start` leaves on the hosts of a new cluster, after it has found no node list on any.
//!
//! It permits a majority of exactly these nodes to found the cluster, until the host has stored a node list. Format 1 is the
//! line `standin founders 1`, and a line for each node's address.

use std::fs;
use std::net::IpAddr;
use std::path::PathBuf;

use crate::config::words::joined;
use crate::os::blocking::on_file;
use crate::os::instance;
use crate::runtime::jobs::files;

const HEADER: &str = "standin founders 1\n";

pub(crate) fn path() -> PathBuf {
    instance::state_directory().join("founders")
}

/// The content of the mark for these nodes.
pub(crate) fn text(nodes: &[IpAddr]) -> String {
    format!("{HEADER}{}\n", joined(nodes, "\n"))
}

/// The nodes of the mark. A mark that cannot be used permits nothing. Blocks.
pub(crate) fn read(has_node_list: bool) -> Vec<IpAddr> {
    let path = path();
    if has_node_list {
        // The daemon that stored the list was killed just then, or was of a release without the mark.
        let _ = fs::remove_file(path);
        return Vec::new();
    }

    let parsed = match files::read_if_there(&path) {
        Ok(None) => return Vec::new(),
        Ok(Some(bytes)) => parse(&String::from_utf8_lossy(&bytes)),
        Err(error) => Err(error.to_string()),
    };
    parsed.unwrap_or_else(|why| {
        tracing::warn!("{} is ignored, so a new cluster waits for all its nodes: {why}", path.display());
        Vec::new()
    })
}

/// Removes the mark, because the host has stored a node list. After a failure, the next start tries again.
pub(crate) async fn remove() {
    let _ = on_file(&path(), |path| fs::remove_file(path)).await;
}

fn parse(text: &str) -> Result<Vec<IpAddr>, String> {
    let Some(nodes) = text.strip_prefix(HEADER) else {
        return Err(format!("line 1 is not `{}`", HEADER.trim_end()));
    };

    let mut all = Vec::new();
    for (number, line) in (2..).zip(nodes.split_inclusive('\n')) {
        // Without its end, a line may have a shorter address than was written.
        let address = line.strip_suffix('\n').and_then(|address| address.parse().ok());
        all.push(address.ok_or_else(|| format!("line {number} is not a complete address"))?);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn format_1_is_read() {
        let nodes = parse("standin founders 1\n10.0.0.1\nfd00::2\n").unwrap();
        assert_eq!(joined(nodes, " "), "10.0.0.1 fd00::2");
    }

    #[test]
    fn an_error_names_its_line() {
        assert_eq!(parse("standin founders 2\n").unwrap_err(), "line 1 is not `standin founders 1`");
        assert_eq!(
            parse("standin founders 1\n10.0.0.1\nweb2\n").unwrap_err(),
            "line 3 is not a complete address"
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(32) })]

        #[test]
        fn a_mark_reads_back_and_a_truncated_one_names_no_other_node(
            nodes in proptest::collection::vec(any::<IpAddr>(), 1..6),
        ) {
            let whole = text(&nodes);
            prop_assert_eq!(&parse(&whole).unwrap(), &nodes);

            for length in 0..whole.len() {
                let read = parse(&whole[..length]).unwrap_or_default();
                prop_assert!(read.len() < nodes.len() && nodes.starts_with(&read));
            }
        }
    }
}
