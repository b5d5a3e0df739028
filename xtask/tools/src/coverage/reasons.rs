//! The list of functions that no run has to enter.

use super::REASONS;
use super::source::Function;

/// One function of the list, or a whole file or directory.
#[derive(Debug)]
pub(super) struct Entry {
    line: usize,
    path: String,
    function: Option<String>,
}

impl Entry {
    fn covers(&self, Function { file, name, .. }: &Function) -> bool {
        let is_within = *file == self.path || self.path.ends_with('/') && file.starts_with(&self.path);
        is_within && self.function.as_ref().is_none_or(|function| function == name)
    }
}

/// Reads paragraphs that begin with a reason, and go on with indented lines `PATH [FUNCTION...]`.
pub(super) fn parse(text: &str) -> Result<Vec<Entry>, String> {
    let (mut entries, mut has_reason) = (Vec::new(), false);
    for (text, line) in text.lines().zip(1..).filter(|(text, _)| !text.starts_with('#')) {
        let mut words = text.split_whitespace();
        let Some(path) = words.next().filter(|_| text.starts_with(' ')) else {
            has_reason = !text.trim().is_empty();
            continue;
        };
        if !has_reason {
            return Err(format!(
                "{REASONS}:{line}: `{path}` has no reason; expected one above it, not indented"
            ));
        }
        let mut functions: Vec<_> = words.map(|name| Some(name.to_owned())).collect();
        if functions.is_empty() {
            functions.push(None);
        }
        entries.extend(functions.into_iter().map(|function| Entry { line, path: path.to_owned(), function }));
    }
    Ok(entries)
}

/// The functions that no entry covers, and a message for each entry that is not needed.
pub(super) fn compare<'a>(entries: &[Entry], unentered: &'a [Function]) -> (Vec<&'a Function>, Vec<String>) {
    let (mut unexplained, mut is_needed) = (Vec::new(), vec![false; entries.len()]);
    for function in unentered {
        match entries.iter().position(|entry| entry.covers(function)) {
            Some(at) => is_needed[at] = true,
            None => unexplained.push(function),
        }
    }
    let needless = entries.iter().zip(is_needed).filter(|(_, is_needed)| !is_needed);
    let needless = needless.map(|(Entry { line, path, function }, _)| {
        let name = function.as_ref().unwrap_or(path);
        format!("{REASONS}:{line}: `{name}` is entered, gone, or covered by an earlier line: remove it")
    });
    (unexplained, needless.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_needs_an_entry_and_an_entry_needs_a_function() {
        let list = "# Comment.\nOne reason.\n  a/\n  a/b.rs f\n\nAnother.\n  c.rs f entered\n  d.rs\n  e\n";
        let unentered = [("a/b.rs", "f"), ("c.rs", "f"), ("c.rs", "g"), ("d.rs", "h"), ("e.rs", "f")]
            .map(|(file, name)| Function { file: file.into(), line: 1, name: name.into() });
        let (unexplained, needless) = compare(&parse(list).unwrap(), &unentered);
        assert_eq!(unexplained, [&unentered[2], &unentered[4]]);
        assert_eq!(needless.len(), 3, "{needless:?}");
        for (message, place) in needless.iter().zip([":4: `f`", ":7: `entered`", ":9: `e`"]) {
            assert!(message.contains(place), "{message}");
        }
    }

    #[test]
    fn an_entry_needs_a_reason() {
        assert!(
            parse("A reason.\n  a.rs\n\n# No reason.\n  b.rs\n")
                .unwrap_err()
                .contains(":5: `b.rs` has no reason")
        );
    }

    /// The measurement is too slow for the gate, but a renamed file or function shows without it.
    #[test]
    fn the_list_names_what_exists() {
        for Entry { line, path, function } in parse(include_str!("unentered.txt")).unwrap() {
            let file = crate::root().join(&path);
            let text = std::fs::read_to_string(&file).unwrap_or_default();
            let has_function = function.as_ref().is_none_or(|name| text.contains(&format!("fn {name}")));
            assert!(file.exists() && has_function, "{REASONS}:{line}: {path} {function:?} is gone");
        }
    }
}
