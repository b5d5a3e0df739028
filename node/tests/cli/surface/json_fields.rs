//! The JSON fields of commands that need no daemon.

use std::process::Command;

use standin_testbed::CommandOutput;

use crate::STANDIN;
use crate::common::folder::Folder;
use crate::frozen::{Entries, List, json, verify};

#[test]
fn json_fields_of_commands_without_a_daemon_stay() {
    let directory = Folder::new("surface-offline");
    directory.write(
        "standin.toml",
        "nodes = ['10.0.0.1', '10.0.0.2']\nkey-file = '/etc/standin/key'\n[[address]]\naddress = '192.0.2.10/24'\ninterface = 'eth0'\n",
    );
    directory.write("keepalived.conf", include_str!("../../import/configurations/director/keepalived.conf"));
    let mut fields = Entries::new();
    for line in [
        "check standin.toml --no-host",
        "key key",
        "import keepalived.conf --nodes 10.0.0.1,10.0.0.2,10.0.0.3",
    ] {
        let mut command = Command::new(STANDIN);
        command.args(line.split(' ')).arg("--json").current_dir(directory.path());
        let output = CommandOutput::from(command.output().unwrap());
        let value = json::values(&output.out).pop().unwrap_or_else(|| panic!("standin {line}: {output:?}"));
        json::add_fields(&mut fields, line.split(' ').next().unwrap(), &value, &[]);
    }
    verify([List::open("standin.offline.json").compare(&fields)]);
}
