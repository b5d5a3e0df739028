//! The hooks that promote a service, as the status shows them.

use alloc::string::String;

/// An address's MASTER call of `on-state`, or its own `address-up`, that has not ended on its holder.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct PendingHook {
    /// The option that configures it.
    pub hook: String,
    /// What it waits for; none if it runs, or only waits for its turn.
    pub waits_for: Option<HookWait>,
}

/// Why a holder does not promote its service yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(tag = "kind", rename_all = "snake_case"))]
pub enum HookWait {
    /// A former holder has not ended its demotion.
    Demotion {
        /// That node's number.
        node: u32,
    },
    /// The holder belongs to a pair, and has heard neither its partner, nor a gateway, nor a neighbour since it took over.
    Contact,
}
