//! Lets serde_json accept what Go's `encoding/json` accepts, because clients rely on that.
//!
//! A member's name may have any letter case, the last of repeated members counts, and `null` is the
//! empty value. What is not Unicode becomes U+FFFD.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde::de::{DeserializeOwned, Error, Expected, MapAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer};

/// Reads a value, and ignores what follows it, as Go's `Decoder` does.
/// # Errors
/// The cause, with its line and column.
pub fn first<T: DeserializeOwned>(json: &[u8]) -> serde_json::Result<T> {
    // One check of the whole text is much faster than serde_json's check of each string.
    let read = |json: &str| T::deserialize(&mut serde_json::Deserializer::from_str(json));

    match str::from_utf8(json).map(read) {
        Ok(Ok(value)) => Ok(value),
        // The repair would slow down every valid post.
        _ => read(&as_unicode(json)),
    }
}

/// Replaces invalid UTF-8, and the escapes of unpaired surrogates.
fn as_unicode(json: &[u8]) -> String {
    static ESCAPE: LazyLock<Regex> = LazyLock::new(|| {
        let pattern = r"(?-u)\\\\|\\u(?i:d[89ab]HH)\\u(?i:d[c-f]HH)|(\\u(?i:d[89a-f]HH))";
        Regex::new(&pattern.replace('H', "[0-9a-f]")).expect("the pattern is valid")
    });
    let repaired = |found: &Captures<'_>| match found.get(1) {
        Some(_) => r"\ufffd".to_owned(),
        None => found[0].to_owned(),
    };

    ESCAPE.replace_all(&String::from_utf8_lossy(json), repaired).into_owned()
}

/// A string that is borrowed from the JSON unless it has escapes.
#[derive(Default, Deserialize)]
#[serde(transparent)]
pub struct Text<'a>(#[serde(borrow)] pub Cow<'a, str>);

/// The error for a string in the place of another type. serde's own error would quote the string,
/// which can be a whole post.
pub fn misplaced_string<E: Error>(expected: &dyn Expected) -> E {
    E::invalid_type(Unexpected::Other("string"), expected)
}

/// A boolean whose error is that of [`misplaced_string`].
#[derive(Clone, Copy)]
pub struct Flag(pub bool);

impl<'de> Deserialize<'de> for Flag {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_any(FlagVisitor)
    }
}

struct FlagVisitor;

impl Visitor<'_> for FlagVisitor {
    type Value = Flag;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a boolean")
    }

    fn visit_bool<E>(self, value: bool) -> Result<Flag, E> {
        Ok(Flag(value))
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<Flag, E> {
        Err(misplaced_string(&self))
    }
}

/// Declares a struct that is read as Go reads one. Each field is `"member" => name: Type`, and a
/// missing member leaves the type's default.
#[macro_export]
macro_rules! go_struct {
    ($(#[$meta:meta])* $vis:vis struct $name:ident $(<$($param:ident),+>)? {
        $($(#[$doc:meta])* $member:literal => $field:ident: $type:ty,)*
    }) => {
        $(#[$meta])*
        $vis struct $name$(<$($param),+>)? {
            $($(#[$doc])* $vis $field: $type,)*
        }

        impl$(<$($param),+>)? Default for $name$(<$($param),+>)? {
            fn default() -> Self {
                Self { $($field: Default::default(),)* }
            }
        }

        impl<'de $($(, $param: serde::Deserialize<'de>)+)?> $crate::unmarshal::Object<'de>
            for $name$(<$($param),+>)?
        {
            fn read_member<A>(&mut self, name: &str, map: &mut A) -> Result<(), A::Error>
            where
                A: serde::de::MapAccess<'de>,
            {
                $(if name.eq_ignore_ascii_case($member) {
                    self.$field = map.next_value::<Option<$type>>()?.unwrap_or_default();
                    return Ok(());
                })*
                map.next_value::<serde::de::IgnoredAny>().map(drop)
            }
        }

        impl<'de $($(, $param: serde::Deserialize<'de>)+)?> serde::Deserialize<'de>
            for $name$(<$($param),+>)?
        {
            fn deserialize<D: serde::Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
                $crate::unmarshal::object(json)
            }
        }
    };
}

/// The part of [`go_struct`] that depends on the fields.
pub trait Object<'de>: Default {
    /// Takes the value of the member with this name from `map`.
    /// # Errors
    /// If the value has another type.
    fn read_member<A: MapAccess<'de>>(&mut self, name: &str, map: &mut A) -> Result<(), A::Error>;
}

/// Reads an object or `null`.
/// # Errors
/// If the value or one of its members has another type.
pub fn object<'de, T: Object<'de>, D: Deserializer<'de>>(json: D) -> Result<T, D::Error> {
    json.deserialize_any(ObjectVisitor(PhantomData))
}

struct ObjectVisitor<T>(PhantomData<T>);

impl<'de, T: Object<'de>> Visitor<'de> for ObjectVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_unit<E>(self) -> Result<T, E> {
        Ok(T::default())
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<T, E> {
        Err(misplaced_string(&self))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<T, A::Error> {
        let mut object = T::default();

        while let Some(Text(name)) = map.next_key()? {
            object.read_member(&name, &mut map)?;
        }
        Ok(object)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    go_struct! {
        struct Note {
            "theText" => text: String,
        }
    }

    #[test]
    fn what_go_accepts_is_accepted() {
        let cases: [(&[u8], &str); 9] = [
            (b"null", ""),
            (br#"{"THETEXT":"a","other":[1e999,{}]} xx"#, "a"),
            (br#"{"theText":"a","theText":"b"}"#, "b"),
            (br#"{"theText":null}"#, ""),
            (br#"{"theText":"\ud800x\uD800\u0041\udc00"}"#, "\u{fffd}x\u{fffd}A\u{fffd}"),
            (br#"{"theText":"\ud83d\ud83d\ude00"}"#, "\u{fffd}😀"),
            (br#"{"theText":"\\ud800\ud800"}"#, "\\ud800\u{fffd}"),
            (b"{\"theText\":\"caf\xe9\"}", "caf\u{fffd}"),
            (b"{\"other\":\"\xff\",\"theText\":\"a\"}\xff", "a"),
        ];

        for (json, expected) in cases {
            assert_eq!(first::<Note>(json).unwrap().text, expected, "{}", json.escape_ascii());
        }
    }

    #[test]
    fn an_error_names_its_cause_and_place() {
        let error = |json: &str| first::<Note>(json.as_bytes()).err().unwrap().to_string();

        assert_eq!(
            error("{\n\"theText\":1}"),
            "invalid type: integer `1`, expected a string at line 2 column 11"
        );
        assert!(error("{\"theText\":\"tab\t\"}").starts_with("control character"));
        assert!(error(&format!("{{\"other\":{}", "[".repeat(100_000))).starts_with("EOF"));
    }
}
