//! `smtp_alert`, and the settings that it needs.

use std::collections::BTreeSet;

use super::super::notes::{Kind, Notes, quoted};
use super::blocks::Statement;
use super::host::Host;
use crate::config::words::joined;

const KEYWORDS: [&str; 4] = ["notification_email", "smtp_server", "smtp_alert", "smtp_alert_vrrp"];

/// Whether any host sends mail when an instance or a sync group changes its state.
pub(in super::super) fn is_sent(hosts: &[Host], notes: &mut Notes) -> bool {
    let recipients: BTreeSet<_> = hosts.iter().flat_map(recipients_of).collect();
    let (kind, what) = if recipients.is_empty() {
        let what = "keepalived sends no mail about addresses unless it has `smtp_alert`, `smtp_server` and a recipient";
        (Kind::Needless, what.to_owned())
    } else {
        let what = format!(
            "hooks send mail about all addresses with the packaged script `notify`, through the host's `sendmail` \
             instead of `smtp_server`. They fail until /etc/standin/notify.conf sets MAIL_TO (here {}) on every host: \
             see docs/guides/monitoring.md",
            joined(recipients.iter().map(|one| quoted(one)), ", ")
        );
        (Kind::Different, what)
    };
    let lines =
        hosts.iter().flat_map(|host| &host.blocks).filter(|block| block.keyword() != "virtual_server");
    for line in lines.flat_map(|block| &block.block).filter(|line| KEYWORDS.contains(&line.keyword())) {
        notes.add(kind, line.place, &what);
    }
    !recipients.is_empty()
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
