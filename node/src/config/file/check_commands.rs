//! The command of a check, and what its words show.

use standin_cluster::{Probe, ProgramProbe};

pub(crate) fn of_shell(text: String) -> ProgramProbe {
    let mut program = ProgramProbe::default();
    (program.words, program.shell) = (vec![text], true);
    program
}

/// The command of a probe that is not built in.
pub(crate) fn of_probe(probe: &Probe) -> Option<ProgramProbe> {
    if let Probe::Command(text) = probe {
        Some(of_shell(text.clone()))
    } else if let Probe::Program(program) = probe {
        Some(ProgramProbe::clone(program))
    } else {
        None
    }
}

/// Why a command always finds a part of itself, if it does.
pub(crate) fn self_match_warning(probe: &Probe) -> Option<String> {
    const WRAPPERS: [&str; 5] = ["sudo", "su", "runuser", "timeout", "flock"];
    let program = of_probe(probe)?;
    let words = words(&program);
    // These patterns do not match themselves, or the match is filtered out.
    let is_careful =
        |word: &&str| word.contains(['[', '^', '\\']) || has_flag(word, 'v') || has_flag(word, 'x');
    let at = words.iter().position(|word| ["pgrep", "ps"].contains(word))?;
    if !searches_command_lines(&words) || words[at + 1..].iter().any(is_careful) {
        return None;
    }
    let found = match words[at] {
        "ps" => words[at..].iter().find(|word| **word == "grep").filter(|_| {
            words.get(at + 1).is_some_and(|flags| ["aux", "auxw", "auxww", "ax", "-ef"].contains(flags))
        }),
        _ => words[..at]
            .last_chunk::<4>()
            .map_or(&words[..at], |near| near)
            .iter()
            .find(|word| WRAPPERS.contains(word)),
    }?;
    Some(format!(
        "its pattern also matches the command line of its own `{found}`, so it cannot fail (expected a pattern such \
         as `[s]hop.jar`)"
    ))
}

/// The words of a command, without directories and shell operators.
pub(crate) fn words(program: &ProgramProbe) -> Vec<&str> {
    let is_separator = |letter: char| letter.is_whitespace() || "|&;()`\"'".contains(letter);
    let words = program.words.iter().flat_map(|text| text.split(is_separator));
    let words =
        words.map(|word| word.strip_prefix('/').and_then(|path| path.rsplit('/').next()).unwrap_or(word));
    words.filter(|word| !word.is_empty()).collect()
}

pub(crate) fn searches_command_lines(words: &[&str]) -> bool {
    let has = |program| words.contains(&program);
    has("ps")
        || (has("pgrep") || has("pkill")) && words.iter().any(|word| *word == "--full" || has_flag(word, 'f'))
}

fn has_flag(word: &str, flag: char) -> bool {
    word.strip_prefix('-').is_some_and(|flags| !flags.starts_with('-') && flags.contains(flag))
}
