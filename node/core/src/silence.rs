//! Silences: their states, and how edits and expiry change them. Knows no store.

pub mod file_silences;
mod index;
pub mod rules;
pub mod schedule;
mod silencer;

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use tocsin_go::quote::quoted;
use tocsin_go::regex::{BadRegex, parsing_bytes};

pub use silencer::Silencer;

use crate::label::{Fingerprint, LABELS_MAX, Labels, Lookup};
use crate::matcher::{MatchOp, Matcher, Matchers, NameRule, write_matcher};
use crate::time;

/// Matchers of a posted silence. An acknowledgement has one for each label.
pub const MATCHERS_MAX: usize = LABELS_MAX;
/// Estimated memory of all regular expressions of a posted silence, both parsed and compiled.
const REGEXES_MAX_BYTES: usize = 16 << 20;
/// Silences with larger expressions leave half of [`Limits::compiled_bytes`] to the others.
const USUAL_REGEXES_MAX_BYTES: usize = 256 << 10;

/// A stored silence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Silence {
    /// A UUID as text.
    pub id: Box<str>,
    /// The silence matches when any set does; the API makes one.
    pub matcher_sets: Vec<Matchers>,
    /// Kept as given; nothing evaluates it yet.
    pub receiver_matcher_sets: Vec<Vec<RawMatcher>>,
    /// When it begins to mute.
    pub starts_at: Timestamp,
    /// When it no longer mutes.
    pub ends_at: Timestamp,
    /// The last change; rises with every change.
    pub updated_at: Timestamp,
    /// Who made it.
    pub created_by: Box<str>,
    /// Why.
    pub comment: Box<str>,
    /// Free texts.
    pub annotations: Labels,
    /// Who really wrote it; `created_by` is whatever the client has sent.
    pub logins: Logins,
}

/// Authenticated identities, such as `user:ann`. Empty for a write without a login.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Logins {
    /// The login that created the silence.
    pub created: Box<str>,
    /// The login of the last write.
    pub updated: Box<str>,
    /// The name of the last writer, who may have kept the author and had no login.
    pub updater_name: Box<str>,
}

impl Logins {
    /// Records who makes a write.
    pub fn sign(&mut self, login: &str, name: &str) {
        self.updated = login.into();
        self.updater_name = name.into();
    }

    /// The name of the last writer, or else that of the login.
    pub fn updater(&self) -> Option<&str> {
        let login = self.updated.split_once(':').map(|(_, name)| name);
        Some(&*self.updater_name).filter(|name| !name.is_empty()).or(login)
    }
}

/// The state of a silence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum State {
    /// It mutes.
    Active,
    /// It will mute.
    Pending,
    /// It no longer mutes.
    Expired,
}

impl State {
    /// The word of the API.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Pending => "pending",
            Self::Expired => "expired",
        }
    }
}

/// The annotation that marks a silence as an acknowledgement: somebody has taken the alert. Other programs see a plain silence.
pub const ACKNOWLEDGEMENT: &str = "tocsin_acknowledgement";

/// How the comment of an acknowledgement begins.
pub const ACKNOWLEDGEMENT_COMMENT: &str = "I'm on it";

/// How long an acknowledgement lasts unless somebody says otherwise.
pub const ACKNOWLEDGEMENT_LENGTH: Duration = Duration::from_hours(8);

impl Silence {
    /// Whether it acknowledges an alert: it has the annotation, and its matchers are plain labels.
    #[must_use]
    pub fn is_acknowledgement(&self) -> bool {
        self.annotations.get(ACKNOWLEDGEMENT) == "true"
            && matches!(&self.matcher_sets[..], [set] if set.iter().all(|one| one.op() == MatchOp::Equal))
    }

    /// The one alert that an acknowledgement covers.
    #[must_use]
    pub fn acknowledged_alert(&self) -> Option<Fingerprint> {
        self.acknowledged_labels().map(|labels| labels.fingerprint())
    }

    /// The labels of that alert.
    #[must_use]
    pub fn acknowledged_labels(&self) -> Option<Labels> {
        let matchers = self.matcher_sets.first().filter(|_| self.is_acknowledgement())?;
        let labels: Labels = matchers.iter().map(|one| (one.name(), one.value())).collect();
        Some(labels.without_empty())
    }

    /// Its comment; of an acknowledgement, what its author says beyond that, which may be nothing.
    #[must_use]
    pub fn reason(&self) -> &str {
        if self.is_acknowledgement() {
            return acknowledgement_reason(&self.comment);
        }
        &self.comment
    }

    /// Its state at `now`; the end is not included.
    #[must_use]
    pub fn state(&self, now: Timestamp) -> State {
        state(self.starts_at, self.ends_at, now)
    }

    /// Whether any of its matcher sets holds, whatever its state. An acknowledgement does not
    /// match an alert with additional labels.
    #[must_use]
    pub fn matches(&self, labels: &(impl Lookup + ?Sized)) -> bool {
        let names_all = |set: &Matchers| {
            let mut is_named = true;
            labels.each(&mut |name, _| is_named &= set.iter().any(|one| one.name() == name));
            is_named
        };
        self.matcher_sets
            .iter()
            .any(|set| set.matches(labels) && (!self.is_acknowledgement() || names_all(set)))
    }

    /// When it ended, if it was active at some time before `now`.
    #[must_use]
    pub fn ended_at(&self, now: Timestamp) -> Option<Timestamp> {
        (self.starts_at < self.ends_at && self.ends_at <= now).then_some(self.ends_at)
    }

    /// Estimated memory of its compiled regular expressions.
    #[must_use]
    pub fn compiled_bytes(&self) -> usize {
        self.matcher_sets.iter().flatten().map(Matcher::compiled_bytes).sum()
    }

    /// Estimated memory with its entries in the indexes, without [`Self::compiled_bytes`].
    #[must_use]
    pub fn stored_bytes(&self) -> usize {
        const SILENCE_BYTES: usize = 768;
        const PAIR_BYTES: usize = 112;
        /// The indexes copy the texts of matchers.
        const COPIES: usize = 3;

        let matchers = self.matcher_sets.iter().flatten();
        let matchers = matchers.map(|one| COPIES * (one.name().len() + one.value().len()));
        let annotations = self.annotations.iter().map(|(name, value)| name.len() + value.len());
        let Logins { created, updated, updater_name } = &self.logins;
        let texts = [&self.created_by, &self.comment, created, updated, updater_name];

        SILENCE_BYTES
            + matchers.chain(annotations).map(|bytes| PAIR_BYTES + bytes).sum::<usize>()
            + texts.iter().map(|text| text.len()).sum::<usize>()
    }

    fn has_matchers(&self, sets: &[Vec<RawMatcher>]) -> bool {
        let is_same = |(own, raw): (&Matchers, &Vec<RawMatcher>)| {
            let own = own.iter().map(|one| (one.name(), one.op(), one.value()));
            own.eq(raw.iter().map(|one| (&*one.name, one.op, &*one.value)))
        };
        self.matcher_sets.len() == sets.len() && self.matcher_sets.iter().zip(sets).all(is_same)
    }

    /// When it may be deleted.
    #[must_use]
    pub fn expires_at(&self, retention: Duration) -> Timestamp {
        time::add(self.ends_at, retention)
    }

    /// The silence, ended `now`; `None` when it has expired already.
    #[must_use]
    pub fn expired(&self, now: Timestamp) -> Option<Self> {
        let starts_at = match self.state(now) {
            State::Expired => return None,
            State::Active => self.starts_at,
            State::Pending => now,
        };
        let updated_at = self.next_update(now);
        let logins = Logins { created: self.logins.created.clone(), ..Logins::default() };
        Some(Self { starts_at, ends_at: now, updated_at, logins, ..self.clone() })
    }

    /// The moment of a change: later than that of the one before, whatever the clocks say.
    fn next_update(&self, now: Timestamp) -> Timestamp {
        now.max(time::just_after(self.updated_at))
    }

    /// Whether the edit keeps the identity: its matchers are the same in the same order, and it changes nothing that has passed.
    fn keeps_identity(&self, edit: &Self, now: Timestamp) -> bool {
        let same_future = match self.state(now) {
            State::Active => {
                self.starts_at.as_second() == edit.starts_at.as_second() && now <= edit.ends_at
            }
            State::Pending => now <= edit.starts_at,
            State::Expired => false,
        };
        same_future && self.matcher_sets == edit.matcher_sets
    }
}

fn state(starts_at: Timestamp, ends_at: Timestamp, now: Timestamp) -> State {
    if ends_at <= now {
        return State::Expired;
    }
    if starts_at <= now { State::Active } else { State::Pending }
}

/// A matcher that has not been checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RawMatcher {
    /// The label's name.
    pub name: Box<str>,
    /// The operator.
    pub op: MatchOp,
    /// The value or expression.
    pub value: Box<str>,
}

impl fmt::Display for RawMatcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_matcher(f, &self.name, self.op, &self.value)
    }
}

/// A silence as it is posted.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SilenceInput {
    /// Empty to make a new one.
    pub id: Box<str>,
    /// The ID if a new silence results; empty for a random one. Equal requests to two nodes then
    /// write one record.
    pub new_id: Box<str>,
    /// The last change that the editor has seen. If given, the edit never undoes a later change.
    pub read_at: Option<Timestamp>,
    /// The API sends one set.
    pub matcher_sets: Vec<Vec<RawMatcher>>,
    /// `None` is now.
    pub starts_at: Option<Timestamp>,
    /// Required.
    pub ends_at: Option<Timestamp>,
    /// Who makes it.
    pub created_by: Box<str>,
    /// Why.
    pub comment: Box<str>,
    /// Free texts.
    pub annotations: Labels,
}

impl SilenceInput {
    /// Grafana and older versions of amtool post a silence back without its annotations. An
    /// acknowledgement with unchanged matchers gets them again.
    pub fn keep_acknowledgement(&mut self, stored: &Silence) {
        let texts = |input: &Self| {
            BTreeSet::from_iter(input.matcher_sets.iter().flatten().map(RawMatcher::to_string))
        };

        if stored.is_acknowledgement()
            && self.annotations.is_empty()
            && texts(self) == texts(&stored.into())
        {
            self.annotations = stored.annotations.clone();
        }
    }

    /// Says that somebody has taken the alert with these labels. `why` may be empty.
    #[must_use]
    pub fn acknowledgement(labels: &Labels, by: &str, why: &str, ends_at: Timestamp) -> Self {
        let equal = |(name, value): (&str, &str)| RawMatcher {
            name: name.into(),
            op: MatchOp::Equal,
            value: value.into(),
        };
        Self {
            matcher_sets: vec![labels.iter().map(equal).collect()],
            ends_at: Some(ends_at),
            created_by: by.into(),
            comment: acknowledgement_comment(why).into(),
            annotations: Labels::from([(ACKNOWLEDGEMENT, "true")]),
            ..Self::default()
        }
    }
}

/// The comment of an acknowledgement, for programs that see a plain silence.
#[must_use]
pub fn acknowledgement_comment(why: &str) -> String {
    match why {
        "" => ACKNOWLEDGEMENT_COMMENT.to_owned(),
        why => format!("{ACKNOWLEDGEMENT_COMMENT}: {why}"),
    }
}

/// What the author of an acknowledgement says in its comment beyond that.
#[must_use]
pub fn acknowledgement_reason(comment: &str) -> &str {
    match comment.strip_prefix(ACKNOWLEDGEMENT_COMMENT) {
        Some("") => "",
        Some(rest) => rest.strip_prefix(": ").unwrap_or(comment),
        None => comment,
    }
}

impl From<&Silence> for SilenceInput {
    /// The input that leaves a silence as it is.
    fn from(silence: &Silence) -> Self {
        let raw = |one: &Matcher| RawMatcher {
            name: one.name().into(),
            op: one.op(),
            value: one.value().into(),
        };

        Self {
            id: silence.id.clone(),
            new_id: Box::default(),
            read_at: None,
            matcher_sets: silence
                .matcher_sets
                .iter()
                .map(|set| set.iter().map(raw).collect())
                .collect(),
            starts_at: Some(silence.starts_at),
            ends_at: Some(silence.ends_at),
            created_by: silence.created_by.clone(),
            comment: silence.comment.clone(),
            annotations: silence.annotations.clone(),
        }
    }
}

/// What a post changes.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "an edit lives for one write")]
pub enum Edit {
    /// The same identity with new contents.
    Update(Silence),
    /// A new silence; the one it replaces ends.
    Create {
        /// To be stored under its new identity.
        silence: Silence,
        /// The edited silence, ended now; `None` when it had expired or there was none.
        ended: Option<Silence>,
    },
}

impl Edit {
    /// Records who makes this edit.
    pub fn sign(&mut self, login: &str, name: &str) {
        match self {
            Self::Update(silence) => silence.logins.sign(login, name),
            Self::Create { silence, ended } => {
                silence.logins.created = login.into();
                silence.logins.updated = login.into();
                if let Some(ended) = ended {
                    ended.logins.sign(login, name);
                }
            }
        }
    }

    /// The silence whose identity the answer carries.
    #[must_use]
    pub fn silence(&self) -> &Silence {
        match self {
            Self::Update(silence) | Self::Create { silence, .. } => silence,
        }
    }
}

/// The bounds of the command line; `None` is no bound.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Limits {
    /// How many silences may be stored, ended ones included.
    pub count: Option<usize>,
    /// How many bytes the stored form of one may have.
    pub size_bytes: Option<usize>,
    /// Memory for the compiled regular expressions of all stored silences.
    pub compiled_bytes: Option<usize>,
}

impl Limits {
    /// Whether there is room for the edit beside `stored` silences; an update needs none.
    /// # Errors
    /// [`InvalidSilence::TooMany`].
    pub fn check_count(
        &self,
        edit: &Edit,
        stored: impl FnOnce() -> usize,
    ) -> Result<(), InvalidSilence> {
        let (Edit::Create { .. }, Some(limit)) = (edit, self.count) else { return Ok(()) };
        let count = stored();
        if count < limit { Ok(()) } else { Err(InvalidSilence::TooMany { count, limit }) }
    }

    /// Whether the expressions of a new silence fit beside `stored_bytes` of other expressions.
    /// The last tenth is reserved for creators whose `own_bytes` are under 1 % of the limit.
    /// # Errors
    /// [`InvalidSilence::RegexMemory`].
    pub fn check_compiled(
        &self,
        edit: &Edit,
        stored_bytes: usize,
        own_bytes: impl FnOnce() -> usize,
    ) -> Result<(), InvalidSilence> {
        let (Edit::Create { silence, .. }, Some(limit)) = (edit, self.compiled_bytes) else {
            return Ok(());
        };

        let bytes = silence.compiled_bytes();
        let limit = if bytes > USUAL_REGEXES_MAX_BYTES { limit / 2 } else { limit };
        let total = stored_bytes + bytes;
        let needs_reserve = total > limit - limit / 10;
        if bytes > 0 && (total > limit || (needs_reserve && own_bytes() >= limit / 100)) {
            return Err(InvalidSilence::RegexMemory);
        }
        Ok(())
    }

    /// Whether the stored form is small enough.
    /// # Errors
    /// [`InvalidSilence::TooLarge`].
    pub fn check_size(&self, size: usize) -> Result<(), InvalidSilence> {
        match self.size_bytes {
            Some(limit) if size > limit => Err(InvalidSilence::TooLarge { size, limit }),
            _ => Ok(()),
        }
    }
}

/// Why a posted silence is refused; prints as upstream says it, without the `invalid silence: ` that the API puts before all but the limits.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSilence {
    /// Its identity is given and unknown.
    #[error("silence not found")]
    NotFound,
    /// See [`SilenceInput::read_at`].
    #[error("somebody has just changed this silence; try again")]
    Changed,
    /// There are no matchers at all.
    #[error("at least one matcher set required")]
    NoSets,
    /// A set has no matchers.
    #[error("matcher set {0} is empty")]
    EmptySet(usize),
    /// A matcher's label name is not allowed.
    #[error("invalid label matcher {at} in set {set}: invalid label name {}", quoted(name))]
    Name {
        /// Position of the set.
        set: usize,
        /// Position in the set.
        at: usize,
        /// The name.
        name: String,
    },
    /// A matcher's expression is none.
    #[error(
        "invalid label matcher {at} in set {set}: invalid regular expression {}: {source}",
        quoted(text)
    )]
    Regex {
        /// Position of the set.
        set: usize,
        /// Position in the set.
        at: usize,
        /// The expression.
        text: String,
        /// What is wrong with it.
        source: BadRegex,
    },
    /// All matchers of the set match the empty text, so it would match alerts without these labels.
    #[error("matcher set {0}: at least one matcher must not match the empty string")]
    MatchesEmpty(usize),
    /// The silence has this many matchers, which is above the limit.
    #[error(
        "{0} matchers (limit: {MATCHERS_MAX}); list the values of a label in one matcher, as in a|b"
    )]
    TooManyMatchers(usize),
    /// The expressions of the silence are too large together.
    #[error("regular expressions need more than {} MiB; shorten them or split the silence", REGEXES_MAX_BYTES >> 20)]
    RegexesTooLarge,
    /// [`Limits::compiled_bytes`].
    #[error(
        "no memory is left for regular expressions; use only names, | and .*, or raise --memory.limit"
    )]
    RegexMemory,
    /// The share of silences is full.
    #[error(
        "no memory is left for silences; cover many alerts with one silence, or raise \
         --memory.limit"
    )]
    Memory,
    /// No end.
    #[error("invalid zero end timestamp")]
    NoEnd,
    /// It ends before it starts.
    #[error("end time must not be before start time")]
    EndBeforeStart,
    /// It breaks one of the [`rules::SilenceRules`].
    #[error("{0}")]
    Rule(rules::SilenceRule),
    /// The silence is outside the scope of its writer; holds the explanation.
    #[error("{0}")]
    Forbidden(String),
    /// [`Limits::count`].
    #[error("exceeded maximum number of silences: {count} (limit: {limit})")]
    TooMany {
        /// How many are stored.
        count: usize,
        /// How many may be.
        limit: usize,
    },
    /// [`Limits::size_bytes`].
    #[error("silence exceeded maximum size: {size} bytes (limit: {limit} bytes)")]
    TooLarge {
        /// Its size.
        size: usize,
        /// What is allowed.
        limit: usize,
    },
}

/// Applies a post at `now` to `current`, the silence with the posted identity. `new_id` gives the identity of a new silence.
///
/// [`Limits`] are checked on the result.
/// # Errors
/// [`InvalidSilence`]; nothing changes then.
pub fn edit(
    input: SilenceInput,
    current: Option<&Silence>,
    now: Timestamp,
    names: NameRule,
    new_id: impl FnOnce() -> Box<str>,
) -> Result<Edit, InvalidSilence> {
    let starts_at = input.starts_at.unwrap_or(now);
    let matcher_sets = match check_sets(&input.matcher_sets, names) {
        // A stored silence can be extended even if it is above the limits.
        Err(error @ (InvalidSilence::TooManyMatchers(_) | InvalidSilence::RegexesTooLarge)) => {
            let unchanged = current.filter(|old| old.has_matchers(&input.matcher_sets));
            unchanged.ok_or(error)?.matcher_sets.clone()
        }
        checked => checked?,
    };
    let ends_at = input.ends_at.ok_or(InvalidSilence::NoEnd)?;
    if ends_at < starts_at {
        return Err(InvalidSilence::EndBeforeStart);
    }
    if !input.id.is_empty() && current.is_none() {
        return Err(InvalidSilence::NotFound);
    }
    if current.zip(input.read_at).is_some_and(|(old, read_at)| old.updated_at > read_at) {
        return Err(InvalidSilence::Changed);
    }

    let posted = Silence {
        id: input.id,
        matcher_sets,
        receiver_matcher_sets: current.map_or_default(|old| old.receiver_matcher_sets.clone()),
        starts_at,
        ends_at,
        updated_at: now,
        created_by: input.created_by,
        comment: input.comment,
        annotations: input.annotations,
        logins: Logins::default(),
    };
    Ok(match current {
        Some(old) if old.keeps_identity(&posted, now) => {
            let logins = old.logins.clone();
            Edit::Update(Silence { updated_at: old.next_update(now), logins, ..posted })
        }
        _ => {
            let id = if input.new_id.is_empty() { new_id() } else { input.new_id };
            let starts_at = starts_at.max(now);
            let silence = Silence { id, starts_at, ..posted };
            Edit::Create { silence, ended: current.and_then(|old| old.expired(now)) }
        }
    })
}

/// Compiles and checks the matchers of a silence.
/// # Errors
/// Those of [`InvalidSilence`] that are about matchers.
pub fn check_sets(
    sets: &[Vec<RawMatcher>],
    names: NameRule,
) -> Result<Vec<Matchers>, InvalidSilence> {
    if sets.is_empty() {
        return Err(InvalidSilence::NoSets);
    }

    let count = sets.iter().map(Vec::len).sum();
    if count > MATCHERS_MAX {
        return Err(InvalidSilence::TooManyMatchers(count));
    }

    let expressions = sets.iter().flatten().filter(|matcher| matcher.op.is_regex());
    if expressions.map(|matcher| parsing_bytes(&matcher.value)).sum::<usize>() > REGEXES_MAX_BYTES {
        return Err(InvalidSilence::RegexesTooLarge);
    }

    let mut room_bytes = REGEXES_MAX_BYTES;
    sets.iter().enumerate().map(|(set, raw)| check_set(set, raw, names, &mut room_bytes)).collect()
}

/// Whether the regular expressions in these lists of matchers are few and small enough to be
/// compiled for one request of a page. It compiles nothing.
pub fn are_affordable<'a>(lists: impl Iterator<Item = &'a str>) -> bool {
    const EXPRESSIONS_MAX: usize = 100;

    let mut count = 0;
    let mut bytes = 0;
    for list in lists.filter(|list| list.contains('~')) {
        count += list.matches("=~").count() + list.matches("!~").count();
        bytes += parsing_bytes(list);
    }
    count <= EXPRESSIONS_MAX && bytes <= REGEXES_MAX_BYTES
}

/// Whether a set is too wide for a silence; see [`InvalidSilence::MatchesEmpty`].
#[must_use]
pub fn matches_empty(matchers: &Matchers) -> bool {
    matchers.iter().all(|matcher| matcher.op().is_equal() && matcher.matches(""))
}

fn check_set(
    set: usize,
    raw: &[RawMatcher],
    names: NameRule,
    room_bytes: &mut usize,
) -> Result<Matchers, InvalidSilence> {
    if raw.is_empty() {
        return Err(InvalidSilence::EmptySet(set));
    }
    let compile = |(at, RawMatcher { name, op, value }): (usize, &RawMatcher)| {
        if !names.allows(name) {
            return Err(InvalidSilence::Name { set, at, name: name.to_string() });
        }

        let matcher = Matcher::new(name.clone(), *op, value.clone())
            .map_err(|source| InvalidSilence::Regex { set, at, text: value.to_string(), source })?;
        *room_bytes = room_bytes
            .checked_sub(matcher.compiled_bytes())
            .ok_or(InvalidSilence::RegexesTooLarge)?;
        Ok(matcher)
    };
    let matchers: Matchers = raw.iter().enumerate().map(compile).collect::<Result<_, _>>()?;
    if matches_empty(&matchers) {
        return Err(InvalidSilence::MatchesEmpty(set));
    }
    Ok(matchers)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn raw(name: &str, op: MatchOp, value: &str) -> RawMatcher {
        RawMatcher { name: name.into(), op, value: value.into() }
    }

    fn input(id: &str, (start, end): (i64, i64)) -> SilenceInput {
        SilenceInput {
            id: id.into(),
            matcher_sets: vec![vec![
                raw("a", MatchOp::Equal, "1"),
                raw("b", MatchOp::Regex, "2|3"),
            ]],
            starts_at: Some(at(start)),
            ends_at: Some(at(end)),
            created_by: "me".into(),
            ..SilenceInput::default()
        }
    }

    #[test]
    fn the_comment_of_an_acknowledgement_keeps_its_reason() {
        for why in ["", "new disk", "I'm on it"] {
            assert_eq!(acknowledgement_reason(&acknowledgement_comment(why)), why);
        }
        for edited in ["I'm on it now", "new disk"] {
            assert_eq!(acknowledgement_reason(edited), edited);
        }
    }

    fn post(
        input: SilenceInput,
        current: Option<&Silence>,
        now: i64,
    ) -> Result<Edit, InvalidSilence> {
        edit(input, current, at(now), NameRule::Utf8, || "new".into())
    }

    fn stored(times: (i64, i64), now: i64) -> Silence {
        post(input("", times), None, now).unwrap().silence().clone()
    }

    #[test]
    fn state_has_its_start_and_not_its_end() {
        let silence = stored((10, 20), 0);
        let states = [9, 10, 19, 20].map(|now| silence.state(at(now)));
        assert_eq!(states, [State::Pending, State::Active, State::Active, State::Expired]);
    }

    #[test]
    fn start_in_the_past_becomes_now() {
        let silence = stored((10, 100), 50);
        assert_eq!((silence.starts_at, silence.updated_at), (at(50), at(50)));
        let unset = SilenceInput { starts_at: None, ..input("", (0, 100)) };
        assert_eq!(post(unset, None, 50).unwrap().silence().starts_at, at(50));
    }

    #[test]
    fn invalid_silences_are_refused_with_the_words_of_upstream() {
        let check = |matchers: Vec<Vec<RawMatcher>>, names, text: &str| {
            let input = SilenceInput { matcher_sets: matchers, ..input("", (10, 20)) };
            let error = edit(input, None, at(0), names, || "new".into()).unwrap_err();
            assert_eq!(error.to_string(), text);
        };
        let good = || raw("a", MatchOp::Equal, "1");
        check(vec![], NameRule::Utf8, "at least one matcher set required");
        check(vec![vec![good()], vec![]], NameRule::Utf8, "matcher set 1 is empty");
        let colon = vec![vec![good(), raw("a:b", MatchOp::Equal, "1")]];
        check(
            colon,
            NameRule::Classic,
            r#"invalid label matcher 1 in set 0: invalid label name "a:b""#,
        );
        check(
            vec![vec![raw("a", MatchOp::Regex, "(")]],
            NameRule::Utf8,
            r#"invalid label matcher 0 in set 0: invalid regular expression "(": error parsing regexp: missing closing ): `^(?:()$`"#,
        );
        let empty = "matcher set 0: at least one matcher must not match the empty string";
        check(vec![vec![raw("a", MatchOp::Equal, "")]], NameRule::Utf8, empty);
        check(vec![vec![raw("a", MatchOp::Regex, ".*")]], NameRule::Utf8, empty);
        assert!(check_sets(&[vec![raw("a", MatchOp::NotEqual, "")]], NameRule::Utf8).is_ok());
        assert!(check_sets(&[vec![raw("a", MatchOp::NotRegex, "x")]], NameRule::Utf8).is_ok());
        assert_eq!(post(input("", (20, 10)), None, 0), Err(InvalidSilence::EndBeforeStart));
        let endless = SilenceInput { ends_at: None, ..input("", (20, 10)) };
        assert_eq!(post(endless, None, 0), Err(InvalidSilence::NoEnd));
    }

    #[test]
    fn new_end_keeps_the_identity_of_an_active_silence() {
        let old = Silence { id: "old".into(), ..stored((10, 100), 0) };
        let within_the_second = Timestamp::new(10, 999_000_000).unwrap();
        let post_end =
            SilenceInput { starts_at: Some(within_the_second), ..input("old", (10, 200)) };
        let Ok(Edit::Update(new)) = post(post_end, Some(&old), 50) else { panic!("new identity") };
        assert_eq!((&*new.id, new.ends_at, new.updated_at), ("old", at(200), at(50)));
    }

    #[track_caller]
    fn replaces(input: SilenceInput, old: &Silence, now: i64, ended: Option<(i64, i64)>) {
        let Ok(Edit::Create { silence, ended: found }) = post(input, Some(old), now) else {
            panic!("kept its identity")
        };
        assert_eq!(&*silence.id, "new");
        let ended = ended.map(|(start, end)| (at(start), at(end)));
        assert_eq!(found.map(|old| (old.starts_at, old.ends_at)), ended);
    }

    #[test]
    fn edit_that_changes_the_past_or_the_matchers_makes_a_new_silence() {
        let old = Silence { id: "old".into(), ..stored((10, 100), 0) };
        let mut turned = input("old", (10, 100));
        turned.matcher_sets[0].reverse();
        replaces(turned, &old, 50, Some((10, 50)));
        replaces(input("old", (11, 100)), &old, 50, Some((10, 50)));
        replaces(input("old", (10, 49)), &old, 50, Some((10, 50)));
        replaces(input("old", (4, 100)), &old, 5, Some((5, 5)));
        replaces(input("old", (200, 300)), &old, 150, None);
        assert_eq!(post(input("old", (10, 100)), None, 0), Err(InvalidSilence::NotFound));
        std::assert_matches!(post(input("old", (20, 90)), Some(&old), 5), Ok(Edit::Update(_)));
    }

    #[test]
    fn an_acknowledgement_that_is_posted_back_without_annotations_stays_one() {
        let annotations = Labels::from([(ACKNOWLEDGEMENT, "true")]);
        let matcher_sets = vec![vec![raw("a", MatchOp::Equal, "1"), raw("b", MatchOp::Equal, "2")]];
        let first = SilenceInput { annotations, matcher_sets, ..input("", (10, 100)) };
        let old = post(first, None, 10).unwrap().silence().clone();
        assert!(old.is_acknowledgement());

        let is_kept = |change: fn(&mut Vec<RawMatcher>)| {
            let mut edited = SilenceInput { annotations: Labels::default(), ..(&old).into() };
            edited.ends_at = Some(at(500));
            change(&mut edited.matcher_sets[0]);
            edited.keep_acknowledgement(&old);
            post(edited, Some(&old), 50).unwrap().silence().is_acknowledgement()
        };

        assert!(is_kept(|_| {}));
        assert!(is_kept(|matchers| matchers.reverse()));
        assert!(!is_kept(|matchers| matchers.truncate(1)));
    }

    #[test]
    fn expiry_ends_now_and_only_once() {
        let silence = stored((10, 100), 0);
        let times = |silence: &Silence| (silence.starts_at, silence.ends_at, silence.updated_at);
        let ended = silence.expired(at(50)).unwrap();
        assert_eq!(times(&ended), (at(10), at(50), at(50)));
        assert_eq!(ended.state(at(50)), State::Expired);
        assert_eq!(times(&silence.expired(at(5)).unwrap()), (at(5), at(5), at(5)));
        assert_eq!(silence.expired(at(100)), None);
    }

    #[test]
    fn change_is_later_than_the_one_before_whatever_the_clock() {
        let old = Silence { updated_at: at(500), ..stored((10, 100), 0) };
        assert_eq!(
            old.expired(at(50)).unwrap().updated_at,
            Timestamp::new(500, 1_000_000).unwrap()
        );
    }

    #[test]
    fn limits_count_what_is_stored_and_spare_updates() {
        let limits = Limits { count: Some(2), size_bytes: Some(10), compiled_bytes: None };
        let create = post(input("", (10, 20)), None, 0).unwrap();
        let update = Edit::Update(create.silence().clone());
        assert!(limits.check_count(&create, || 1).is_ok());
        assert!(limits.check_count(&update, || 2).is_ok());
        let text = limits.check_count(&create, || 2).unwrap_err().to_string();
        assert_eq!(text, "exceeded maximum number of silences: 2 (limit: 2)");
        assert!(limits.check_size(10).is_ok());
        let text = limits.check_size(11).unwrap_err().to_string();
        assert_eq!(text, "silence exceeded maximum size: 11 bytes (limit: 10 bytes)");
        assert!(Limits::default().check_count(&create, || usize::MAX).is_ok());
    }

    #[test]
    fn the_last_tenth_of_the_memory_for_expressions_is_for_creators_with_few() {
        let matcher_sets = vec![vec![raw("a", MatchOp::Regex, "x[0-9]+")]];
        let create = post(SilenceInput { matcher_sets, ..input("", (10, 20)) }, None, 0).unwrap();
        let limits = Limits { compiled_bytes: Some(100 << 20), ..Limits::default() };

        for (stored, own, fits) in [(80, 80, true), (90, 1, false), (90, 0, true), (100, 0, false)]
        {
            assert_eq!(limits.check_compiled(&create, stored << 20, || own << 20).is_ok(), fits);
        }
    }

    fn refusal_of(pattern: &str, count: usize) -> Option<InvalidSilence> {
        check_sets(&[vec![raw("a", MatchOp::Regex, pattern); count]], NameRule::Utf8).err()
    }

    #[test]
    fn the_number_of_matchers_is_limited() {
        assert_eq!(refusal_of("b", 1000), None);
        assert_eq!(refusal_of("b", 1001), Some(InvalidSilence::TooManyMatchers(1001)));
    }

    #[test]
    fn the_total_size_of_expressions_is_limited() {
        let too_large = Some(InvalidSilence::RegexesTooLarge);
        assert_eq!(refusal_of(&r"\pL".repeat(2000), 1), too_large);
        assert_eq!(refusal_of(&"a".repeat(100_000), 3), too_large);
        assert_eq!(refusal_of("x.{1,400}", 100), too_large);
        assert_eq!(refusal_of("x.{1,400}", 5), None);
    }
}
