//! The look that the web UI and the dashboard share, and the names of the files that they load.

/// Colours, type and components.
const SHARED_STYLE: &str = include_str!("look.css");

/// The `Cache-Control` header of an [`Asset`].
pub const CACHE_CONTROL: &str = "public, max-age=31536000, immutable";

/// A file whose name changes with its contents, so that browsers may keep it for a year.
#[derive(Debug)]
pub struct Asset {
    /// Such as `style-0123456789abcdef.css`.
    pub name: String,
    /// The `Content-Type` header.
    pub content_type: &'static str,
    /// The contents.
    pub text: String,
}

impl Asset {
    /// The shared style, followed by a program's own stylesheets.
    #[must_use]
    pub fn style(stem: &str, sheets: &[&str]) -> Self {
        Self::new(
            stem,
            "css",
            "text/css; charset=utf-8",
            SHARED_STYLE.to_owned() + &sheets.concat(),
        )
    }

    /// A JavaScript file.
    #[must_use]
    pub fn script(stem: &str, text: &str) -> Self {
        Self::new(stem, "js", "text/javascript; charset=utf-8", text.to_owned())
    }

    fn new(stem: &str, extension: &str, content_type: &'static str, text: String) -> Self {
        let hash = xxhash_rust::xxh3::xxh3_64(text.as_bytes());

        Self { name: format!("{stem}-{hash:016x}.{extension}"), content_type, text }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_changes_only_with_the_contents() {
        let name = |sheet| Asset::style("style", &[sheet]).name;

        assert_eq!(name("a {}"), name("a {}"));
        assert_ne!(name("a {}"), name("b {}"));
    }
}
