//! What the packages' scripts decide, on a host that is a directory. `xtask/package/upgrade-trial` uses real hosts.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The relevant fields of `check --json` and `status --json`, as 0.8.0 prints them.
const WITH_KEY: &str = r#"{"key":"/etc/standin/key","right":true,"warnings":[],"wrong":[]}"#;
const WITH_WARNING: &str = r#"{"key":"/etc/standin/key","right":true,"warnings":["any"],"wrong":[]}"#;
const WITHOUT_KEY: &str = r#"{"key":null,"right":true,"warnings":[],"wrong":[]}"#;
const INVALID: &str = r#"{"key":null,"right":false,"warnings":[],"wrong":["any"]}"#;
const STATUS: &str =
    r#"{"key":{"accept_without_key":false,"file":"/key"},"nodes":[{"version":"0.8.0"}],"version":1}"#;

struct Host(PathBuf);

impl Host {
    /// A host on which a daemon of 0.8.0 runs with a key.
    fn new(name: &str) -> Self {
        let host = Self(Path::new(env!("CARGO_TARGET_TMPDIR")).join("package-scripts").join(name));
        let _ = fs::remove_dir_all(&host.0);
        let programs = ["systemctl", "deb-systemd-invoke", "systemd-detect-virt", "standin", "getent"];
        let others = ["proc/1/exe", "usr/lib/standin/witness-files"].map(String::from);
        for path in programs.map(|name| format!("bin/{name}")).into_iter().chain(others) {
            symlink(xtask::root().join("xtask/tests/xtask/fake-host"), host.place(&path)).unwrap();
        }
        host.put("run/systemd/system/any", "").put("version", "standind 0.8.0 (aa9f721d)");
        host.put("etc/standin/standin.toml", "").put("services/standin/running", "");
        host.put("services/standin/check", WITH_KEY).put("services/standin/status", STATUS);
        host
    }

    fn place(&self, path: &str) -> PathBuf {
        let path = self.0.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        path
    }

    fn put(&self, path: &str, text: &str) -> &Self {
        fs::write(self.place(path), text).unwrap();
        self
    }

    fn remove(&self, path: &str) {
        fs::remove_file(self.0.join(path)).unwrap();
    }

    fn mode(&self, path: &str) -> u32 {
        fs::metadata(self.0.join(path)).unwrap().permissions().mode() & 0o777
    }

    fn has_restarted(&self, service: &str) -> bool {
        self.0.join("services").join(service).join("restarted").exists()
    }

    /// Makes a copy of a script whose paths lead into this directory.
    fn copy(&self, script: &str, to: &str) {
        let mut text = fs::read_to_string(xtask::root().join("xtask/package").join(script)).unwrap();
        for path in ["/etc/", "/run/", "/proc/", "/usr/lib/", "/var/lib/standin$"] {
            text = text.replace(path, &format!(".{path}"));
        }
        self.put(to, &text.replace("PATH=", "PATH=./bin:"));
    }

    /// Runs such a copy. Returns whether it succeeds, and its standard error.
    fn run(&self, script: &str, argument: &str, variables: &[(&str, &str)]) -> (bool, String) {
        self.copy(script, script);
        let mut shell = Command::new("sh");
        shell.args([script, argument]).envs(variables.iter().copied()).current_dir(&self.0);
        let output = shell.output().unwrap();
        (output.status.success(), String::from_utf8(output.stderr).unwrap())
    }

    #[track_caller]
    fn assert_refused(&self, words: &str) {
        let (succeeds, said) = self.run("preinst", "upgrade", &[]);
        assert!(!succeeds && said.contains(words), "{said}");
    }

    #[track_caller]
    fn assert_accepted(&self) {
        assert_eq!(self.run("preinst", "upgrade", &[]), (true, String::new()));
    }

    #[track_caller]
    fn assert_warned(&self, words: &str) {
        let (succeeds, said) = self.run("preinst", "upgrade", &[]);
        assert!(succeeds && said.contains(&format!("warning: {words}")), "{said}");
    }

    /// The steps after unpacking, which must always succeed. Returns their standard error.
    #[track_caller]
    fn finish(&self, step: &str) -> String {
        self.copy("preinst", "usr/lib/standin/preinst");
        let (succeeds, said) = self.run("lifecycle", step, &[]);
        assert!(succeeds, "{said}");
        said
    }
}

#[test]
fn a_file_without_a_key_is_refused_if_its_service_runs_or_is_enabled() {
    let host = Host::new("no-key");
    host.assert_accepted();
    host.put("services/standin/check", WITHOUT_KEY).assert_refused("has no `key-file`");
    host.remove("services/standin/running");
    host.assert_accepted();
    host.put("services/standin/enabled", "").assert_refused("standin apply");
    host.put("services/standin/check", INVALID).assert_accepted();
}

#[test]
fn the_printed_command_makes_the_key_the_first_line() {
    let host = Host::new("key-line");
    host.put("services/standin/check", WITHOUT_KEY).remove("etc/standin/standin.toml");
    symlink("linked", host.place("etc/standin/standin.toml")).unwrap();
    for (before, rest) in [("", ""), ("[a]\n", "[a]\n"), ("\u{feff}[a]\n", "[a]\n")] {
        let (_, said) = host.put("etc/standin/linked", before).run("preinst", "upgrade", &[]);
        let command = said.lines().find(|line| line.contains("sudo ")).unwrap().replace("sudo ", "");
        assert!(
            Command::new("sh").args(["-c", &command]).current_dir(&host.0).output().unwrap().status.success()
        );
        let after = fs::read_to_string(host.place("etc/standin/linked")).unwrap();
        assert_eq!(after, format!("key-file = \"./etc/standin/key\"\n{rest}"));
    }
}

#[test]
fn a_running_pair_without_beacons_is_refused_unless_its_file_turns_them_off() {
    let host = Host::new("no-beacons");
    let status = |reaches: &str, protected: bool, up: bool| {
        format!(
            r#"{{"beacons":[{{"interface":"eth0","problem":null,"reaches":[{reaches}]}}],"nodes":[{{"paths":[{{"up":false}}],"up":{up},"version":"0.8.0"}}],"protected":{protected}}}"#
        )
    };
    host.put("services/standin/status", &status("1", true, true)).assert_accepted();
    host.put("services/standin/status", &status("", false, false)).assert_accepted();
    host.put("services/standin/status", &status("", false, true)).assert_refused("`beacons = false`");
    host.put("etc/standin/standin.toml", "beacons = false\n").assert_accepted();
    host.put("etc/standin/standin.toml", "# beacons = false\n").assert_refused("add a witness");
    host.put("var/lib/standin/beacons", "").assert_accepted();
}

#[test]
fn an_instance_without_a_key_is_refused() {
    let host = Host::new("instance");
    host.put("etc/standin/instances/my-db/standin.toml", "").put("services/standin@my-db/check", WITHOUT_KEY);
    host.assert_accepted();
    host.put("services/standin@my-db/enabled", "").assert_refused("standin@my-db: ");
}

#[test]
fn accepting_nodes_without_a_key_is_refused_in_each_spelling_and_file() {
    let host = Host::new("accept");
    host.put("services/standin/check", WITH_WARNING);
    for path in ["etc/standin/standin.toml", "etc/standin/standin.d/the key.toml"] {
        for line in [
            "accept-without-key=true",
            "\u{feff}'accept-without-key' = true\r\n",
            "\t\"accept-without-key\"\t= true # on",
        ] {
            host.put(path, line).assert_refused("`accept-without-key = true`");
        }
        for line in [
            "# accept-without-key = true",
            "accept-without-key = false # true",
            "a = 'accept-without-key = true'",
        ] {
            host.put(path, line).assert_accepted();
        }
    }
    for ignored in ["a.toml.bak", ".a.toml", "#a.toml"] {
        host.put(&format!("etc/standin/standin.d/{ignored}"), "accept-without-key = true");
    }
    host.assert_accepted();
}

#[test]
fn a_key_that_the_daemon_has_not_loaded_is_refused() {
    let host = Host::new("not-loaded");
    for status in [STATUS.replace("\"/key\"", "null"), STATUS.replace("false", "true")] {
        host.put("services/standin/status", &status).assert_refused("still accepts nodes without a key");
    }
}

#[test]
fn a_daemon_before_0_8_0_is_refused_here_or_on_a_peer() {
    let host = Host::new("obsolete");
    host.put("version", "standind 0.10.7.1").assert_accepted();
    for version in ["0.7.0", "0.6.0 or earlier"] {
        host.put("services/standin/status", &STATUS.replace("0.8.0", version))
            .assert_refused("another node's daemon");
    }
    host.put("version", "standind 0.7.0 (21261796)").assert_refused("standin: the running daemon is older");
    host.remove("services/standin/running");
    host.put("services/standin/enabled", "").assert_accepted();
    host.put("services/standin-ctdb/running", "").assert_refused("standin-ctdb: the running daemon is older");
}

#[test]
fn settings_that_others_can_write_are_refused_only_if_claims_need_them() {
    let host = Host::new("settings");
    let set_mode = |mode| {
        for path in ["etc/standin/aws", "etc/standin/notify.conf"] {
            fs::set_permissions(host.put(path, "").place(path), Permissions::from_mode(mode)).unwrap();
        }
    };
    set_mode(0o664);
    host.assert_accepted();
    host.put("etc/standin/standin.toml", "start = '/usr/lib/standin/notify start'");
    let (succeeds, said) = host.run("preinst", "upgrade", &[]);
    assert!(succeeds && said.contains("chmod go-w ./etc/standin/notify.conf"), "{said}");
    host.put("etc/standin/standin.d/a.toml", "take = '/usr/lib/standin/claim-aws take'");
    host.assert_refused("chmod go-w ./etc/standin/aws");
    set_mode(0o644);
    host.assert_accepted();
}

#[test]
fn a_fallback_on_the_guard_is_refused_until_the_file_names_a_fence() {
    let check = |fence: &str| WITH_KEY.replacen('{', &format!(r#"{{"fence":{fence},"#), 1);
    let fallback = check(r#"{"uses":"guard","why":"CAP_SYS_ADMIN is missing"}"#);
    let host = Host::new("fence");
    host.put("services/standin/check", &fallback).assert_accepted();
    host.put("etc/standin/standin.toml", "[[address]]\n").assert_refused(r#"fence = "kernel""#);

    for fence in ["packets", "guard", "kernel"] {
        let chosen = check(&format!(r#"{{"uses":"{fence}","why":null}}"#));
        host.put("services/standin/check", &chosen).assert_accepted();
    }

    // Only the package manager lacks the capability.
    let fenced = STATUS.replacen('{', r#"{"fence":{"uses":"packets","why":null},"#, 1);
    host.put("services/standin/check", &fallback).put("services/standin/status", &fenced).assert_accepted();

    host.remove("services/standin/running");
    host.put("services/standin/enabled", "").assert_refused("cannot use the packet fence");
}

const PROCESS_CHECK: &str = "[[check]]\nname = \"web\"\nprocess = \"nginx\"\n";
const NAMESPACE_STEP: &str = "    any-namespace = true\n";

/// `checks.json` as 0.8.0 writes it.
fn check_states(up: &str) -> String {
    let state = |name: &str, up: &str| {
        format!(
            r#"{{"name":"{name}","up":{up},"serves_last":false,"failures":0,"successes":2,"failure":""}}"#
        )
    };
    format!("[{},{}]\n", state("web", up), state("other", "true"))
}

#[test]
fn a_process_that_was_found_only_in_a_container_is_refused() {
    let host = Host::new("namespace");
    for (more, up, is_refused) in [
        ("", "false", false),
        ("", "null", false),
        ("any-namespace = true", "true", false),
        ("any-namespace = false", "true", false),
        ("invert = true", "true", false),
        ("invert = true", "false", true),
        ("", "true", true),
    ] {
        host.put("etc/standin/standin.toml", &format!("{PROCESS_CHECK}{more}"));
        let (succeeds, said) =
            host.put("run/standin/checks.json", &check_states(up)).run("preinst", "2", &[]);
        assert_eq!(
            (!succeeds, said.contains(NAMESPACE_STEP)),
            (is_refused, !more.starts_with("any-namespace")),
            "{more} {up}: {said}"
        );
    }
    assert!(host.run("preinst", "upgrade", &[("STANDIN_FORCE_UPGRADE", "1")]).0);

    host.put("var/lib/standin/host-processes/nginx", "").assert_accepted();
    host.put("etc/standin/standin.toml", &PROCESS_CHECK.replace("nginx", "Php_fpm-8.2: é pool"));
    host.assert_refused("check web finds `Php_fpm-8.2: é pool`");
    host.put("var/lib/standin/host-processes/Php_fpm-8%2E2%3A%20%C3%A9", "").assert_accepted();

    // A later release keeps no such files.
    host.put("etc/standin/standin.toml", &PROCESS_CHECK.replace("nginx", "haproxy"));
    host.put("usr/lib/standin/preinst", "that of another release").assert_accepted();
}

#[test]
fn a_process_check_is_found_in_each_spelling() {
    let host = Host::new("namespace-spellings");
    host.put("run/standin/checks.json", &check_states("true"));
    for text in [
        "\u{feff}[[ check ]]\r\n'process'='nginx' # it's\r\n\"name\"\t= \"\"\"\r\nweb\"\"\"\r\n# any-namespace = true",
        "check = [{ name = 'other', process = 'a', any-namespace = true }, { name = 'web', process = 'nginx' }]",
        "[[check]]\nname = 'web'\nprocess = 'nginx'\n[[check]]\nname = 'other'\nprocess = 'a'\nany-namespace = true",
    ] {
        host.put("etc/standin/standin.d/a.toml", text).assert_refused("check web finds `nginx`");
    }
    for text in [
        "[[check]]\nname = 'web'\ncommand = 'true' # process = 'nginx'",
        "[[check]]\nname = 'web'\ncommand = \"\"\"\necho \"\\\"\"\nprocess='nginx'\n\"\"\"",
        "[[check]]\nname = 'web'\ncommand = '''\necho 'a'\nprocess=nginx\n'''",
        "[[check]]\n'any-namespace' = true\nname = 'web'\nprocess = 'nginx'",
    ] {
        host.put("etc/standin/standin.d/a.toml", text).assert_accepted();
    }
    host.put("etc/standin/standin.d/a.toml", &PROCESS_CHECK.replace("web", "w.b")).assert_warned("check w.b");
}

#[test]
fn a_standby_that_has_never_run_the_process_gets_a_warning() {
    let host = Host::new("namespace-standby");
    host.put("etc/standin/standin.toml", &format!("{PROCESS_CHECK}only-on-holder = true"));
    host.put("run/standin/checks.json", &check_states("null")).assert_warned("check web looks for `nginx`");
    host.put("var/lib/standin/host-processes/nginx", "").assert_accepted();
}

#[test]
fn a_process_that_runs_on_the_host_needs_no_mark() {
    let host = Host::new("namespace-own");
    let start = |id: &str, name: &str, network: &str| {
        host.put(&format!("proc/{id}/comm"), &format!("{name}\n"));
        symlink(network, host.place(&format!("proc/{id}/ns/net"))).unwrap();
    };
    host.remove("services/standin/running");
    host.put("services/standin/enabled", "");
    host.put(
        "services/standin/check",
        &WITH_KEY.replacen('{', r#"{"checks":[{"name":"web","up":true}],"#, 1),
    );
    host.put("etc/standin/standin.toml", &PROCESS_CHECK.replace("nginx", "a-rather-long-name"));

    start("self", "sh", "net:[1]");
    start("20", "a-rather-long-n", "net:[2]");
    start("21", "another", "net:[1]");
    host.assert_refused("check web finds");
    start("22", "a-rather-long-n", "net:[1]");
    host.assert_accepted();
}

#[test]
fn a_process_check_without_a_state_is_tried() {
    let host = Host::new("namespace-stopped");
    let check = |up: bool| {
        let checks = format!(r#"{{"checks":[{{"name":"web","result":"a \"}}\" b","up":{up}}}],"#);
        WITH_KEY.replacen('{', &checks, 1)
    };
    host.put("etc/standin/instances/db/standin.toml", PROCESS_CHECK);
    host.put("services/standin@db/check", &check(true)).assert_accepted();
    host.put("services/standin@db/enabled", "").assert_refused("standin@db: check web");
    host.put("services/standin@db/check", &check(false)).assert_warned("check web");
    // The daemon runs, but does not list the check.
    host.put("services/standin@db/running", "").put("run/standin@db/checks.json", "[]");
    host.put("services/standin@db/check", &check(true)).assert_refused("standin@db: check web");
    host.put("var/lib/standin/instances/db/host-processes/nginx", "").assert_accepted();
}

#[test]
fn only_an_upgrade_of_a_real_host_is_refused() {
    let host = Host::new("guards");
    host.put("services/standin/check", WITHOUT_KEY);
    for (argument, succeeds) in [("install", true), ("abort-upgrade", true), ("1", true), ("2", false)] {
        assert_eq!(host.run("preinst", argument, &[]).0, succeeds, "{argument}");
    }
    for (variable, value, succeeds) in [
        ("STANDIN_FORCE_UPGRADE", "1", true),
        ("STANDIN_FORCE_UPGRADE", "0", false),
        ("DPKG_ROOT", "/image", true),
    ] {
        assert_eq!(host.run("preinst", "upgrade", &[(variable, value)]).0, succeeds, "{variable}={value}");
    }
    host.put("chroot", "").assert_accepted();
    host.remove("chroot");

    fs::copy(host.place("preinst"), host.place("usr/lib/standin/preinst")).unwrap();
    host.assert_accepted();
    host.put("usr/lib/standin/preinst", "that of another release").assert_refused("`key-file`");

    fs::remove_dir_all(host.place("run/systemd")).unwrap();
    host.put("services/standin/enabled", "").assert_accepted();
}

#[test]
fn a_daemon_that_the_majority_needs_keeps_running() {
    let host = Host::new("majority");
    host.put("services/standin/stop-ends-quorum", "true").put("services/standin@web/running", "");
    let said = host.finish("upgraded");
    assert!(said.contains("its majority") && said.ends_with("run: systemctl restart standin\n"), "{said}");
    assert!(!host.has_restarted("standin") && host.has_restarted("standin@web"));

    host.put("services/standin/stop-ends-quorum", "false");
    assert_eq!(host.finish("upgraded"), "");
    assert!(host.has_restarted("standin"));
}

#[test]
fn only_an_error_of_the_check_prevents_a_restart() {
    let host = Host::new("check");
    host.put("services/standin/check", "the error").put("services/standin/check.fails", "");
    assert!(host.finish("upgraded").contains("the error") && !host.has_restarted("standin"));

    host.remove("services/standin/check.fails");
    host.put("services/standin/check.stderr", "chown root /check");
    assert_eq!(host.finish("upgraded"), "chown root /check");
    assert!(host.has_restarted("standin"));
}

#[test]
fn other_users_cannot_read_the_configuration() {
    let host = Host::new("modes");
    host.remove("etc/standin/standin.toml");
    host.finish("installed");
    assert_eq!(host.mode("etc/standin/standin.toml"), 0o600);

    let files = [
        ("etc/standin/standin.toml", 0o644, 0o640),
        ("etc/standin/standin.d/a b.toml", 0o666, 0o660),
        ("etc/standin/instances/web/standin.toml", 0o604, 0o600),
        ("etc/standin/instances/web/standin.d/a.toml", 0o644, 0o640),
        ("etc/standin/standin.d/check.sh", 0o755, 0o755),
    ];
    for (path, before, _) in files {
        fs::set_permissions(host.put(path, "").place(path), Permissions::from_mode(before)).unwrap();
    }
    host.finish("upgraded");
    for (path, _, after) in files {
        assert_eq!(host.mode(path), after, "{path}");
    }
}

/// A host on which `standin-ctdb` is enabled, and has this event script.
fn ctdb_host(name: &str, script: &str, mode: u32) -> Host {
    let host = Host::new(name);
    host.put("services/standin-ctdb/enabled", "").put(script, "");
    fs::set_permissions(host.place(script), Permissions::from_mode(mode)).unwrap();
    host
}

const NFS_SCRIPT: &str = "etc/ctdb/events/legacy/60.nfs.script";
const CTDB_DEFAULTS: &str = "etc/default/standin-ctdb";

#[test]
fn an_enabled_script_with_records_is_refused_only_in_ctdb_mode() {
    for name in ["49.winbind", "50.samba", "60.nfs"] {
        let script = format!("etc/ctdb/events/legacy/{name}.script");
        ctdb_host("records", &script, 0o655).assert_accepted();
        let host = ctdb_host("records", &script, 0o755);
        host.assert_refused(&format!("{name}.script is enabled"));
        // Samba beside ctdbd.
        host.remove("services/standin-ctdb/enabled");
        host.assert_accepted();
    }
    ctdb_host("records", "etc/ctdb/events/legacy/06.nfs.script", 0o755).assert_accepted();
}

#[test]
fn a_script_with_records_is_found_behind_a_link_and_in_another_base() {
    let host = ctdb_host("records-elsewhere", "stock/60.nfs.script", 0o755);
    symlink(host.place("stock/60.nfs.script"), host.place("other/events/legacy/75.files.script")).unwrap();
    host.assert_accepted();
    for line in ["OPTIONS=\"--quorum --base other\"", "OPTIONS=--base=other", "CTDB_BASE='other'"] {
        host.put(CTDB_DEFAULTS, line).assert_refused("75.files.script is enabled");
    }
}

#[test]
fn the_variable_or_the_flag_permits_a_script_with_records() {
    let host = ctdb_host("records-permitted", NFS_SCRIPT, 0o755);
    for text in
        ["STANDIN_WITHOUT_RECORDS=1", " STANDIN_WITHOUT_RECORDS=\"1\"\r\n", "OPTIONS='--without-records'"]
    {
        host.put(CTDB_DEFAULTS, text).assert_accepted();
    }
    for text in ["# STANDIN_WITHOUT_RECORDS=1", "STANDIN_WITHOUT_RECORDS=1\nSTANDIN_WITHOUT_RECORDS=0"] {
        host.put(CTDB_DEFAULTS, text).assert_refused("60.nfs.script is enabled");
    }
}

#[test]
fn the_printed_command_permits_a_script_with_records() {
    let host = ctdb_host("records-command", NFS_SCRIPT, 0o755);
    let (_, said) = host.put(CTDB_DEFAULTS, "OPTIONS=--quorum").run("preinst", "upgrade", &[]);
    let command = said.lines().find(|line| line.contains("sudo tee")).unwrap().replace("sudo ", "");
    assert!(
        Command::new("sh").args(["-c", &command]).current_dir(&host.0).output().unwrap().status.success()
    );
    host.assert_accepted();
}

#[test]
fn a_forced_upgrade_does_not_restart_a_daemon_beside_a_script_with_records() {
    let host = ctdb_host("records-forced", NFS_SCRIPT, 0o755);
    host.put("services/standin-ctdb/running", "");
    assert!(host.finish("upgraded").contains("60.nfs.script is enabled"));
    assert!(!host.has_restarted("standin-ctdb"));

    host.put(CTDB_DEFAULTS, "STANDIN_WITHOUT_RECORDS=1").finish("upgraded");
    assert!(host.has_restarted("standin-ctdb"));
}

/// Asserts that the file is refused, and that the printed command turns it into `converted`, which is accepted.
#[track_caller]
fn assert_converted(host: &Host, path: &str, saved: &[u8], converted: &str) {
    fs::write(host.place(path), saved).unwrap();
    fs::set_permissions(host.place(path), Permissions::from_mode(0o600)).unwrap();
    let (succeeds, said) = host.run("preinst", "upgrade", &[]);
    assert!(!succeeds && said.contains(path), "{said}");

    let command = said.lines().find_map(|line| line.strip_prefix("    sudo ")).unwrap();
    assert!(Command::new("sh").args(["-c", command]).current_dir(&host.0).status().unwrap().success());
    assert_eq!(fs::read_to_string(host.place(path)).unwrap(), converted);
    assert_eq!(host.mode(path), 0o600);
    host.assert_accepted();
}

/// A host with every kind of service, whose key is in the file `the key`.
fn host_with_all_files(name: &str) -> Host {
    let host = Host::new(name);
    host.put("services/standin/check", &WITH_KEY.replace("/etc/standin/key", "./the key"));
    host.put("services/standin-ctdb/enabled", "").put("services/standin-witness/enabled", "");
    host
}

#[test]
fn utf_16_is_refused_and_the_printed_command_converts_it() {
    let host = host_with_all_files("utf-16");
    let text = "# größer\n";
    let marked = format!("\u{feff}{text}");
    for (path, text_as_saved, order) in [
        ("etc/standin/standin.toml", marked.as_str(), u16::to_le_bytes as fn(u16) -> [u8; 2]),
        ("etc/standin/standin.d/it's.toml", &marked, u16::to_be_bytes),
        ("etc/standin/witness.toml", text, u16::to_le_bytes),
        ("the key", text, u16::to_be_bytes),
        ("etc/ctdb/nodes", &marked, u16::to_le_bytes),
        ("etc/ctdb/script.options", &marked, u16::to_le_bytes),
    ] {
        let saved: Vec<u8> = text_as_saved.encode_utf16().flat_map(order).collect();
        assert_converted(&host, path, &saved, text);
    }
}

#[test]
fn no_break_spaces_are_refused_only_where_they_stood_for_blanks() {
    let host = host_with_all_files("no-break");
    let kept = "\"\\\"#\u{a0}\", '\u{a0}'";
    let saved = format!("a\u{a0}=\u{a0}[{kept}]\u{a0}#\u{a0}\n");
    assert_converted(&host, "etc/standin/standin.toml", saved.as_bytes(), &format!("a = [{kept}] #\u{a0}\n"));

    let saved = "#\u{a0}\n10.0.0.9/24\u{a0}eth0\n";
    assert_converted(&host, "etc/ctdb/public_addresses", saved.as_bytes(), "#\u{a0}\n10.0.0.9/24 eth0\n");
}

#[test]
fn a_key_file_that_is_not_plain_utf_8_is_refused() {
    let host = host_with_all_files("key-encoding");
    assert_converted(&host, "the key", b"# caf\xe9\n0123\n", "# caf\n0123\n");
    assert_converted(&host, "the key", b"# a\0\n0123\n", "# a\n0123\n");
    assert_converted(&host, "the key", "\u{feff}\u{feff}0123\n".as_bytes(), "0123\n");
}

#[test]
fn files_that_this_release_reads_are_accepted() {
    let host = host_with_all_files("utf-8");
    for path in ["etc/standin/standin.toml", "the key", "etc/ctdb/nodes"] {
        host.put(path, "\u{feff}# größer \u{fffd}\r\n");
    }
    fs::write(host.place("etc/ctdb/public_addresses"), b"# caf\xe9\n").unwrap();
    host.assert_accepted();
}
