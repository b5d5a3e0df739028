//! The addresses of a row or a move. All but the first few are sent only to a viewer who has opened "and 5 more".

use std::net::IpAddr;

use serde::Serialize;

use super::view::View;

/// So many addresses are always shown.
pub(super) const LISTED: usize = 3;

#[derive(Debug, Serialize)]
pub(super) struct AddressList {
    listed: Vec<IpAddr>,
    more: usize,
    /// What a viewer sends to open the list.
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rest: Option<Vec<IpAddr>>,
}

impl AddressList {
    /// `all` yields `count` addresses, including those that are `listed`.
    pub(super) fn new(
        listed: Vec<IpAddr>,
        all: impl Iterator<Item = IpAddr>,
        count: usize,
        key: String,
        view: &View,
    ) -> Self {
        let more = count.saturating_sub(listed.len());
        let rest =
            view.open.contains(&key).then(|| all.filter(|address| !listed.contains(address)).collect());
        Self { listed, more, key: (more > 0).then_some(key), rest }
    }
}
