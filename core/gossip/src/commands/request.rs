//! A request on its way, and what it is answered with.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use standin_base::machine::{LinkId, Outbox};
use standin_base::time::Instant;

use super::super::machine::Gossip;
use super::super::resp::{ReplyWriter, Resp, number};

/// A request on its way.
pub(super) struct Request<'a> {
    pub(super) now: Instant,
    pub(super) out: &'a mut Outbox<Gossip>,
    pub(super) link: LinkId,
    pub(super) words: &'a [Vec<u8>],
    /// Where the answer goes.
    pub(super) bytes: &'a mut Vec<u8>,
    pub(super) resp: Resp,
}

/// Why a request is not done: the text of the error that the client is told, its code first.
pub(super) struct Refusal(pub(super) String);

/// Any text is a refusal with the usual code.
impl<T: fmt::Display> From<T> for Refusal {
    fn from(text: T) -> Self {
        Self(format!("ERR {text}"))
    }
}

/// A command has written its answer, or it is refused and has written nothing.
pub(super) type Outcome<T = ()> = Result<T, Refusal>;

pub(super) const SYNTAX_ERROR: &str = "syntax error";
pub(super) const NOT_AN_INTEGER: &str = "value is not an integer or out of range";

pub(super) fn refuse<T>(text: impl fmt::Display) -> Outcome<T> {
    Err(text.into())
}

/// For a text that begins with a code of its own: `NOAUTH …`.
pub(super) fn refuse_with_code<T>(text: impl Into<String>) -> Outcome<T> {
    Err(Refusal(text.into()))
}

impl<'a> Request<'a> {
    /// A word of the request, empty if there is none.
    pub(super) fn word(&self, at: usize) -> &'a [u8] {
        self.words.get(at).map_or(&[], Vec::as_slice)
    }

    /// A word as an error repeats it.
    pub(super) fn text(&self, at: usize) -> Cow<'a, str> {
        shown(self.word(at))
    }

    pub(super) fn number(&self, at: usize) -> Outcome<i64> {
        Ok(number(self.word(at)).ok_or(NOT_AN_INTEGER)?)
    }

    /// A word that is a timeout, in milliseconds.
    pub(super) fn timeout(&self, at: usize) -> Outcome<u64> {
        let millis = number(self.word(at)).ok_or("timeout is not an integer or out of range")?;
        u64::try_from(millis).or_else(|_| refuse("timeout is negative"))
    }

    /// As Redis refuses more words than a command of a family takes.
    pub(super) fn misused(&self) -> Outcome {
        let (what, family) = (self.text(1), self.text(0).to_ascii_uppercase());
        refuse(format!("unknown subcommand or wrong number of arguments for '{what}'. Try {family} HELP."))
    }

    /// For an answer of several parts. The methods below give a whole one, and so end a command.
    pub(super) const fn reply(&mut self) -> ReplyWriter<'_> {
        ReplyWriter::new(self.bytes, self.resp)
    }

    pub(super) fn ok(&mut self) -> Outcome {
        self.simple("OK")
    }

    pub(super) fn empty_list(&mut self) -> Outcome {
        self.bulks(&[""; 0])
    }

    pub(super) fn simple(&mut self, text: &str) -> Outcome {
        self.reply().simple(text);
        Ok(())
    }

    pub(super) fn verbatim(&mut self, text: &str) -> Outcome {
        self.reply().verbatim(text);
        Ok(())
    }

    pub(super) fn integer(&mut self, value: i64) -> Outcome {
        self.reply().integer(value);
        Ok(())
    }

    pub(super) fn bulk(&mut self, bytes: impl AsRef<[u8]>) -> Outcome {
        self.reply().bulk(bytes);
        Ok(())
    }

    pub(super) fn bulks(&mut self, all: &[impl AsRef<[u8]>]) -> Outcome {
        self.reply().bulks(all);
        Ok(())
    }

    pub(super) fn null(&mut self) -> Outcome {
        self.reply().null();
        Ok(())
    }
}

/// A word as an error repeats it: not more than 128 bytes of it.
pub(super) fn shown(word: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(&word[..word.len().min(128)])
}
