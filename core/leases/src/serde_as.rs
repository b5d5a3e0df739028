//! Serde adapters for the few fields whose types have no usable representation of their own.

/// Shared lists, by value.
pub mod lists {
    use alloc::sync::Arc;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::lists::Lists;

    /// Writes the lists.
    pub fn serialize<S: Serializer>(lists: &Arc<Lists>, to: S) -> Result<S::Ok, S::Error> {
        Lists::serialize(lists, to)
    }

    /// Reads the lists.
    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Arc<Lists>, D::Error> {
        Lists::deserialize(from).map(Arc::new)
    }
}

/// Optional shared lists, by value.
pub mod optional_lists {
    use alloc::sync::Arc;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::lists::Lists;

    /// Writes the lists.
    pub fn serialize<S: Serializer>(lists: &Option<Arc<Lists>>, to: S) -> Result<S::Ok, S::Error> {
        lists.as_deref().serialize(to)
    }

    /// Reads the lists.
    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Arc<Lists>>, D::Error> {
        Ok(Option::<Lists>::deserialize(from)?.map(Arc::new))
    }
}

/// A map as a sequence of pairs: a tuple cannot be the key of a JSON object.
pub mod pairs {
    use alloc::collections::BTreeMap;
    use alloc::vec::Vec;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    /// Writes the pairs.
    pub fn serialize<K: Serialize, V: Serialize, S: Serializer>(
        map: &BTreeMap<K, V>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        to.collect_seq(map)
    }

    /// Reads the pairs.
    pub fn deserialize<'de, K: Deserialize<'de> + Ord, V: Deserialize<'de>, D: Deserializer<'de>>(
        from: D,
    ) -> Result<BTreeMap<K, V>, D::Error> {
        Ok(Vec::<(K, V)>::deserialize(from)?.into_iter().collect())
    }
}
