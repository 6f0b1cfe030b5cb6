//! A long JSON array that is written while it is sent, whatever its elements are.

use http::Response;
use tocsin_go::json::push;
use tocsin_service::web::Body;

use super::alerts::streamed;

/// A chunk ends with the element that makes it this large, in bytes.
const CHUNK_BYTES: usize = 64 * 1024;

/// An array of at most `count` elements: `element` appends the one at an index, or nothing if it is gone.
pub(super) fn array(
    count: usize,
    mut element: impl FnMut(&mut Vec<u8>, usize) + Send + 'static,
) -> Response<Body> {
    let (mut at, mut empty, mut closed) = (0, true, false);
    streamed(move || {
        if closed {
            return None;
        }
        let mut out = Vec::with_capacity(CHUNK_BYTES + CHUNK_BYTES / 8);
        if at == 0 {
            out.push(b'[');
        }
        while out.len() < CHUNK_BYTES && at < count {
            let before = out.len();
            if !empty {
                out.push(b',');
            }
            let start = out.len();
            element(&mut out, at);
            if out.len() == start {
                out.truncate(before);
            } else {
                empty = false;
            }
            at += 1;
        }
        if at == count {
            push(&mut out, "]\n");
            closed = true;
        }
        Some(out.into())
    })
}
