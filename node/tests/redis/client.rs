//! A client of a few lines, for looking often.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use standin_gossip::resp::{Replies, Value};

const PATIENCE: Duration = Duration::from_secs(2);

/// What a node answers to one command, an array's elements a line each; `None` if it does not.
pub(crate) fn ask(address: &str, command: &str) -> Option<String> {
    ask_all(address, &[command])?.pop()
}

/// The same for commands of one client.
pub(crate) fn ask_all(address: &str, commands: &[&str]) -> Option<Vec<String>> {
    Some(values(address, commands)?.iter().map(text).collect())
}

/// What a node answers, as it is.
pub(crate) fn values(address: &str, commands: &[&str]) -> Option<Vec<Value>> {
    let mut stream = TcpStream::connect_timeout(&address.parse().ok()?, PATIENCE).ok()?;
    stream.set_read_timeout(Some(PATIENCE)).ok()?;
    stream.write_all(format!("{}\r\n", commands.join("\r\n")).as_bytes()).ok()?;
    let (mut replies, mut values, mut piece) = (Replies::new(), Vec::new(), [0; 65_536]);
    while values.len() < commands.len() {
        match replies.next().ok()? {
            Some(value) => values.push(value),
            None => {
                let count = stream.read(&mut piece).ok().filter(|count| *count > 0)?;
                replies.feed(&piece[..count]);
            }
        }
    }
    Some(values)
}

/// A reply in words; an error begins with `-`.
pub(crate) fn text(value: &Value) -> String {
    match value {
        Value::Simple(bytes) | Value::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Value::Error(bytes) => format!("-{}", String::from_utf8_lossy(bytes)),
        Value::Integer(number) => number.to_string(),
        Value::Null => String::new(),
        Value::Array(values) => values.iter().map(text).collect::<Vec<_>>().join("\n"),
    }
}

/// A line of `CLUSTER NODES`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Line {
    pub(crate) id: String,
    /// `10.0.0.1:6379`
    pub(crate) address: String,
    pub(crate) flags: Vec<String>,
    pub(crate) master: Option<String>,
    pub(crate) epoch: u64,
    pub(crate) connected: bool,
    pub(crate) slots: Vec<String>,
}

impl Line {
    pub(crate) fn has(&self, flag: &str) -> bool {
        self.flags.iter().any(|it| it == flag)
    }

    pub(crate) fn is_replica_of(&self, id: &str) -> bool {
        self.master.as_deref() == Some(id)
    }

    /// How many slots it serves.
    pub(crate) fn count(&self) -> u32 {
        let ranges = self.slots.iter().filter(|range| !range.starts_with('['));
        let count = |range: &String| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            last.parse::<u32>().expect("a slot") + 1 - first.parse::<u32>().expect("a slot")
        };
        ranges.map(count).sum()
    }

    fn read(line: &str) -> Self {
        let words: Vec<&str> = line.split(' ').collect();
        assert!(words.len() >= 8, "no line of CLUSTER NODES: {line}");
        Self {
            id: words[0].into(),
            address: words[1].split('@').next().unwrap_or_default().into(),
            flags: words[2].split(',').map(Into::into).collect(),
            master: (words[3] != "-").then(|| words[3].into()),
            epoch: words[6].parse().expect("an epoch"),
            connected: words[7] == "connected",
            slots: words[8..].iter().map(|&word| word.into()).collect(),
        }
    }
}

/// What `CLUSTER NODES` says at an address, nothing if it does not answer.
pub(crate) fn nodes(address: &str) -> Vec<Line> {
    let text = ask(address, "CLUSTER NODES").unwrap_or_default();
    if text.starts_with('-') { Vec::new() } else { text.lines().map(Line::read).collect() }
}
