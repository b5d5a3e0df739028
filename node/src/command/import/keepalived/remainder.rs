//! What keepalived goes on doing beside Standin: load balancing, static routes, and being there for scripts that stop or
//! test it. Each host then gets its file without VRRP, and serves only while keepalived runs.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::super::draft::{Section, quoted};
use super::super::notes::{Kind, Notes, Place};
use super::super::{ExtraFile, Options};
use super::host::Host;
use super::source::Token;
use crate::config::words::joined;

/// The name of the check, and of its process.
pub(in super::super) const KEEPALIVED: &str = "keepalived";
pub(super) const STATIC: [&str; 3] = ["static_ipaddress", "static_routes", "static_rules"];

/// What Standin takes over, or what depends on an instance.
const REMOVED: [&str; 9] = [
    "vrrp_instance",
    "vrrp_sync_group",
    "vrrp_script",
    "vrrp_track_process",
    "garp_group",
    "track_group",
    "startup_script",
    "ha_suspend",
    "lvs_sync_daemon",
];
/// Deeper blocks get no further indentation.
const INDENT_MAX: usize = 8;
/// The note names so many of the needs.
const NAMED_MAX: usize = 10;

/// A reason to keep keepalived.
pub(in super::super) struct Need {
    pub(super) place: Place,
    pub(super) what: String,
    /// How to do without it.
    pub(super) remedy: &'static str,
}

/// A host's file without VRRP. Includes, definitions and conditions are resolved.
pub(super) fn without_vrrp(tokens: &[Token]) -> String {
    let mut text = "# What keepalived still does beside Standin, by `standin import`.".to_owned();
    // The depth of the line that is being removed with its block.
    let (mut depth, mut removed) = (0, None);
    for token in tokens {
        let line = match token {
            Token::Line(_, words, written) => {
                if removed.is_none_or(|at| depth <= at) {
                    removed = REMOVED.contains(&words[0].as_str()).then_some(depth);
                }
                written.as_str()
            }
            Token::Open(_) => {
                depth += 1;
                text += if removed.is_none() { " {" } else { "" };
                continue;
            }
            Token::Close(_) if depth == 0 => continue,
            Token::Close(_) => {
                depth -= 1;
                removed.take_if(|at| depth < *at);
                "}"
            }
        };
        if removed.is_none() {
            text.extend(["\n", &"  ".repeat(depth.min(INDENT_MAX)), line]);
        }
    }
    text + "\n# Without any work, keepalived would never tell systemd that it has started.\nstatic_routes {\n}\n"
}

/// The check for keepalived and its new files, if the hosts' static blocks or the other `needs` call for it.
pub(in super::super) fn keep(
    (hosts, owners): (&[Host], &[IpAddr]),
    mut needs: Vec<Need>,
    (options, has_all_files): (Options, bool),
    notes: &mut Notes,
) -> Option<(Section, Vec<ExtraFile>)> {
    let blocks = hosts.iter().flat_map(|host| &host.blocks);
    needs.extend(blocks.filter(|one| STATIC.contains(&one.keyword()) && !one.block.is_empty()).map(|one| {
        Need {
            place: one.place,
            what: format!("it sets `{}`", one.keyword()),
            remedy: "move the static entries to the host's network configuration",
        }
    }));
    let check = Section::new("[[check]]", needs.first()?.place)
        .required("name", quoted(KEEPALIVED))
        .required("process", quoted(KEEPALIVED))
        .required("down-after", "1");
    let content = "without its `vrrp_instance` and `vrrp_sync_group` blocks, `ha_suspend` and `startup_script`, \
        but with `static_routes`, even if that is empty";
    let file = match options.writes_files && has_all_files {
        true => "its new HOST.keepalived.conf".to_owned(),
        false => {
            format!("its keepalived.conf {content} (`--output` writes that for each file that you give)")
        }
    };
    let what = format!(
        "keep keepalived running, because {}. Each host needs {file}, and serves only while keepalived runs. To do \
         without it, {}; then import again",
        joined(BTreeSet::from_iter(needs.iter().map(|one| &one.what)).into_iter().take(NAMED_MAX), ", and "),
        joined(BTreeSet::from_iter(needs.iter().map(|one| one.remedy)), ", and "),
    );
    needs.iter().for_each(|one| notes.add(Kind::Missing, one.place, &what));
    let files = hosts.iter().zip(owners).map(|(host, node)| ExtraFile {
        name: format!("{node}.keepalived.conf"),
        text: host.without_vrrp.clone(),
        otherwise: format!(
            "{node} needs its keepalived.conf {content}. Choose another directory for `--output` to get that"
        ),
        is_replaceable: true,
    });
    Some((check, files.collect()))
}
