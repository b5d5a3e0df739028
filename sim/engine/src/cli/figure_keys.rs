//! What reports make of the keys of figures.
//!
//! **The keys are frozen.** They are field names in JSON, and merged campaign files have nothing else to tell figures apart.

/// The part of a key that marks a figure about split brain.
const SERVED_TWICE: &str = "served twice";
/// The key of a slot's downtime.
const SLOT_OUT: &str = "slot out";

pub(super) fn is_about_split_brain(key: &str) -> bool {
    key.contains(SERVED_TWICE)
}

/// What a report calls a figure.
pub(super) fn label(key: &str) -> String {
    key.replace(SERVED_TWICE, "split brain").replace(SLOT_OUT, "slot downtime")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_keys_get_the_terms_of_the_manual() {
        assert_eq!(label("served twice in a partition"), "split brain in a partition");
        assert_eq!(label("slot out"), "slot downtime");
    }
}
