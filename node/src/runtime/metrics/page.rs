//! The text that Prometheus reads: families of samples, each with its help and its type.

use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};
use std::net::IpAddr;
use std::sync::Arc;

use standin_cluster::HostName;

/// A page that is being written.
#[derive(Debug, Default)]
pub(crate) struct Page {
    text: String,
    names: Arc<BTreeMap<IpAddr, HostName>>,
}

/// The samples of one metric.
pub(crate) struct Family<'a> {
    page: &'a mut String,
    names: &'a BTreeMap<IpAddr, HostName>,
    name: &'static str,
}

impl Page {
    /// A page on which the label `node` comes with `node_name`, for the nodes that have one.
    pub(crate) const fn with_names(names: Arc<BTreeMap<IpAddr, HostName>>) -> Self {
        Self { text: String::new(), names }
    }

    /// Begins a metric, of one of Prometheus' types.
    pub(crate) fn family(&mut self, name: &'static str, kind: &str, help: &str) -> Family<'_> {
        let _ = write!(self.text, "# HELP {name} {help}\n# TYPE {name} {kind}\n");
        Family { page: &mut self.text, names: &self.names, name }
    }

    /// A gauge without labels.
    pub(crate) fn gauge(&mut self, name: &'static str, help: &str, value: impl Display) {
        self.family(name, "gauge", help).sample(&[], value);
    }

    /// A gauge that is 0 or 1 for each value of a label.
    pub(crate) fn flags<T: ToString>(
        &mut self,
        name: &'static str,
        help: &str,
        label: &str,
        all: impl IntoIterator<Item = (T, bool)>,
    ) {
        let mut family = self.family(name, "gauge", help);
        for (value, flag) in all {
            family.sample(&[(label, &value.to_string())], u8::from(flag));
        }
    }

    pub(crate) fn into_text(self) -> String {
        self.text
    }
}

impl Family<'_> {
    /// Adds a sample. Labels are told apart by their values; an empty one is as good as none.
    pub(crate) fn sample(&mut self, labels: &[(&str, &str)], value: impl Display) {
        self.part("", labels, value);
    }

    /// Adds a sample of a part of a histogram: `_bucket`, `_sum` or `_count`.
    pub(crate) fn part(&mut self, suffix: &str, labels: &[(&str, &str)], value: impl Display) {
        self.page.push_str(self.name);
        self.page.push_str(suffix);
        let mut mark = '{';
        let node = labels.iter().find(|(label, _)| *label == "node");
        let node_name = node.and_then(|(_, node)| self.names.get(&node.parse().ok()?));
        for (name, value) in labels.iter().copied().chain(node_name.map(|name| ("node_name", name.as_str())))
        {
            self.page.push(mark);
            self.page.push_str(name);
            self.page.push_str("=\"");
            for letter in value.chars() {
                match letter {
                    '\\' | '"' => self.page.extend(['\\', letter]),
                    '\n' => self.page.push_str("\\n"),
                    _ => self.page.push(letter),
                }
            }
            self.page.push('"');
            mark = ',';
        }
        if !labels.is_empty() {
            self.page.push('}');
        }
        let _ = writeln!(self.page, " {value}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_written_as_prometheus_reads_them() {
        let mut page = Page::default();
        let mut family = page.family("standin_check_up", "gauge", "Whether it succeeds.");
        family.sample(&[("check", "a\"b\\c\nd"), ("node", "")], 0);
        family.part("_sum", &[], 0.25);
        assert_eq!(
            page.into_text(),
            "# HELP standin_check_up Whether it succeeds.\n# TYPE standin_check_up gauge\n\
             standin_check_up{check=\"a\\\"b\\\\c\\nd\",node=\"\"} 0\nstandin_check_up_sum 0.25\n"
        );
    }
}
