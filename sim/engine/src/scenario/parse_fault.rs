//! A fault from its words: the inverse of its `Display`, and a few friendlier forms.

use standin_base::text::{Piece, Problem, nearest};
use standin_base::time::Duration;

use super::words::{Words, complaint, host, not_a};
use crate::kit_helpers::SWITCH;
use crate::world::datagrams::DatagramFault;
use crate::world::disk::DiskFault;
use crate::world::fault::{self, ANY_EVENT, AddressRef, CutScope, Fault, WATCHED};
use crate::world::ids::HostId;
use crate::world::network::Weather;
use crate::world::scripts::ScriptFault;

/// A clock may run this much too fast or too slow (ppm).
pub const CLOCK_RATE_MAX: i64 = 500_000;
/// A link flaps no faster than this.
pub const FLAP_MIN: Duration = Duration::from_millis(1);

/// Verbs and their words, by the rows of the table of faults.
macro_rules! readers {
    ($($text:literal ($($word:ident),*) [$($fault:tt)*] $(undone by $undoing:tt)? in $place:literal;)*) => {
        /// The first words of all faults.
        pub const VERBS: &[&str] = &[$(fault::verb($text)),*];

        fn by_verb(verb: Piece<'_>, words: &mut Words<'_, '_>) -> Result<Fault, Problem> {
            $(if verb.text == const { fault::verb($text) } {
                $(let $word = words.$word()?;)*
                return Ok(Fault::$($fault)*);
            })*
            Err(not_a(verb, "a verb", "a fault", VERBS.iter().copied()))
        }
    };
}
fault::fault_table!(readers);

/// Reads a fault of a cluster of so many hosts.
///
/// # Errors
/// What is wrong, at the word it is wrong with.
///
/// # Panics
/// If there are no words.
pub fn read(words: &[Piece<'_>], hosts: u32) -> Result<Fault, Problem> {
    let mut words = Words::new(words, hosts);
    let verb = words.take("a verb")?;
    let fault = by_verb(verb, &mut words)?;
    words.end()?;
    Ok(fault)
}

/// The words that only faults have, each by its name in the table.
impl Words<'_, '_> {
    /// `takeip`, or `any`.
    fn event(&mut self) -> Result<Option<String>, Problem> {
        let word = self.take("an event, or `any`")?;
        Ok((word.text != ANY_EVENT).then(|| word.text.to_owned()))
    }

    /// A script's name, if there is one more word.
    fn script(&mut self) -> Result<Option<String>, Problem> {
        self.peek().map(|_| self.take("a script's name").map(|word| word.text.to_owned())).transpose()
    }

    fn status(&mut self) -> Result<u8, Problem> {
        self.number(1, u64::from(u8::MAX)).map(|status| u8::try_from(status).unwrap_or(u8::MAX))
    }

    fn size(&mut self) -> Result<u16, Problem> {
        self.number(0, u16::MAX.into()).map(|bytes| bytes as u16)
    }

    fn switch(&mut self) -> Result<bool, Problem> {
        self.one_of("a switch", &SWITCH)
    }

    fn from(&mut self) -> Result<HostId, Problem> {
        self.host()
    }

    /// Another host than the one before it; the arrow between them may be left out.
    fn to(&mut self) -> Result<HostId, Problem> {
        let from = host(self.last(), self.hosts())?;
        self.take_if("->");
        self.other_host(from)
    }

    fn other_host(&mut self, from: HostId) -> Result<HostId, Problem> {
        let to = self.host()?;
        if to == from {
            return Err(self.last().problem(format!("`{from}` has no way to itself"), "two different hosts"));
        }
        Ok(to)
    }

    /// `10.0.1.5`, `fd00::5` or `watched-3`, whatever its network.
    fn address(&mut self) -> Result<AddressRef, Problem> {
        let address = self.base()?;
        let word = self.last();
        match (self.bits()?, word.text.find('/')) {
            (Some(_), Some(slash)) => Err(word
                .part(slash, word.text.len())
                .problem("one address is meant, whatever its network", "no `/` after it")),
            _ => Ok(address),
        }
    }

    /// The address of `10.0.1.5/24`; [`bits`](Self::bits) are read next.
    fn base(&mut self) -> Result<AddressRef, Problem> {
        const EXPECTED: &str = "an address: `10.0.1.5`, `10.0.1.5/24`, `fd00::5`, or `watched-0`";
        let word = self.take(EXPECTED)?;
        let name = word.part(0, word.text.find('/').unwrap_or(word.text.len()));
        let watched = name.text.strip_prefix(WATCHED).and_then(|number| number.parse().ok());
        match (watched, name.text.parse()) {
            (Some(number), _) => Ok(AddressRef::Watched(number)),
            (_, Ok(address)) => Ok(AddressRef::Given(address)),
            _ => Err(complaint(name, "is not an address", EXPECTED)),
        }
    }

    /// What stands behind the `/` of the address just taken, if there is one.
    fn bits(&mut self) -> Result<Option<u8>, Problem> {
        let word = self.last();
        let Some((address, _)) = word.text.split_once('/') else { return Ok(None) };
        let most = if address.contains(':') { 128 } else { 32 };
        let bits = word.part(address.len() + 1, word.text.len());
        let number = bits.text.parse().ok().filter(|number| (0..=most).contains(number));
        let expected = format!("a whole number from 0 to {most}");
        number.map(Some).ok_or_else(|| complaint(bits, "is not a prefix length", expected))
    }

    /// How long a flapping link is cut.
    fn down(&mut self) -> Result<Duration, Problem> {
        self.literal("down")?;
        self.turn()
    }

    /// How long it then carries.
    fn up(&mut self) -> Result<Duration, Problem> {
        self.literal("up")?;
        self.turn()
    }

    fn turn(&mut self) -> Result<Duration, Problem> {
        let span = self.span()?;
        if span < FLAP_MIN {
            return Err(complaint(self.last(), "is too short", format!("at least `{FLAP_MIN}`")));
        }
        Ok(span)
    }

    fn rate(&mut self) -> Result<i32, Problem> {
        let expected = format!("parts of a million: `-{CLOCK_RATE_MAX}ppm` to `+{CLOCK_RATE_MAX}ppm`");
        let word = self.take(&expected)?;
        let ppm = parts(word, -CLOCK_RATE_MAX, CLOCK_RATE_MAX, &expected)?;
        Ok(i32::try_from(ppm).unwrap_or_default())
    }

    fn weather(&mut self) -> Result<Weather, Problem> {
        const EXPECTED: &str = "`calm`, or any of `latency 20ms`, `jitter 5ms`, `loss 1%`";
        if self.take_if("calm") {
            return Ok(Weather::CALM);
        }
        let mut weather = Weather::CALM;
        let mut said = Vec::new();
        while said.is_empty() || self.peek().is_some() {
            let word = self.take(EXPECTED)?;
            if said.contains(&word.text) {
                return Err(complaint(word, "is said twice", "each only once"));
            }
            said.push(word.text);
            match word.text {
                "latency" => weather.latency = self.span()?,
                "jitter" => weather.jitter = self.span()?,
                "loss" => {
                    let expected = "a share: `0.5%`, `200ppm`, at most `100%`";
                    let ppm = parts(self.take(expected)?, 0, 1_000_000, expected)?;
                    weather.loss_ppm = u32::try_from(ppm).unwrap_or_default();
                }
                _ => {
                    return Err(complaint(word, "is not a network condition", EXPECTED)
                        .or_nearest(nearest(word.text, ["latency", "jitter", "loss", "calm"])));
                }
            }
        }
        Ok(weather)
    }

    /// `n0 -> n1`, `n0 <-> n1` or `n0 n1 | n2`, up to the end or the word `down`. Blanks around the
    /// marks may be left out.
    fn ways(&mut self) -> Result<CutScope, Problem> {
        const EXPECTED: &str = "who is cut off from whom: `n0 | n1 n2`, `n0 -> n1` or `n0 <-> n1`";
        let missing = self.missing(EXPECTED);
        let mut pieces = Vec::new();
        while let Some(word) = self.peek().filter(|word| word.text != "down") {
            self.take(EXPECTED)?;
            at_marks(word, &mut pieces);
        }
        if pieces.is_empty() {
            return Err(missing);
        }
        let Some(arrow) = pieces.iter().find(|piece| matches!(piece.text, "->" | "<->")) else {
            return sides(&pieces, self.hosts(), EXPECTED);
        };
        let mut pair = Words::new(&pieces, self.hosts());
        let from = pair.host()?;
        pair.literal(if arrow.text == "->" { "->" } else { "<->" })?;
        let to = pair.other_host(from)?;
        pair.end()?;
        Ok(if arrow.text == "->" { CutScope::OneWay(from, to) } else { CutScope::Between(from, to) })
    }
}

/// Parts of a million: `200ppm`, `-5ppm`, `0.5%`.
fn parts(word: Piece<'_>, from: i64, to: i64, expected: &str) -> Result<i64, Problem> {
    let no_share = || complaint(word, "is not a share", expected);
    let (negative, rest) = match word.text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, word.text.strip_prefix('+').unwrap_or(word.text)),
    };
    let (number, decimals) = match (rest.strip_suffix("ppm"), rest.strip_suffix('%')) {
        (Some(number), _) => (number, 0),
        (_, Some(number)) => (number, 4),
        _ => return Err(no_share()),
    };
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !digits(whole) || !digits(fraction) {
        return Err(no_share());
    }
    let fraction = fraction.trim_end_matches('0');
    if fraction.len() > decimals {
        return Err(complaint(word, "is finer than a part of a million", expected));
    }
    let ppm = format!("{whole}{fraction:0<decimals$}").parse::<i64>().unwrap_or(i64::MAX);
    let ppm = if negative { -ppm } else { ppm };
    if !(from..=to).contains(&ppm) {
        return Err(complaint(word, "is out of range", expected));
    }
    Ok(ppm)
}

fn sides(pieces: &[Piece<'_>], hosts: u32, expected: &str) -> Result<CutScope, Problem> {
    let (mut sides, mut side) = (Vec::<Vec<HostId>>::new(), Vec::new());
    for piece in pieces {
        if piece.text != "|" {
            let host = host(*piece, hosts)?;
            if sides.iter().chain([&side]).any(|side| side.contains(&host)) {
                return Err(
                    piece.problem(format!("`{host}` is listed twice"), "each host on one side at most")
                );
            }
            side.push(host);
        } else if side.is_empty() {
            return Err(piece.problem("a side has no hosts", expected));
        } else {
            sides.push(std::mem::take(&mut side));
        }
    }
    let end = pieces[pieces.len() - 1].end();
    if side.is_empty() {
        return Err(end.problem("a side has no hosts", expected));
    }
    sides.push(side);
    if sides.len() < 2 {
        return Err(end.problem("the other side is missing here", expected));
    }
    Ok(CutScope::Sides(sides))
}

/// Cuts a word at the marks in it.
fn at_marks<'t>(word: Piece<'t>, pieces: &mut Vec<Piece<'t>>) {
    let found = ["<->", "->", "|"]
        .into_iter()
        .filter_map(|mark| word.text.find(mark).map(|at| (at, mark.len())))
        .min_by_key(|&(at, _)| at);
    let Some((at, length)) = found else {
        pieces.push(word);
        return;
    };
    if at > 0 {
        pieces.push(word.part(0, at));
    }
    pieces.push(word.part(at, at + length));
    if at + length < word.text.len() {
        at_marks(word.part(at + length, word.text.len()), pieces);
    }
}

#[cfg(test)]
mod tests;
