//! Beds whose daemons go by a `standin.toml`.

use std::ffi::OsString;
use std::net::IpAddr;
use std::path::PathBuf;
use std::process::Command;

use crate::shell::{io, run};
use crate::switch::private_address;
use crate::{Error, Program, Result, Testbed, files};

impl Testbed {
    /// The file of a new user: these options, nodes and addresses.
    pub fn cluster_file(&self, options: &str) -> String {
        let nodes: Vec<String> = (0..self.len()).map(private_address).collect();
        let address = |one| format!("[[address]]\naddress = \"{one}/16\"\ninterface = \"eth1\"\n");
        format!("nodes = {nodes:?}\n{options}\n{}", self.addresses().iter().map(address).collect::<String>())
    }

    /// Every daemon goes by this file from its next start.
    ///
    /// # Errors
    ///
    /// The file cannot be written.
    pub fn go_by(&mut self, text: &str) -> Result<()> {
        (0..self.len()).try_for_each(|node| files::put(&self.folder(node).join("etc/standin.toml"), text))?;
        self.set_arguments(&["--config", "/etc/ctdb/standin.toml"])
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

    /// Gives every node one new key, and returns the option that names it.
    ///
    /// # Errors
    ///
    /// The key cannot be made or copied.
    pub fn make_key(&self) -> Result<&'static str> {
        let key = |node| self.folder(node).join("etc/key");
        run(self.standin()?.args([OsString::from("key"), key(0).into()]))?;
        (1..self.len()).try_for_each(|node| io(&key(node), std::fs::copy(key(0), key(node))).map(drop))?;
        Ok("key-file = \"/etc/ctdb/key\"")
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
