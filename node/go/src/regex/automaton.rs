//! A compiled expression of predictable size: a lazy DFA with one bounded cache. `regex::Regex`
//! keeps several engines, and megabytes of cache for each thread.

use parking_lot::Mutex;
use regex_automata::Input;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{NFA, WhichCaptures};
use regex_automata::util::syntax;

use super::translate::NEST_LIMIT;

/// The cache may grow to this size plus twice that of the NFA. Then it starts empty again.
const CACHE_BYTES: usize = 16 << 10;

pub(super) struct Automaton {
    dfa: DFA,
    cache: Mutex<Cache>,
}

impl Automaton {
    /// `None` if the NFA is larger than the limit.
    pub(super) fn new(pattern: &str, limit_bytes: Option<usize>) -> Option<Self> {
        let nfa = NFA::compiler()
            .syntax(syntax::Config::new().nest_limit(NEST_LIMIT))
            .configure(
                NFA::config().which_captures(WhichCaptures::None).nfa_size_limit(limit_bytes),
            )
            .build(pattern)
            .ok()?;

        let config = DFA::config()
            .cache_capacity(CACHE_BYTES + 2 * nfa.memory_usage())
            .skip_cache_capacity_check(true);
        let dfa = DFA::builder().configure(config).build_from_nfa(nfa).ok()?;
        Some(Self { cache: Mutex::new(dfa.create_cache()), dfa })
    }

    /// The memory with a full cache.
    pub(super) fn bytes(&self) -> usize {
        self.dfa.get_nfa().memory_usage() + self.dfa.get_config().get_cache_capacity()
    }

    pub(super) fn is_match(&self, text: &str) -> bool {
        let mut cache = self.cache.lock();
        let found = self.dfa.try_search_fwd(&mut cache, &Input::new(text).earliest(true));

        debug_assert!(found.is_ok(), "the DFA has no quit bytes and never gives up");
        matches!(found, Ok(Some(_)))
    }
}
