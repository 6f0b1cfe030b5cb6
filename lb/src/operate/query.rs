//! Fields of a query or a form.

use url::form_urlencoded;

/// Value of a query or form field, decoded.
pub(crate) fn query_value(query: &str, name: &str) -> String {
    query_values(query, name).into_iter().next().unwrap_or_default()
}

/// All values of a query or form field, decoded.
pub(crate) fn query_values(query: &str, name: &str) -> Vec<String> {
    fields(query).filter(|(n, _)| n == name).filter_map(|(_, value)| value).collect()
}

/// Names with their values, decoded; a name may stand alone.
pub(crate) fn fields(query: &str) -> impl Iterator<Item = (String, Option<String>)> {
    query.split('&').flat_map(|field| {
        form_urlencoded::parse(field.as_bytes()).map(|(name, value)| {
            (name.into_owned(), field.contains('=').then(|| value.into_owned()))
        })
    })
}

/// A value for a query.
pub(crate) fn encode(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn form_fields_are_decoded() {
        assert_eq!(query_value("a=1&scope=x%20y+z%2", "scope"), "x y z%2");
        assert_eq!(query_value("a=1", "scope"), "");
    }
}
