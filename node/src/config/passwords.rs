//! Masks the passwords inside the URLs of a shown configuration.

use tocsin_service::yaml::Value;

/// Replaces each password by `xxxxx`, and adds the original texts to `originals`.
pub(super) fn mask(shown: &mut Value, originals: &mut Vec<String>) {
    match shown {
        Value::List(items) | Value::Flow(items) => {
            items.iter_mut().for_each(|item| mask(item, originals));
        }
        Value::Map(entries) => entries.iter_mut().for_each(|(_, item)| mask(item, originals)),
        Value::Text(text) if text.contains('@') => {
            let masked = Vec::from_iter(text.split("://").enumerate().map(|(index, part)| {
                if index == 0 { part.to_owned() } else { without_password(part) }
            }));

            let original = std::mem::replace(text, masked.join("://"));
            originals.extend((original != *text).then_some(original));
        }
        _ => {}
    }
}

/// `text` begins after the `://` of a URL.
fn without_password(text: &str) -> String {
    let ends_authority = |letter: char| "/?#".contains(letter) || letter.is_whitespace();
    let authority = text.split(ends_authority).next().unwrap_or_default();

    let mask = |(login, _): (&str, &str)| {
        let (user, _) = login.split_once(':')?;
        Some(format!("{user}:xxxxx{}", &text[login.len()..]))
    };
    authority.rsplit_once('@').and_then(mask).unwrap_or_else(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_password_of_each_url_is_masked() {
        for (text, expected) in [
            ("https://ann:p@ss:w@host:8/a", "https://ann:xxxxx@host:8/a"),
            ("a://:1@b and c://d:2@e?f", "a://:xxxxx@b and c://d:xxxxx@e?f"),
            ("https://ann@host:8", "https://ann@host:8"),
            ("https://host:8/ann@example.org", "https://host:8/ann@example.org"),
            ("See http://wiki:80 or ask: ann@wiki", "See http://wiki:80 or ask: ann@wiki"),
            ("mailto:ann@example.org", "mailto:ann@example.org"),
        ] {
            let mut shown = Value::List(vec![text.into()]);
            let mut originals = Vec::new();
            mask(&mut shown, &mut originals);

            assert_eq!(shown, Value::List(vec![expected.into()]));
            assert_eq!(originals.is_empty(), text == expected, "{text}");
        }
    }
}
