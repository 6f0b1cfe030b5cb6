//! The files that pages load: one style sheet, one script, one icon. The name of a file changes with its contents, so that
//! browsers may cache it for a year.

use std::sync::LazyLock;

use bytes::Bytes;
use http::{HeaderValue, Response, header};
use tocsin_service::web::Body;

use super::frame::{gzip, never_kept};

const ICON: &[u8] = include_bytes!("assets/favicon.ico");

/// A file under its name.
pub(crate) struct Asset {
    pub(crate) name: String,
    kind: &'static str,
    plain: Bytes,
    packed: Bytes,
}

impl Asset {
    fn new(stem: &str, extension: &str, kind: &'static str, source: &str) -> Self {
        // Browsers need neither indentation nor the lines that are comments.
        let lines = source.lines().map(str::trim_start);
        let lines = lines.filter(|line| !line.starts_with("//") && !line.starts_with("/*"));
        let plain: String = lines.flat_map(|line| [line, "\n"]).collect();
        let hash = xxhash_rust::xxh3::xxh3_64(plain.as_bytes());
        let name = format!("{stem}-{hash:016x}.{extension}");
        Self { name, kind, packed: gzip(plain.as_bytes(), 9), plain: plain.into() }
    }
}

pub(crate) static STYLE: LazyLock<Asset> = LazyLock::new(|| {
    Asset::new("style", "css", "text/css; charset=utf-8", include_str!("assets/style.css"))
});

pub(crate) static SCRIPT: LazyLock<Asset> = LazyLock::new(|| {
    let kind = "text/javascript; charset=utf-8";
    Asset::new("script", "js", kind, include_str!("assets/script.js"))
});

/// A file that pages load.
pub(crate) fn asset(name: &str, head: &http::request::Parts) -> Option<Response<Body>> {
    let asset = [&*STYLE, &*SCRIPT].into_iter().find(|asset| asset.name == name)?;
    let packs = super::frame::accepts_gzip(head);
    let body = Body::full(if packs { &asset.packed } else { &asset.plain }.clone());
    let mut answer = Response::new(body);
    let headers = answer.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(asset.kind));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::VARY, HeaderValue::from_static("Accept-Encoding"));
    if packs {
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    let forever = HeaderValue::from_static("public, max-age=31536000, immutable");
    headers.insert(header::CACHE_CONTROL, forever);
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
        assert!(SCRIPT.packed.len() < 8 * 1024, "script: {} bytes packed", SCRIPT.packed.len());
        assert!(STYLE.packed.len() < 8 * 1024, "style: {} bytes packed", STYLE.packed.len());
    }
}
