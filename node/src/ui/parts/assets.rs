//! The files that pages load: one stylesheet, one script and one icon.

use std::sync::LazyLock;

use bytes::Bytes;
use http::{HeaderValue, Response, header};
use tocsin_service::look::{self, Asset};
use tocsin_service::web::Body;

use super::frame::never_kept;
use crate::gzip;

const ICON: &[u8] = include_bytes!("assets/favicon.ico");

pub(crate) static STYLE: LazyLock<PackedAsset> = LazyLock::new(|| {
    let sheets = [
        include_str!("assets/frame.css"),
        include_str!("assets/parts.css"),
        include_str!("assets/alerts.css"),
        include_str!("assets/forms.css"),
        include_str!("assets/pages.css"),
    ];
    Asset::style("style", &sheets).into()
});

/// The parts share one scope, which a block keeps apart from the window's. `start.js` comes last,
/// because only that part runs code at once.
pub(crate) static SCRIPT: LazyLock<PackedAsset> = LazyLock::new(|| {
    let parts = [
        include_str!("assets/script/dom.js"),
        include_str!("assets/script/times.js"),
        include_str!("assets/script/morph.js"),
        include_str!("assets/script/hold.js"),
        include_str!("assets/script/buttons.js"),
        include_str!("assets/script/load.js"),
        include_str!("assets/script/stream.js"),
        include_str!("assets/script/links.js"),
        include_str!("assets/script/filters.js"),
        include_str!("assets/script/actions.js"),
        include_str!("assets/script/silences.js"),
        include_str!("assets/script/submit.js"),
        include_str!("assets/script/settings.js"),
        include_str!("assets/script/views.js"),
        include_str!("assets/script/clipboard.js"),
        include_str!("assets/script/keys.js"),
        include_str!("assets/script/start.js"),
    ];
    Asset::script("script", &format!("'use strict';\n{{\n{}}}\n", parts.concat())).into()
});

/// An asset and its compressed contents.
pub(crate) struct PackedAsset {
    pub(crate) plain: Asset,
    packed: Bytes,
}

impl From<Asset> for PackedAsset {
    fn from(plain: Asset) -> Self {
        Self { packed: gzip::compress(plain.text.as_bytes(), 9).into(), plain }
    }
}

/// A file that pages load.
pub(crate) fn asset(name: &str, head: &http::request::Parts) -> Option<Response<Body>> {
    let asset = [&*STYLE, &*SCRIPT].into_iter().find(|asset| asset.plain.name == name)?;
    let packs = gzip::is_accepted(&head.headers);
    let body = Body::full(if packs { &asset.packed[..] } else { asset.plain.text.as_bytes() });

    let mut answer = Response::new(body);
    let headers = answer.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(asset.plain.content_type));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::VARY, HeaderValue::from_static("Accept-Encoding"));
    if packs {
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static(look::CACHE_CONTROL));
    Some(answer)
}

/// The icon.
pub(crate) fn favicon() -> Response<Body> {
    let mut answer = Response::new(Body::full(ICON));
    let headers = answer.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("image/vnd.microsoft.icon"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    never_kept(headers);
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn script_and_style_are_small() {
        assert!(SCRIPT.packed.len() < 15 * 1024, "script: {} bytes packed", SCRIPT.packed.len());
        assert!(STYLE.packed.len() < 12 * 1024, "style: {} bytes packed", STYLE.packed.len());
    }
}
