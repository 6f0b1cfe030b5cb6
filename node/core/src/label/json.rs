//! Reads a label set from a JSON object, in which `null` is the empty text.

use std::fmt;

use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use tocsin_go::unmarshal::{Text, misplaced_string};

use super::Labels;

/// Further pairs are not kept, because their alert or silence is far too large to be stored.
const PAIRS_MAX_BYTES: usize = 2 << 20;

impl<'de> Deserialize<'de> for Labels {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_any(LabelsVisitor)
    }
}

struct LabelsVisitor;

impl<'de> Visitor<'de> for LabelsVisitor {
    type Value = Labels;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object of strings")
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<Labels, E> {
        Err(misplaced_string(&self))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Labels, A::Error> {
        let mut pairs = Vec::with_capacity(8);
        let mut bytes = 0;

        while let Some((Text(name), value)) = map.next_entry::<_, Option<Text<'de>>>()? {
            let Text(value) = value.unwrap_or_default();
            if bytes <= PAIRS_MAX_BYTES {
                bytes += name.len().max(1) + value.len();
                pairs.push((name, value));
            }
        }
        Ok(Labels::sorted(pairs))
    }
}
