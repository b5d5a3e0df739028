//! Beds whose daemons go by a `standin.toml`.

use std::fs::{self, Permissions};
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;

use serde::de::DeserializeOwned;

use crate::shell::{CommandOutput, io, run};
use crate::status::Status;
use crate::switch::Network;
use crate::{Error, Program, Result, Testbed, files};

/// The path of `standin.toml` on a node, in the one configuration directory that each node has.
pub const CLUSTER_FILE: &str = "/etc/ctdb/standin.toml";

/// The line that names the key which [`Testbed::write_file`] gives each node.
pub const KEY_LINE: &str = "key-file = \"/etc/ctdb/key\"\n";

impl Testbed {
    /// The file of a new user: these options, nodes and addresses.
    pub fn cluster_file(&self, options: &str) -> String {
        self.cluster_file_on(Network::Private, options)
    }

    /// The same with the heartbeats on this network.
    pub fn cluster_file_on(&self, network: Network, options: &str) -> String {
        let nodes: Vec<String> = (0..self.len()).map(|node| network.host(node)).collect();
        let address = |one| format!("[[address]]\naddress = \"{one}/16\"\ninterface = \"eth1\"\n");
        format!("nodes = {nodes:?}\n{options}\n{}", self.addresses().iter().map(address).collect::<String>())
    }

    /// Every daemon uses this file from its next start. The testbed's key replaces the default one.
    ///
    /// # Errors
    ///
    /// The file cannot be written.
    pub fn go_by(&mut self, text: &str) -> Result<()> {
        self.write_files(&text.replace("/etc/standin/key", "/etc/ctdb/key"))?;
        self.set_arguments(&["--config", CLUSTER_FILE])
    }

    /// The same with what `standin import` makes of these files.
    ///
    /// # Errors
    ///
    /// `standin import` refuses them.
    pub fn import(&mut self, files: &[PathBuf], nodes: &[IpAddr]) -> Result<()> {
        let nodes: Vec<String> = nodes.iter().map(IpAddr::to_string).collect();
        let text = run(self.standin()?.arg("import").args(files).args(["--nodes", &nodes.join(",")]))?;
        self.go_by(&text)
    }

    /// Writes a node's `standin.toml`, and its key if it has none yet. A text without `key-file` gets [`KEY_LINE`] as
    /// its first line.
    ///
    /// # Errors
    ///
    /// The file cannot be written.
    pub fn write_file(&self, node: usize, text: &str) -> Result<()> {
        let key = self.folder(node).join("etc/key");
        if !key.exists() {
            files::put(&key, &("0123456789abcdef".repeat(4) + "\n"))?;
            io(&key, fs::set_permissions(&key, Permissions::from_mode(0o600)))?;
        }

        let key_line = if text.contains("key-file") { "" } else { KEY_LINE };
        files::put(&self.folder(node).join("etc/standin.toml"), &format!("{key_line}{text}"))
    }

    /// Writes every node's `standin.toml`.
    ///
    /// # Errors
    ///
    /// A file cannot be written.
    pub fn write_files(&self, text: &str) -> Result<()> {
        (0..self.len()).try_for_each(|node| self.write_file(node, text))
    }

    /// Copies a script of the package to all nodes, and returns its path there. A daemon would refuse to run it from a
    /// checkout that belongs to another user.
    ///
    /// # Errors
    ///
    /// The script cannot be copied.
    pub fn install_script(&self, name: &str) -> Result<String> {
        let source = format!("{}/../../xtask/package/{name}", env!("CARGO_MANIFEST_DIR"));
        let copy = self.folder(0).with_file_name("shared").join(name);
        files::put_program(&copy, &files::read(source.as_ref())?)?;
        Ok(format!("/run/shared/{name}"))
    }

    /// Runs the `standin` that belongs to a node's daemon, on that node.
    ///
    /// # Errors
    ///
    /// The node has no power, or runs another program. A command that fails is no error.
    pub fn run_standin(&self, node: usize, arguments: &str) -> Result<CommandOutput> {
        let Program::Standind { path, .. } = self.program(node) else {
            return Err(Error::new(format!("node {node} runs no standind")));
        };
        self.shell(node, &format!("'{}' {arguments}", path.with_file_name("standin").display()))
    }

    /// The same with `--json`, and parses the output.
    ///
    /// # Errors
    ///
    /// The command does not run, or prints something else.
    pub fn json<T: DeserializeOwned>(&self, node: usize, arguments: &str) -> Result<T> {
        let output = self.run_standin(node, &format!("{arguments} --json"))?;
        serde_json::from_str(&output.out)
            .map_err(|why| Error::new(format!("standin {arguments}: {why}: {output:?}")))
    }

    /// The status that a node shows.
    ///
    /// # Errors
    ///
    /// Its daemon does not answer.
    pub fn status(&self, node: usize) -> Result<Status> {
        self.json(node, "status")
    }

    /// The `standin` that lies beside the first node's daemon, to be run outside of the bed.
    ///
    /// # Errors
    ///
    /// That node runs another program.
    pub fn standin(&self) -> Result<Command> {
        let Program::Standind { path, .. } = self.program(0) else {
            return Err(Error::new("node 0 runs no standind"));
        };
        Ok(Command::new(path.with_file_name("standin")))
    }
}
