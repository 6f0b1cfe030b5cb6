//! Which values of a configuration name files. The place in the schema decides, because a name that
//! the user chooses may end in `_file` or equal a setting's key.

use tocsin_service::yaml::{Field, Kind, Section, Value};

/// Settings whose mappings hold only names and values that the user chooses.
const FREE_MAPPINGS: [&str; 13] = [
    "attributes",
    "claims",
    "custom_fields",
    "details",
    "endpoint_params",
    "fields",
    "headers",
    "inhibit_rules",
    "labels",
    "metadata",
    "payload",
    "proxy_connect_header",
    "route",
];

/// What a value is, by the keys that lead to it. The items of a list have the list's place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaPlace {
    /// The root, or another value whose keys are the schema's.
    Settings,
    /// The name of a file.
    Path,
    /// A mapping from names that the user chooses to settings.
    Named,
    /// Anything that the user chooses.
    Free,
}

impl SchemaPlace {
    /// The place of the value under `key`.
    #[must_use]
    pub fn below(self, key: &str) -> Self {
        match self {
            Self::Free | Self::Path => Self::Free,
            Self::Named => Self::Settings,
            Self::Settings if key == "http_headers" => Self::Named,
            Self::Settings if FREE_MAPPINGS.contains(&key) => Self::Free,
            Self::Settings if key == "files" || key.ends_with("_file") => Self::Path,
            Self::Settings => Self::Settings,
        }
    }
}

/// Visits the key and the name of each file below `value`, and says whether the file is for TLS.
pub(super) fn each_shown(value: &mut Value, visit: &mut dyn FnMut(&str, bool, &mut String)) {
    walk_shown(value, "", SchemaPlace::Settings, false, visit);
}

fn walk_shown(
    value: &mut Value,
    key: &str,
    place: SchemaPlace,
    is_tls: bool,
    visit: &mut dyn FnMut(&str, bool, &mut String),
) {
    match value {
        Value::Text(path) | Value::Plain(path)
            if place == SchemaPlace::Path && !path.is_empty() =>
        {
            visit(key, is_tls, path);
        }
        Value::List(items) => {
            items.iter_mut().for_each(|item| walk_shown(item, key, place, is_tls, visit));
        }
        Value::Map(entries) if place != SchemaPlace::Free => {
            for (key, value) in entries {
                let is_tls = is_tls || (place == SchemaPlace::Settings && key == "tls_config");
                walk_shown(value, key, place.below(key), is_tls, visit);
            }
        }
        _ => {}
    }
}

/// Visits the names of all files with secrets and certificates in these sections.
pub(super) fn each_named_in(
    root: &Section<'_>,
    sections: &[&'static str],
    mut visit: impl FnMut(&Field<'_>, &str),
) {
    for field in sections.iter().filter_map(|key| root.field(key)) {
        walk_named(&field, SchemaPlace::Settings, &mut visit);
    }
}

fn walk_named(field: &Field<'_>, place: SchemaPlace, visit: &mut dyn FnMut(&Field<'_>, &str)) {
    match field.node().kind() {
        Kind::Scalar(scalar) if place == SchemaPlace::Path && !scalar.text().is_empty() => {
            visit(field, scalar.text());
        }
        Kind::List(_) => field.list().iter().for_each(|item| walk_named(item, place, visit)),
        Kind::Map(_) if place != SchemaPlace::Free => {
            for (key, value) in field.entries() {
                walk_named(&value, place.below(key), visit);
            }
        }
        Kind::Scalar(_) | Kind::Map(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_users_choose_neither_makes_nor_hides_a_path() {
        for (keys, is_path) in [
            ("url_file", true),
            ("http_config.http_headers.labels.files", true),
            ("http_config.http_headers.log_file.values", false),
            ("http_config.oauth2.endpoint_params.log_file", false),
            ("http_config.proxy_connect_header.files", false),
            ("payload.http_config.password_file", false),
        ] {
            let place = keys.split('.').fold(SchemaPlace::Settings, SchemaPlace::below);
            assert_eq!(place == SchemaPlace::Path, is_path, "{keys}");
        }
    }
}
