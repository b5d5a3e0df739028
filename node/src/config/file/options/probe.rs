//! The options of `[[check]]` that say what it tests.

use standin_cluster::{FileProbe, HttpProbe, Probe, ProgramProbe};

use super::super::Test;
use super::super::option_values::{command, name, one_line, path, process};
use super::super::servers::{Server, Url};
use super::{Parsed, Spec};
use crate::config::toml_value::{InvalidValue, Value};

/// A check has exactly one of these options.
pub(crate) const KINDS: [&str; 5] = ["command", "process", "http", "tcp", "file"];

const INTEGER: &str = "a whole number";

/// Each kind comes before the options that refine it.
pub(super) const PROBE: &[Spec] = &[
    Spec::new("name")
        .takes("a name of at most 64 letters, digits, `-`, `_` and `.`, unique among the checks")
        .required("\"web\"")
        .says(&["The check's name in logs, status and metrics. A file may have up to 100 checks."])
        .read(|value, parsed| {
            let name = name(value)?;
            if let Some(line) = parsed.check_lines.get(&name) {
                return Err(InvalidValue::says(format!("another check is called `{name}`{}", parsed.see(*line))));
            }
            parsed.check_lines.insert(name.clone(), parsed.line);
            parsed.check().name = name;
            Ok(())
        }),
    Spec::new("command")
        .takes("a command for `/bin/sh`, or a list of a program and its arguments")
        .unset("none", "\"pg_isready -q\"")
        .says(&["The check fails if this command exits with a status other than 0. Its last 64 KiB of output are kept."])
        .read(|value, parsed| {
            parsed.check().test = match value.value.as_array() {
                Some(_) => Test::Other(Probe::Program(program(value)?)),
                None => Test::Command(command(value)?),
            };
            Ok(())
        }),
    Spec::new("user")
        .takes("a user, or \"user:group\"")
        .unset("root", "\"postgres\"")
        .says(&["With `command`: the user that runs it."])
        .read(|value, parsed| {
            let user = one_line(value, value.text()?)?;
            if user.split(':').count() > 2 || user.split(':').any(str::is_empty) {
                return Err(value.wrong("is not a user"));
            }
            let mut program = ProgramProbe::default();
            match &parsed.check().test {
                Test::Command(text) => (program.words, program.shell) = (vec![text.clone()], true),
                Test::Other(Probe::Program(given)) => program = given.clone(),
                // The options of the other kinds are read later, and report the conflict.
                Test::Process(_) | Test::Other(_) => {}
            }
            program.user = Some(user.into());
            parsed.check().test = Test::Other(Probe::Program(program));
            Ok(())
        }),
    Spec::new("process")
        .takes("a process name, as `ps -e` shows it")
        .unset("none", "\"nginx\"")
        .says(&[
            "The check fails while no process of this name is running. A stopped process does not count. The process's",
            "exit is detected immediately and counts as the first failure.",
        ])
        .read(|value, parsed| {
            begin(parsed, Test::Process(String::new()))?;
            process(value).map(|name| parsed.check().test = Test::Process(name))
        }),
    Spec::new("any-namespace")
        .takes_unquoted("true or false")
        .unset("they do not count", "false")
        .says(&["With `process`: whether processes in other network namespaces, such as containers, count too."])
        .read(|value, parsed| {
            let Test::Process(name) = parsed.check().test.clone() else { return Err(needs("process")) };
            if value.yes_no()? {
                parsed.check().test = Test::Other(Probe::ProcessAnywhere(name));
            }
            Ok(())
        }),
    Spec::new("http")
        .takes("a URL such as \"http://127.0.0.1:8080/health\"")
        .unset("none", "\"https://127.0.0.1:8443/health\"")
        .says(&[
            "The check sends a GET request to this URL, and fails without a complete response of at most 1 MiB. It",
            "follows no redirect and uses no proxy.",
        ])
        .read(|value, parsed| {
            begin(parsed, Test::Other(Probe::Http(Box::default())))?;
            let url = value.text()?.trim();
            Url::parse(url).map_err(|what| value.wrong(what))?;
            http(parsed).map(|probe| probe.url = url.into())
        }),
    Spec::new("status")
        .takes("a status code from 200 to 599, or a list of them")
        .unset("200 to 299", "[200, 429]")
        .says(&["With `http`: the status codes that pass."])
        .read(|value, parsed| {
            let code = |item: &Value<'_>| item.number(200..=599).map(|code| code as u16).map_err(|why| why.at(item));
            let statuses: Vec<_> = value.items().iter().map(code).collect::<Result<_, _>>()?;
            if statuses.is_empty() {
                return Err(InvalidValue::says("the list `status` is empty"));
            }
            http(parsed).map(|probe| probe.statuses = statuses)
        }),
    Spec::new("body")
        .takes("a text of 1 to 1000 bytes")
        .unset("any body", "\"ok\"")
        .says(&["With `http`: text that the response's body must contain."])
        .read(|value, parsed| match value.text()? {
            "" => Err(InvalidValue::says("this text is empty")),
            text if text.len() > 1_000 => Err(value.wrong("is too long")),
            text => http(parsed).map(|probe| probe.body = Some(text.into())),
        }),
    Spec::new("host")
        .takes("a host name, optionally with a port")
        .unset("the URL's host", "\"www.example.com\"")
        .says(&["With `http`: the Host header, and the name that the server's certificate must have."])
        .read(|value, parsed| {
            let host = value.text()?;
            Server::parse(host, Some(80)).map_err(|what| value.wrong(what))?;
            http(parsed).map(|probe| probe.host = Some(host.into()))
        }),
    Spec::new("ca-file")
        .takes("the absolute path of a file of PEM certificates")
        .unset("the system's certificate authorities", "\"/etc/standin/ca.pem\"")
        .says(&["With an https URL: the certificates to trust. A changed file takes effect within 10 s."])
        .read(|value, parsed| {
            let file = path(value)?.display().to_string();
            https(parsed).map(|probe| probe.ca_file = Some(file))
        }),
    Spec::new("verify")
        .takes_unquoted("true or false")
        .default("true")
        .says(&["With an https URL: whether the server's certificate is verified."])
        .read(|value, parsed| {
            let (verify, probe) = (value.yes_no()?, https(parsed)?);
            if !verify && probe.ca_file.is_some() {
                return Err(InvalidValue::says("`verify = false` would ignore this check's `ca-file`"));
            }
            probe.insecure = !verify;
            Ok(())
        }),
    Spec::new("tcp")
        .takes("a host and a port, such as \"127.0.0.1:5432\" or \"[::1]:5432\"")
        .unset("none", "\"127.0.0.1:5432\"")
        .says(&["The check fails unless this server accepts a TCP connection."])
        .read(|value, parsed| {
            let server = value.value.as_str().unwrap_or(value.written).trim();
            begin(parsed, Test::Other(Probe::Tcp(server.into())))?;
            Server::parse(server, None).map(drop).map_err(|what| value.wrong(what))
        }),
    Spec::new("file")
        .takes("an absolute path")
        .unset("none", "\"/run/app/ready\"")
        .says(&[
            "The check fails while this file does not exist. With `at-least` or `at-most` it tests the number at the",
            "start of the file instead; a missing file, or one without a number, counts as 0.",
        ])
        .read(|value, parsed| {
            begin(parsed, Test::Other(Probe::File(FileProbe::default())))?;
            let path = path(value)?.display().to_string();
            file(parsed).map(|probe| probe.path = path)
        }),
    Spec::new("at-least")
        .takes(INTEGER)
        .unset("no limit", "1")
        .says(&["With `file`: the lowest number that passes."])
        .read(|value, parsed| {
            file(parsed)?.at_least = Some(integer(value)?);
            Ok(())
        }),
    Spec::new("at-most")
        .takes(INTEGER)
        .unset("no limit", "100")
        .says(&["With `file`: the highest number that passes."])
        .read(|value, parsed| {
            let (most, probe) = (integer(value)?, file(parsed)?);
            if probe.at_least.is_some_and(|least| most < least) {
                return Err(value.wrong("is less than `at-least`"));
            }
            probe.at_most = Some(most);
            Ok(())
        }),
];

/// Sets the kind of the check before its value is validated, so that an invalid value is reported only once.
fn begin(parsed: &mut Parsed, test: Test) -> Result<(), InvalidValue> {
    let earlier = match std::mem::replace(&mut parsed.check().test, test) {
        Test::Command(text) if text.is_empty() => return Ok(()),
        Test::Other(Probe::Program(program)) if program.words.concat().is_empty() => {
            return Err(InvalidValue::says("this check has a `user`, which applies only to a `command`"));
        }
        Test::Command(_) | Test::Other(Probe::Program(_)) => "a `command`",
        Test::Process(_) | Test::Other(Probe::ProcessAnywhere(_)) => "a `process`",
        Test::Other(Probe::Http(_)) => "`http`",
        Test::Other(_) => "`tcp`",
    };
    Err(InvalidValue::says(format!("this check already has {earlier}")))
}

fn needs(kind: &str) -> InvalidValue {
    InvalidValue::says(format!("this option applies only to a check with `{kind}`"))
}

fn http(parsed: &mut Parsed) -> Result<&mut HttpProbe, InvalidValue> {
    let Test::Other(Probe::Http(probe)) = &mut parsed.check().test else { return Err(needs("http")) };
    Ok(probe)
}

fn https(parsed: &mut Parsed) -> Result<&mut HttpProbe, InvalidValue> {
    let probe = http(parsed)?;
    if Url::parse(&probe.url).is_ok_and(|url| !url.is_https) {
        return Err(InvalidValue::says("this option applies only to an https URL"));
    }
    Ok(probe)
}

fn file(parsed: &mut Parsed) -> Result<&mut FileProbe, InvalidValue> {
    let Test::Other(Probe::File(probe)) = &mut parsed.check().test else { return Err(needs("file")) };
    Ok(probe)
}

pub(super) fn program(value: &Value<'_>) -> Result<ProgramProbe, InvalidValue> {
    let mut program = ProgramProbe::default();
    for item in value.items() {
        let word = item.text().map_err(|why| why.at(&item))?;
        if word.contains('\0') || program.words.is_empty() && word.trim().is_empty() {
            return Err(item.wrong("is not valid here").at(&item));
        }
        program.words.push(word.into());
    }
    if program.words.is_empty() {
        Err(InvalidValue::says("the list `command` is empty"))
    } else {
        Ok(program)
    }
}

fn integer(value: &Value<'_>) -> Result<i64, InvalidValue> {
    let number = value.value.as_integer().ok_or_else(|| value.is_no(INTEGER))?;
    i64::from_str_radix(number.as_str(), number.radix()).map_err(|_| value.wrong("is too large"))
}
