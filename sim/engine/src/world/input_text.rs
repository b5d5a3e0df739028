//! A machine's inputs and effects in a few words.

use std::fmt::{Debug, Display};

use standin_base::host::{Done, Fact, Job, Placed, ScriptEnd};
use standin_base::machine::{Effect, Endpoint, How, Input, LinkId, LinkInput, Machine};

/// The part of an input or effect that only its protocol can describe.
pub enum Payload<'a, M: Machine> {
    Bytes(&'a [u8]),
    Job(&'a M::Job),
    Done(&'a M::Done),
    Fact(&'a M::Fact),
    Order(&'a M::Order),
}

/// What a page needs to know of a message beyond its words.
#[derive(Clone, Debug, Default)]
pub struct Envelope {
    /// What texts call its sender, if that is not the host's name.
    pub sender_id: Option<String>,
    /// Its part in an exchange whose reply may come long after the request.
    pub exchange: Option<Exchange>,
}

/// A reply answers the request that has the same key, and came from the reply's receiver.
#[derive(Clone, Copy, Debug)]
pub enum Exchange {
    Request(u64),
    Reply(u64),
}

/// The words for a payload.
pub type Describe<'a, M> = &'a dyn Fn(Payload<'_, M>) -> String;

/// `name` names a link.
pub fn input<M: Machine>(
    input: &Input<'_, M>,
    describe: Describe<'_, M>,
    name: &dyn Fn(LinkId) -> String,
) -> String {
    match input {
        Input::Wake => "woken".to_owned(),
        Input::Link(link, event) => {
            let text = match event {
                LinkInput::Opened { .. } => "connected".to_owned(),
                LinkInput::Accepted { from, .. } => format!("accepted from {}", endpoint(from)),
                LinkInput::Bytes(bytes) => describe(Payload::Bytes(bytes)),
                LinkInput::Drained => "everything is sent".to_owned(),
                LinkInput::Closed(why) => why.to_string(),
            };
            format!("{}: {text}", name(*link))
        }
        Input::Port(port, Ok(on)) => format!("port {}: listening on {}", port.0, endpoint(on)),
        Input::Port(port, Err(why)) => format!("port {}: {why}", port.0),
        Input::Job(job, done) => format!("job {}: {}", job.0, describe(Payload::Done(done))),
        Input::Fact(fact) => describe(Payload::Fact(fact)),
        Input::Order(order) => format!("order {}", describe(Payload::Order(order))),
    }
}

/// `name` names a link.
pub fn effect<M: Machine>(
    effect: &Effect<M>,
    describe: Describe<'_, M>,
    name: &dyn Fn(LinkId) -> String,
) -> String {
    match effect {
        Effect::Notice(notice) => notice.to_string(),
        Effect::Send { link, bytes } => {
            format!("send to {}: {}", name(*link), describe(Payload::Bytes(bytes)))
        }
        Effect::Dial { link, to, .. } => format!("dial {to} as link {}", link.0),
        Effect::Close { link, how: How::Orderly } => format!("close link {}", link.0),
        Effect::Close { link, how: How::Abort } => format!("reset link {}", link.0),
        Effect::Start { job, what } => format!("start job {}: {}", job.0, describe(Payload::Job(what))),
        Effect::Cancel { job } => format!("cancel job {}", job.0),
        Effect::Listen { port, on } => format!("listen on {} as port {}", endpoint(on), port.0),
        Effect::Unlisten { port } => format!("close port {}", port.0),
        Effect::Exit { status } => format!("exit with status {status}"),
    }
}

fn endpoint(endpoint: &Endpoint) -> String {
    match endpoint {
        Endpoint::Tcp(address) => address.to_string(),
        Endpoint::Unix(path) if path.is_empty() => "a local client".to_owned(),
        Endpoint::Unix(path) => path.to_string(),
    }
}

pub(super) fn host_job(job: &Job) -> String {
    match job {
        Job::ReadFile { name } => format!("read {name}"),
        Job::WriteFile { name, content } => format!("write {name}: {}", text_or_size(content)),
        Job::KeepSettings { .. } => "store the settings".to_owned(),
        Job::ListScripts { directory } => format!("list the scripts in {directory}"),
        Job::RunScript { path, event, arguments, .. } => {
            arguments.iter().fold(format!("run {path} {event}"), |text, word| text + " " + word)
        }
        Job::AddAddress(place) => format!("add {}", placed(place)),
        Job::DropAddress(place) => format!("remove {}", placed(place)),
        Job::Announce { interface, address } => format!("announce {address} on {interface}"),
        Job::Tickle { from, to } => format!("tickle {to} from {from}"),
        Job::HoldLock { name } => format!("lock {name}"),
    }
}

pub(super) fn host_done(done: &Done) -> String {
    match done {
        Done::Read(Ok(content)) => format!("read {}", text_or_size(content)),
        Done::Read(Err(why)) | Done::Scripts(Err(why)) => why.to_string(),
        Done::Wrote(end) => result(end),
        Done::Kept(end) => result(end),
        Done::Scripts(Ok(scripts)) => format!("scripts found: {}", scripts.len()),
        Done::Script(ScriptEnd::Failed(status)) => format!("script exited with status {status}"),
        Done::Script(end) => format!("script {}", variant(end)),
        Done::Address(end) => result(&end.as_ref().map_err(|why| variant(why))),
        Done::Announced => "announced".to_owned(),
        Done::Lock(state) => format!("lock {}", variant(state)),
    }
}

/// What any host observes.
pub fn host_fact(fact: &Fact) -> String {
    match fact {
        Fact::Interface { name, up, .. } => format!("{name} is {}", if *up { "up" } else { "down" }),
        Fact::InterfaceGone { name } => format!("{name} is gone"),
        Fact::Appeared(place) => format!("the kernel has {}", placed(place)),
        Fact::Vanished(place) => format!("the kernel no longer has {}", placed(place)),
        Fact::TimeOfDay { .. } => "the time of day".to_owned(),
        Fact::Woke { slept } => format!("resumed after {slept}"),
        Fact::Spent(_) => "memory and CPU usage".to_owned(),
    }
}

/// `10.1.0.10/24 on eth1`
pub fn placed(Placed { interface, address, prefix }: &Placed) -> String {
    format!("{address}/{prefix} on {interface}")
}

/// `done`, or `failed: disk full`.
pub fn result<T>(result: &Result<T, impl Display>) -> String {
    result.as_ref().map_or_else(|why| format!("failed: {why}"), |_| "done".to_owned())
}

/// Text on one line, and the size of anything else.
pub fn text_or_size(bytes: &[u8]) -> String {
    if !bytes.is_empty() && bytes.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace()) {
        String::from_utf8_lossy(bytes).split_whitespace().collect::<Vec<_>>().join(" ")
    } else {
        format!("{} byte{}", bytes.len(), if bytes.len() == 1 { "" } else { "s" })
    }
}

/// The name of an enum's variant as words, without its fields: `read node list`.
pub fn variant(value: &dyn Debug) -> String {
    let mut words = String::new();
    for letter in format!("{value:?}").chars().take_while(char::is_ascii_alphanumeric) {
        if letter.is_ascii_uppercase() && !words.is_empty() {
            words.push(' ');
        }
        words.push(letter.to_ascii_lowercase());
    }
    words
}
