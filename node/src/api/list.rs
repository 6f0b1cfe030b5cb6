//! Long JSON answers, which are written while they are sent.

use std::iter::successors;

use http::{HeaderValue, Response, header};
use tocsin_go::json::push;
use tocsin_service::host;
use tocsin_service::web::Body;

/// A chunk ends with the part that makes it this large, in bytes.
const CHUNK_BYTES: usize = 64 * 1024;

/// An array of at most `count` elements: `element` appends the one at an index, or nothing if it is gone.
pub(super) fn array(
    count: usize,
    element: impl FnMut(&mut Vec<u8>, usize) + Send + 'static,
) -> Response<Body> {
    streamed("[", "]\n", elements(0..count, element))
}

/// As [`array`], for items that can take long to find. Posts do not wait for them.
pub(super) fn slow_array<T: 'static>(
    items: impl Iterator<Item = T> + Send + 'static,
    element: impl FnMut(&mut Vec<u8>, T) + Send + 'static,
) -> Response<Body> {
    slowly_streamed("[", "]\n", elements(items, element))
}

/// As [`streamed`], for parts that can take long to make. Posts do not wait for them.
pub(super) fn slowly_streamed(
    opening: &'static str,
    closing: &'static str,
    mut part: impl FnMut(&mut Vec<u8>) -> bool + Send + 'static,
) -> Response<Body> {
    streamed(opening, closing, move |out| {
        host::in_place(|| {
            while out.len() < CHUNK_BYTES {
                if !part(out) {
                    return false;
                }
            }
            true
        })
    })
}

/// The parts of an array for [`streamed`].
pub(super) fn elements<T>(
    mut items: impl Iterator<Item = T>,
    mut element: impl FnMut(&mut Vec<u8>, T),
) -> impl FnMut(&mut Vec<u8>) -> bool {
    let mut is_empty = true;

    move |out| {
        let Some(item) = items.next() else { return false };
        let before = out.len();
        push(out, if is_empty { "" } else { "," });

        let start = out.len();
        element(out, item);
        if out.len() == start {
            out.truncate(before);
        } else {
            is_empty = false;
        }
        true
    }
}

/// An answer of which `part` appends a small part at a time, until it answers false. One of a single chunk is sent with its length.
pub(super) fn streamed(
    mut opening: &'static str,
    closing: &'static str,
    mut part: impl FnMut(&mut Vec<u8>) -> bool + Send + 'static,
) -> Response<Body> {
    let mut chunk = move || {
        let mut out = Vec::with_capacity(CHUNK_BYTES + CHUNK_BYTES / 4);
        push(&mut out, std::mem::take(&mut opening));
        while out.len() < CHUNK_BYTES {
            if !part(&mut out) {
                push(&mut out, closing);
                return (out, true);
            }
        }
        (out, false)
    };
    let mut answer = Response::new(match chunk() {
        (whole, true) => Body::full(whole),
        first => {
            let chunks = successors(Some(first), move |(_, is_last)| (!is_last).then(&mut chunk));
            Body::made(chunks.map(|(out, _)| out.into()))
        }
    });
    let json = HeaderValue::from_static("application/json");
    answer.headers_mut().insert(header::CONTENT_TYPE, json);
    answer
}
