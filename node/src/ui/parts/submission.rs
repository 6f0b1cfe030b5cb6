//! The silences that one form has created, which the pages treat as one.
//!
//! All of them have the same annotation, `SCOPE:ID:DIGESTS`, with a digest of each one's matchers.
//! Any client may edit a part and keep the annotation, so parts must also agree in all else.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use tocsin_core::matcher::{Matcher, Matchers};
use tocsin_core::rights::Rights;
use tocsin_core::silence::{Silence, State};
use tocsin_service::host;
use xxhash_rust::xxh3::xxh3_64;

use super::scopes::{SILENCES_MAX, Scope};
use crate::app::{App, HttpRequest};

pub(crate) const ANNOTATION: &str = "tocsin_submission";

/// A new value of [`ANNOTATION`] for silences with these matchers. It follows from the first
/// silence's `new_id`, if there is one, so that two nodes write the same.
pub(crate) fn mark(scope: Scope, silences: &[Matchers], new_id: &str) -> String {
    let random = host::random_id();
    let id = xxh3_64(if new_id.is_empty() { &random } else { new_id.as_bytes() }) >> 32;
    let digests = Vec::from_iter(silences.iter().map(digest));

    format!("{}:{id:08x}:{}", scope.name(), digests.join(","))
}

fn digest(matchers: &Matchers) -> String {
    let sorted = BTreeSet::from_iter(matchers.iter().map(Matcher::to_string));
    format!("{:06x}", xxh3_64(String::from_iter(sorted).as_bytes()) >> 40)
}

fn mark_of(silence: &Silence) -> &str {
    silence.annotations.get(ANNOTATION)
}

fn digests(silence: &Silence) -> impl Iterator<Item = &str> {
    let list = mark_of(silence).split(':').nth(2);
    list.into_iter().flat_map(|list| list.split(',')).take(SILENCES_MAX)
}

/// What the parts of a submission share; `None` without a mark, or with edited matchers.
fn key(silence: &Silence, now: Timestamp) -> Option<impl Ord> {
    let [matchers] = &silence.matcher_sets[..] else { return None };
    digests(silence).next().filter(|_| !silence.is_acknowledgement())?;

    let own = digest(matchers);
    digests(silence).find(|listed| *listed == own)?;

    // Parts that began or were expired together may differ by milliseconds.
    let times = (silence.starts_at.max(now), silence.ends_at.max(now));
    let texts = [&silence.created_by, &silence.comment, &silence.logins.created];
    Some((times, texts, Vec::from_iter(&silence.annotations)))
}

pub(crate) fn are_linked(one: &Silence, other: &Silence, now: Timestamp) -> bool {
    key(one, now).is_some_and(|own| key(other, now) == Some(own))
}

/// Whether a form has created the silence together with others.
pub(crate) fn is_part(silence: &Silence, now: Timestamp) -> bool {
    key(silence, now).is_some()
}

/// A single silence, or linked silences of which the visitor may change all or none.
pub(crate) struct Submission {
    /// Never empty; the latest end first.
    parts: Vec<Arc<Silence>>,
}

impl Submission {
    pub(crate) fn all(silences: &[Arc<Silence>], rights: &Rights, now: Timestamp) -> Vec<Self> {
        let mut all = Vec::new();
        let mut linked = BTreeMap::<_, Vec<_>>::new();

        for silence in silences {
            let part = Arc::clone(silence);
            match key(silence, now) {
                Some(key) => {
                    linked.entry((key, rights.covers_silence(silence))).or_default().push(part);
                }
                None => all.push(Self { parts: vec![part] }),
            }
        }

        for mut parts in linked.into_values() {
            parts.sort_by(|one, other| other.ends_at.cmp(&one.ends_at).then(one.id.cmp(&other.id)));
            all.push(Self { parts });
        }
        all
    }

    /// The submission with this silence, and the unexpired parts that have been separated from it.
    pub(crate) fn find(
        app: &App,
        request: &HttpRequest<'_>,
        id: &str,
    ) -> Option<(Self, Vec<Self>)> {
        let silence = app.engine.silence(id)?;
        let marked = match mark_of(&silence) {
            "" => vec![silence],
            mark => app.engine.find_silences(|other| mark_of(other) == mark),
        };

        let mut others = Self::all(&marked, &request.actor.rights, request.now);
        let own = others.swap_remove(others.iter().position(|one| one.ids().contains(&id))?);

        others.retain(|one| one.first().state(request.now) != State::Expired);
        others.sort_by(|one, other| one.first().id.cmp(&other.first().id));
        others.truncate(SILENCES_MAX);
        Some((own, others))
    }

    /// The part that stands for all in everything but the matchers.
    pub(crate) fn first(&self) -> &Silence {
        &self.parts[0]
    }

    pub(crate) fn parts(&self) -> &[Arc<Silence>] {
        &self.parts
    }

    /// The latest part for each set of matchers. Once expired, the parts that an edit has replaced
    /// are linked with their successors.
    pub(crate) fn distinct_parts(&self) -> impl Iterator<Item = &Silence> {
        let mut seen = BTreeSet::new();
        let parts = self.parts.iter().map(|part| &**part);

        parts.filter(move |part| seen.insert(Vec::from_iter(part.matcher_sets.iter().map(digest))))
    }

    pub(crate) fn ids(&self) -> Vec<&str> {
        self.parts.iter().map(|part| &*part.id).collect()
    }

    pub(crate) fn matcher_sets(&self) -> impl Iterator<Item = &Matchers> {
        self.distinct_parts().flat_map(|part| &part.matcher_sets)
    }

    pub(crate) fn part_with(&self, matchers: &Matchers) -> Option<&Silence> {
        let wanted = digest(matchers);
        let has_them = |part: &&Silence| part.matcher_sets.iter().any(|set| digest(set) == wanted);

        self.parts.iter().map(|part| &**part).find(has_them)
    }

    /// Whether a part had these matchers, even if that part has since expired or been separated.
    pub(crate) fn began_with(&self, matchers: &Matchers) -> bool {
        let wanted = digest(matchers);
        digests(self.first()).any(|listed| listed == wanted)
    }

    /// Such as `Everything on worker-07`; `None` for a single silence.
    pub(crate) fn name(&self) -> Option<String> {
        let count = Some(self.distinct_parts().count()).filter(|count| *count > 1)?;
        let scope = Scope::named(mark_of(self.first()).split(':').next()?);
        let name = scope.in_words(&Vec::from_iter(self.matcher_sets().cloned()));

        Some(match digests(self.first()).count() {
            all if all > count => format!("{name}, {count} of {all} parts"),
            _ => name,
        })
    }
}

#[cfg(test)]
mod tests {
    use tocsin_core::label::Labels;
    use tocsin_core::rights::Role;
    use tocsin_core::silence::Logins;

    use super::*;

    #[test]
    fn a_team_gets_its_own_parts_as_one() {
        let sets = [("db", "node"), ("db", "host"), ("web", "node")].map(|(team, label)| {
            Matchers(vec![Matcher::equal("team", team), Matcher::equal(label, "w7")])
        });
        let mark = mark(Scope::Own, &sets, "");
        let now = Timestamp::UNIX_EPOCH;

        let silences = sets.map(|matchers| {
            Arc::new(Silence {
                id: matchers.to_string().into(),
                matcher_sets: vec![matchers],
                receiver_matcher_sets: Vec::new(),
                starts_at: now,
                ends_at: Timestamp::MAX,
                updated_at: now,
                created_by: "ann".into(),
                comment: "disks".into(),
                annotations: Labels::from([(ANNOTATION, &*mark)]),
                logins: Logins::default(),
            })
        });
        let sizes = |rights: Rights| {
            Vec::from_iter(
                Submission::all(&silences, &rights, now).iter().map(|one| one.parts.len()),
            )
        };

        assert_eq!(sizes(Rights::of(Role::Responder)), [3]);
        assert_eq!(
            sizes(Rights::from_iter([(Role::Responder, Labels::from([("team", "db")]))])),
            [1, 2]
        );
    }
}
