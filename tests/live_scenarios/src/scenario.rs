//! A scenario as the simulator has read and played it, and what of it real daemons cannot play.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use standin_sim::kit::Kit;
use standin_sim::scenario::Scenario;
use standin_sim::scenario::command::load;
use standin_sim::scenario::run::{Played, play};
use standin_sim::world::fault::Target;
use standin_sim_ctdb::CtdbKit;
use standin_sim_ctdb::facts::Fact;
use standin_testbed::Options;

use crate::action::{self, Work};

/// A scenario that can be played on namespaces.
pub(crate) struct LiveScenario<K: Kit = CtdbKit> {
    pub(crate) file: PathBuf,
    pub(crate) written: Scenario<K::Action, K::Fact>,
    pub(crate) simulated: Played,
    /// The testbed, but for its programs.
    pub(crate) options: Options,
    pub(crate) strict: bool,
    /// What each step does; nothing for a look.
    pub(crate) steps: Vec<Vec<Work>>,
}

impl LiveScenario {
    /// The error names every word that cannot be read or played, with its file and line.
    pub(crate) fn read(file: &Path) -> Result<Self, String> {
        let mut this = Self::load(file)?;
        let mut refused: Vec<(Option<usize>, String)> = Vec::new();
        for (name, value) in this.written.setup.settings.clone() {
            refused.extend(this.set(&name, &value).err().map(|why| (None, why)));
        }
        for (step, line) in this.written.steps.iter().zip(&this.written.lines) {
            match action::of(&step.deed, &this) {
                Ok(work) => this.steps.push(work),
                Err(why) => refused.push((Some(*line), why)),
            }
        }
        for one in &this.written.expectations {
            refused.extend(this.can_see(&one.fact).err().map(|why| (Some(one.line), why)));
        }
        this.refuse(refused).map(|()| this)
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name.to_ascii_lowercase().as_str() {
            // How many there are shows in the simulator's figures.
            "public" | "public-per-node" => {}
            "lock" => self.options.lock = value == "1",
            "strict" => self.strict = value == "1",
            // What the tool calls a tunable begins with a capital.
            _ if name.starts_with(|first: char| first.is_ascii_uppercase()) => {
                let value = value.parse().map_err(|_| format!("`set {name} {value}`: not a number"))?;
                self.options.tunables.push((name.into(), value));
            }
            _ => return Err(format!("`set {name}` cannot be had on namespaces")),
        }
        Ok(())
    }

    fn can_see(&self, fact: &Fact) -> Result<(), String> {
        if let Fact::Address(address, _) | Fact::Holder(_, address, _) = fact {
            self.place(*address)?;
        }
        if fact.is_visible_from_outside() {
            return Ok(());
        }
        Err(format!("`{}` cannot be seen on namespaces", action::first_word(fact)))
    }
}

impl<K: Kit> LiveScenario<K> {
    /// Reads and simulates a file. The caller translates its steps.
    pub(crate) fn load(file: &Path) -> Result<Self, String> {
        let (kit, written) = load::<K>(file)?;
        let simulated = play(kit, &written, false);
        let public = simulated.outcome.addresses.len();
        let options = Options { programs: Vec::new(), public, lock: false, tunables: Vec::new() };
        Ok(Self { file: file.into(), written, simulated, options, strict: false, steps: Vec::new() })
    }

    /// Fails if there are refusals, each with its line, or if the cluster exceeds the limits of a testbed.
    pub(crate) fn refuse(&self, mut refused: Vec<(Option<usize>, String)>) -> Result<(), String> {
        for (so, why) in [
            (self.nodes() > 32, "there are 32 nodes at most on namespaces"),
            (self.options.public > 250, "there are 250 public addresses at most on namespaces"),
            (self.addresses().any(|address| address.is_ipv6()), "public addresses are IPv4 on namespaces"),
            (self.written.setup.plant.is_some(), "`plant`: real daemons have no planted bugs"),
        ] {
            refused.extend(so.then(|| (None, why.into())));
        }
        refused.sort_by_key(|(line, _)| *line);
        let said = refused.iter().map(|(line, why)| {
            format!(
                "{}{}: {why}\n",
                self.file.display(),
                line.map_or(String::new(), |line| format!(":{line}"))
            )
        });
        if refused.is_empty() { Ok(()) } else { Err(said.collect()) }
    }

    pub(crate) fn nodes(&self) -> usize {
        self.written.setup.nodes as usize
    }

    pub(crate) fn hosts(&self, target: Target) -> Vec<usize> {
        match target {
            Target::One(host) => vec![host.index()],
            Target::All => (0..self.nodes()).collect(),
        }
    }

    /// The simulated public addresses, which stand for the testbed's in their order.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.simulated.outcome.addresses.iter().map(|one| one.address)
    }

    /// A public address as its place among the testbed's.
    pub(crate) fn place(&self, address: IpAddr) -> Result<usize, String> {
        let found = self.addresses().position(|one| one == address);
        found.ok_or_else(|| format!("`{address}` is none of the public addresses the scenario began with"))
    }
}

/// A file's statements with their lines, which the simulator does not keep for the header.
pub(crate) fn statements(file: &Path) -> Vec<(usize, String)> {
    let bytes = std::fs::read(file).unwrap_or_default();
    let mut all = Vec::new();
    for (number, line) in (1..).zip(String::from_utf8_lossy(&bytes).lines()) {
        let words: Vec<_> = line.split_whitespace().take_while(|word| !word.starts_with('#')).collect();
        all.extend(words.join(" ").split(';').map(|statement| (number, statement.trim().to_owned())));
    }
    all
}
