//! `smtp_alert`, and the settings that it needs.

use std::collections::BTreeSet;

use super::super::notes::{Kind, Notes};
use super::super::{ExtraFile, Options};
use super::blocks::Statement;
use super::host::Host;
use crate::config::words::{joined, shell_word};

const KEYWORDS: [&str; 4] = ["notification_email", "smtp_server", "smtp_alert", "smtp_alert_vrrp"];

/// `notify.conf`, if any host sends mail when an instance or a sync group changes its state.
pub(in super::super) fn settings(hosts: &[Host], options: Options, notes: &mut Notes) -> Option<ExtraFile> {
    let recipients: BTreeSet<_> = hosts.iter().flat_map(recipients_of).collect();
    let line = format!("MAIL_TO={}", shell_word(joined(&recipients, ", ").replace(char::is_control, "?")));
    let (kind, what) = if recipients.is_empty() {
        let what = "keepalived sends no mail about addresses unless it has `smtp_alert`, `smtp_server` and a recipient";
        (Kind::Needless, what.to_owned())
    } else {
        let file = match options.writes_files {
            true => "the new notify.conf in /etc/standin, from where `standin apply` copies it".to_owned(),
            false => format!("the line `{line}` in /etc/standin/notify.conf"),
        };
        (
            Kind::Different,
            format!(
                "for mail, every host needs a `sendmail` that works, instead of `smtp_server`, and {file}. Standin \
                 mails outages and lasting risks, not every move"
            ),
        )
    };
    let lines =
        hosts.iter().flat_map(|host| &host.blocks).filter(|block| block.keyword() != "virtual_server");
    for line in lines.flat_map(|block| &block.block).filter(|line| KEYWORDS.contains(&line.keyword())) {
        notes.add(kind, line.place, &what);
    }
    (!recipients.is_empty()).then(|| ExtraFile {
        name: "notify.conf".into(),
        text: format!("{line}\n"),
        otherwise: format!("make sure that it has the line `{line}`"),
        is_replaceable: false,
    })
}

/// Who gets a host's mail about addresses.
fn recipients_of(host: &Host) -> Vec<&str> {
    let blocks = |keyword: &'static str| host.blocks.iter().filter(move |block| block.keyword() == keyword);
    let global = |keyword: &'static str| blocks("global_defs").flat_map(move |block| block.all(keyword));
    let default = global("smtp_alert").chain(global("smtp_alert_vrrp")).last();
    let is_on = |line: &Statement| !["false", "off", "no"].contains(&line.first());
    let alerts = blocks("vrrp_instance")
        .chain(blocks("vrrp_sync_group"))
        .any(|block| block.last("smtp_alert").or(default).is_some_and(is_on));
    if !alerts || global("smtp_server").next().is_none() {
        return Vec::new();
    }
    let lines = global("notification_email").flat_map(|list| &list.block);
    lines.flat_map(|line| &line.words).map(String::as_str).collect()
}
