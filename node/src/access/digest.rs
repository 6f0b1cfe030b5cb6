//! A digest of who may do what, by which nodes notice that their files differ.

use std::collections::BTreeSet;

use tocsin_service::web::Gate;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::AccessPolicy;

/// Covers the users of `web.yml` and the access file. Password hashes are left out, because they
/// differ by their salt. Releases compare the result, so its input must never change.
pub(crate) fn logins_digest(gate: Option<&Gate>, policy: Option<&AccessPolicy>) -> u64 {
    let users = gate.into_iter().flat_map(|gate| {
        let read_only = gate.read_only_users();
        let role = move |name: &str| if read_only.contains(name) { "reader" } else { "writer" };

        gate.user_names().into_iter().map(move |name| of_words(&[role(&name), &name]))
    });

    of_set(users.chain(policy.map(|policy| policy.digest)))
}

/// The digest of one fact, such as one role of one user.
pub(super) fn of_words(words: &[&str]) -> u64 {
    words.iter().fold(0, |digest, word| xxh3_64_with_seed(word.as_bytes(), digest))
}

/// The digest of facts, whatever their order and repetitions.
pub(super) fn of_set(facts: impl Iterator<Item = u64>) -> u64 {
    let facts = BTreeSet::from_iter(facts).into_iter();

    facts.fold(0, |digest, fact| xxh3_64_with_seed(&fact.to_le_bytes(), digest))
}
