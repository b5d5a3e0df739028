//! Serde adapters for the few fields whose types have no usable representation of their own.
//!
//! The flight recorder stores a machine's state as JSON. A field selects one of these modules with `#[serde(with = "…")]`.
//!
//! `Lists` are a node's address lists, which reports share by `Arc`. `core/cluster` and `core/ctdb` use these adapters too.

/// Stores an `Arc<Lists>` as the lists themselves. Fields that shared them get separate copies when they are read.
pub mod lists {
    use alloc::sync::Arc;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::lists::Lists;

    /// Writes the lists.
    pub fn serialize<S: Serializer>(lists: &Arc<Lists>, serializer: S) -> Result<S::Ok, S::Error> {
        Lists::serialize(lists, serializer)
    }

    /// Reads the lists.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Arc<Lists>, D::Error> {
        Lists::deserialize(deserializer).map(Arc::new)
    }
}

/// Stores an `Option<Arc<Lists>>` as an `Option<Lists>`.
pub mod optional_lists {
    use alloc::sync::Arc;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::lists::Lists;

    /// Writes the lists.
    pub fn serialize<S: Serializer>(lists: &Option<Arc<Lists>>, serializer: S) -> Result<S::Ok, S::Error> {
        lists.as_deref().serialize(serializer)
    }

    /// Reads the lists.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Arc<Lists>>, D::Error> {
        Ok(Option::<Lists>::deserialize(deserializer)?.map(Arc::new))
    }
}

/// Stores a map as a sequence of pairs, because a tuple cannot be the key of a JSON object.
pub mod pairs {
    use alloc::collections::BTreeMap;
    use alloc::vec::Vec;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    /// Writes the pairs.
    pub fn serialize<K: Serialize, V: Serialize, S: Serializer>(
        map: &BTreeMap<K, V>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(map)
    }

    /// Reads the pairs.
    pub fn deserialize<'de, K: Deserialize<'de> + Ord, V: Deserialize<'de>, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<BTreeMap<K, V>, D::Error> {
        Ok(Vec::<(K, V)>::deserialize(deserializer)?.into_iter().collect())
    }
}
