//! The JSON of posted alerts and silences, which both versions of the API and amtool read.
//!
//! `T` is the type of a time, because each reader accepts other layouts.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use tocsin_core::alert::AlertInput;
use tocsin_core::label::Labels;
use tocsin_core::matcher::MatchOp;
use tocsin_core::silence::RawMatcher;
use tocsin_go::go_struct;
use tocsin_go::unmarshal::{Flag, misplaced_string};

use super::error::ApiError;
use super::times::{self, PostedTime};

/// The elements of one list. Small alerts need fifty times their text in memory.
pub(super) const ELEMENTS_MAX: usize = 100_000;

go_struct! {
    pub(super) struct PostedAlert<T> {
        "labels" => labels: Option<Labels>,
        "annotations" => annotations: Labels,
        "startsAt" => starts_at: Option<T>,
        "endsAt" => ends_at: Option<T>,
        "generatorURL" => generator_url: Box<str>,
    }
}

go_struct! {
    /// A silence as a client has written it. API v1 ignores the annotations, whatever their type.
    #[expect(missing_docs, reason = "openapi.json describes the members")]
    pub struct PostedSilence<T, Annotations> {
        "id" => id: String,
        "matchers" => matchers: Option<Bounded<PostedMatcher>>,
        "startsAt" => starts_at: Option<T>,
        "endsAt" => ends_at: Option<T>,
        "createdBy" => created_by: Option<String>,
        "comment" => comment: Option<String>,
        "annotations" => annotations: Option<Annotations>,
    }
}

go_struct! {
    /// A matcher of a [`PostedSilence`].
    #[expect(missing_docs, reason = "openapi.json describes the members")]
    pub struct PostedMatcher {
        "name" => name: Option<String>,
        "value" => value: Option<String>,
        "isRegex" => is_regex: Option<Flag>,
        "isEqual" => is_equal: Option<Flag>,
    }
}

impl<const IS_STRICT: bool> From<PostedAlert<PostedTime<IS_STRICT>>> for AlertInput {
    fn from(posted: PostedAlert<PostedTime<IS_STRICT>>) -> Self {
        let mut input = Self {
            labels: posted.labels.unwrap_or_default(),
            annotations: posted.annotations,
            generator_url: posted.generator_url,
            ..Self::default()
        };

        (input.starts_at, input.offsets.start) = times::parts(posted.starts_at);
        (input.ends_at, input.offsets.end) = times::parts(posted.ends_at);
        input
    }
}

impl PostedMatcher {
    /// The first member that API v2 requires and the matcher lacks.
    pub fn missing(&self) -> Option<&'static str> {
        let required = [
            ("isRegex", self.is_regex.is_some()),
            ("name", self.name.is_some()),
            ("value", self.value.is_some()),
        ];
        required.into_iter().find(|(_, is_given)| !is_given).map(|(name, _)| name)
    }
}

impl From<PostedMatcher> for RawMatcher {
    fn from(posted: PostedMatcher) -> Self {
        let is_equal = posted.is_equal.is_none_or(|Flag(is_equal)| is_equal);
        let is_regex = posted.is_regex.is_some_and(|Flag(is_regex)| is_regex);

        Self {
            name: posted.name.unwrap_or_default().into(),
            op: MatchOp::from_flags(is_equal, is_regex),
            value: posted.value.unwrap_or_default().into(),
        }
    }
}

/// An array or `null`, of which at most one element more than allowed is kept.
pub struct Bounded<T>(pub Vec<T>);

impl<T> Bounded<T> {
    /// Converts each element, given its index, up to the first error.
    pub(super) fn checked<U>(
        self,
        check: impl Fn(usize, T) -> Result<U, ApiError>,
    ) -> Result<Vec<U>, ApiError> {
        let convert = |(index, element)| match index {
            ELEMENTS_MAX => Err(ApiError::too_many(ELEMENTS_MAX)),
            _ => check(index, element),
        };
        self.0.into_iter().enumerate().map(convert).collect()
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Bounded<T> {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_any(BoundedVisitor(PhantomData)).map(Self)
    }
}

struct BoundedVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for BoundedVisitor<T> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_unit<E>(self) -> Result<Vec<T>, E> {
        Ok(Vec::new())
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<Vec<T>, E> {
        Err(misplaced_string(&self))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<Vec<T>, A::Error> {
        let mut kept = Vec::new();

        while let Some(element) = array.next_element()? {
            if kept.len() <= ELEMENTS_MAX {
                kept.push(element);
            }
        }
        Ok(kept)
    }
}
