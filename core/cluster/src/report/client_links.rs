//! What follows from the nodes' reports of their links to the clients.

use super::view::View;
use crate::api::status::{Status, Warning};
use crate::transport::wire::LinkReport;

pub(super) fn add_client_links(status: &mut Status, views: &[View<'_>]) {
    // What this node has found itself says enough.
    let has_own = status.warnings.iter().any(|one| matches!(one, Warning::LinkSilent { .. }));
    for view in views {
        for link in links(view) {
            if is_in_other_network(link, views) {
                status
                    .warnings
                    .push(Warning::OtherNetwork { node: view.name, interface: link.interface.clone() });
            }
            if has_own || view.name.number == status.this_node || !seems_well(view) {
                continue;
            }
            for lost in
                views.iter().filter(|other| link.lost.contains(&other.name.address) && seems_well(other))
            {
                let warning = Warning::LinkSilent { node: lost.name, interface: link.interface.clone() };
                if !status.warnings.contains(&warning) {
                    status.warnings.push(warning);
                }
            }
        }
    }
}

fn links<'a>(view: &View<'a>) -> &'a [LinkReport] {
    view.details().map_or(&[], |details| &details.links)
}

/// A node that knows of a problem with its interface reports that itself.
fn seems_well(view: &View<'_>) -> bool {
    view.details().is_none_or(|details| details.interfaces.iter().all(|one| one.up && one.problem.is_none()))
}

/// Floating addresses may have a network of their own, and one link may carry several networks. So this takes other nodes
/// that are in the addresses' network, and that no beacon has reached.
fn is_in_other_network(link: &LinkReport, views: &[View<'_>]) -> bool {
    let is_same_link = |other: &LinkReport| match link.addresses.is_empty() {
        true => other.interface == link.interface,
        false => link.addresses.iter().any(|one| other.addresses.binary_search(one).is_ok()),
    };
    let is_inside = |other: &LinkReport| other.in_network == Some(true) && is_same_link(other);
    let inside = views.iter().filter(|view| links(view).iter().any(is_inside));
    link.in_network == Some(false)
        && inside.map(|view| link.reached.contains(&view.name.address)).max() == Some(false)
}
