//! Reads `witness.toml.data-nodes`, the default of `data-nodes`: one address or network on each line.
//!
//! The packages of 0.4.0 to 0.8.0 wrote this file, with the members that the witness had at the time. Nothing writes it now.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use standin_gossip::data_nodes::AddressRange;

/// The list that belongs to this configuration file; empty if there is none.
pub(super) fn read(config: &Path) -> Result<Vec<AddressRange>, String> {
    let path = config.with_added_extension("data-nodes");
    let text = match fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        read => read.map_err(|error| format!("{}: {error}", path.display()))?,
    };

    let lines = (1..).zip(text.lines().map(str::trim));
    let range = |(number, line): (usize, &str)| {
        AddressRange::parse(line).ok_or_else(|| {
            let expected = "an IP address, an address with a client port, or a network";
            format!("{}:{number}: `{line}` is invalid; expected {expected}", path.display())
        })
    };
    lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')).map(range).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_of_0_4_0_opens_whole() {
        let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/frozen/files/55affbe2/witness");
        let expected = ["10.89.0.1:6379", "10.89.0.2:6379", "10.89.0.3:6379", "10.89.0.4:6379"]
            .map(|member| AddressRange::parse(member).unwrap())
            .to_vec();
        assert_eq!(read(&sample.join("witness.toml")), Ok(expected));
    }
}
