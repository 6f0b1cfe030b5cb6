//! Warns of an `api_url` that already holds the endpoint which the integration appends.

use url::Url;

use crate::config_reader::Block;

/// `holds_endpoint` gets the URL's path without a final slash. The warning quotes no part of the
/// URL, which may hold a token.
pub(crate) fn warn_of_endpoint(block: &Block<'_>, api_url: &Url, holds_endpoint: fn(&str) -> bool) {
    if holds_endpoint(api_url.path().trim_end_matches('/')) {
        block.section().warn_with_hint(
            "api_url already holds the endpoint, which is appended again, so every request fails",
            "shorten api_url to the base URL of the service",
        );
    }
}
