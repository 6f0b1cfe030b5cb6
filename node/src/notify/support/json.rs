//! JSON of requests and answers, written and read as Go does: limits of sizes are those of upstream's bytes.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tocsin_go::json::encoded;

use crate::notify::SendError;

/// A request's body: JSON as Go's encoder writes it, with a line feed at the end.
/// # Errors
/// When the value cannot be written as JSON.
pub(crate) fn body(value: &impl Serialize) -> Result<Vec<u8>, SendError> {
    encoded(value).map_err(|error| SendError::invalid_by("encode JSON", error))
}

/// Reads an answer. As in Go, a member that is `null` counts as absent.
/// # Errors
/// On text that is no JSON, and on members of another type.
pub(crate) fn read<T: DeserializeOwned>(answer: &[u8]) -> serde_json::Result<T> {
    let mut value = serde_json::from_slice(answer)?;
    drop_nulls(&mut value);
    serde_json::from_value(value)
}

fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(members) => {
            members.retain(|_, member| !member.is_null());
            members.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => {
            items.retain(|item| !item.is_null());
            items.iter_mut().for_each(drop_nulls);
        }
        _ => {}
    }
}

/// For `skip_serializing_if`.
#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
pub(crate) fn is_false(flag: &bool) -> bool {
    !*flag
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_go_s() {
        let text = body(&[2.0, 1e3, 1.5, 1e20, 1e21, 1e-7]).unwrap();
        let expected = "[2,1000,1.5,100000000000000000000,1e+21,1e-7]\n";
        assert_eq!(String::from_utf8(text).unwrap(), expected);
    }

    #[test]
    fn markup_and_line_separators_are_escaped() {
        let text = body(&["<a href=\"x&y\">\u{2028}é\n\u{1}"]).unwrap();
        let expected = concat!(r#"["\u003ca href=\"x\u0026y\"\u003e\u2028é\n\u0001"]"#, "\n");
        assert_eq!(String::from_utf8(text).unwrap(), expected);
    }
}
