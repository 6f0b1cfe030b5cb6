//! The expressions that templates use, compiled once.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tocsin_go::regex::{BadRegex, Search};

/// More are not kept: templates use the same few again and again.
const CACHE_MAX: usize = 256;

/// Compiles an expression, or finds it compiled.
/// # Errors
/// Go's.
pub(crate) fn compile(text: &str) -> Result<Arc<Search>, BadRegex> {
    static CACHE: Mutex<Option<HashMap<String, Arc<Search>>>> = Mutex::new(None);
    let lock = || CACHE.lock();
    if let Some(found) = lock().get_or_insert_default().get(text) {
        return Ok(found.clone());
    }
    let search = Arc::new(Search::new(text)?);
    let mut cache = lock();
    let cache = cache.get_or_insert_default();
    if cache.len() >= CACHE_MAX {
        cache.clear();
    }
    cache.insert(text.to_owned(), search.clone());
    Ok(search)
}
