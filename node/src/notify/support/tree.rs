//! Renders values whose texts are templates: PagerDuty's details, Jira's fields, payloads of webhooks.

use serde_json::{Map, Number, Value};
use tocsin_service::yaml;

use crate::config_reader::tree::Tree;
use crate::notify::SendError;

/// Renders a template.
type Render<'a> = dyn Fn(&str) -> Result<String, SendError> + 'a;

/// Renders all texts of a value. A rendered text that is a number, boolean, null, list or map in YAML becomes that value, whose
/// texts are no templates. Keys that are no texts are dropped.
/// # Errors
/// On a template error, and on numbers that JSON does not have.
pub(crate) fn expand(tree: &Tree, render: &Render<'_>) -> Result<Value, SendError> {
    json(tree, &|text| reread(render(text)?), render)
}

/// As [`expand`], for values that people read: a rendered text is not read as YAML.
/// # Errors
/// On a configured number that JSON does not have.
pub(crate) fn expand_readable(
    tree: &Tree,
    render: &dyn Fn(&str) -> String,
) -> Result<Value, SendError> {
    json(tree, &|text| Ok(json_or_text(render(text))), &|key| Ok(render(key)))
}

/// The JSON value of a text. A number, boolean or null must print back as the same text.
fn json_or_text(text: String) -> Value {
    let prints_back = |value: &Value| {
        super::json::body(value).is_ok_and(|json| json.trim_ascii_end() == text.as_bytes())
    };

    match serde_json::from_str(&text) {
        Ok(value @ (Value::Object(_) | Value::Array(_) | Value::String(_))) => value,
        Ok(value) if prints_back(&value) => value,
        _ => Value::String(text),
    }
}

/// The YAML value of a rendered text; a text that is no YAML stays a text.
fn reread(text: String) -> Result<Value, SendError> {
    let Ok(document) = yaml::parse_untrusted(&text) else {
        // YAML forbids these characters, which `toJson` copies from an alert without an escape.
        let is_forbidden = |letter| matches!(letter, '\x7f'..='\u{9f}' | '\u{fffe}' | '\u{ffff}');

        return Ok(if text.contains(is_forbidden) { json_or_text(text) } else { text.into() });
    };

    let tree = document.root().map_or(Tree::Null, Tree::of);
    if let Tree::Text(_) = tree {
        // Only a JSON string, as `toJson` writes it, is decoded: YAML would drop comments and join lines of other texts.
        return Ok(Value::String(serde_json::from_str(&text).unwrap_or(text)));
    }
    let same = |text: &str| Ok(text.to_owned());
    json(&tree, &|text| Ok(Value::String(text.to_owned())), &same)
}

fn json(
    tree: &Tree,
    text: &dyn Fn(&str) -> Result<Value, SendError>,
    key: &Render<'_>,
) -> Result<Value, SendError> {
    Ok(match tree {
        Tree::Null => Value::Null,
        Tree::Bool(value) => Value::Bool(*value),
        Tree::Int(value) => Value::from(*value),
        Tree::Unsigned(value) => Value::from(*value),
        Tree::Float(value) => number(*value)?,
        Tree::Text(value) => text(value)?,
        Tree::List(items) => {
            Value::Array(items.iter().map(|item| json(item, text, key)).collect::<Result<_, _>>()?)
        }
        Tree::Map(entries) => {
            let mut map = Map::new();
            for (name, value) in entries {
                if let Tree::Text(name) = name {
                    map.insert(key(name)?, json(value, text, key)?);
                }
            }
            Value::Object(map)
        }
    })
}

fn number(value: f64) -> Result<Value, SendError> {
    Number::from_f64(value).map(Value::Number).ok_or_else(|| {
        SendError::invalid(format!("the number {value} cannot be represented in JSON"))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[track_caller]
    fn check(rendered: &str, expected: Value) {
        let render = |_: &str| Ok(rendered.to_owned());
        let found = expand(&Tree::Text("template".to_owned()), &render).unwrap();
        assert_eq!(found, expected, "{rendered:?}");
    }

    #[test]
    fn an_expanded_text_is_what_it_reads_as() {
        check("2", json!(2));
        check("1.5", json!(1.5));
        check("yes", json!(true));
        check("0x10", json!(16));
        check("012", json!(10));
        check("1_000", json!(1000));
        check("18446744073709551615", json!(u64::MAX));
        check("", Value::Null);
        check("# text", Value::Null);
        check("a: b", json!({"a": "b"}));
        check(r#"{"a": ["1", {"b": null}]}"#, json!({"a": ["1", {"b": null}]}));
        check("2024-05-01T10:00:00Z", json!("2024-05-01T10:00:00Z"));
        check("Disk is full", json!("Disk is full"));
        check("{{ not: yaml", json!("{{ not: yaml"));
        check("a\n", json!("a\n"));
        check("\"012\"", json!("012"));
        check("'5'\n", json!("'5'\n"));
        check("\"quoted\"", json!("quoted"));
        check("\"one\" and \"two\"", json!("\"one\" and \"two\""));
        check("\"two\nlines\"", json!("\"two\nlines\""));
        check("'", json!("'"));
    }

    #[test]
    fn json_keeps_its_shape_with_characters_that_yaml_forbids() {
        for text in ["\x7f", "â\u{80}\u{9d}", "\u{ffff}"] {
            let annotations = json!({"summary": text});

            check(&annotations.to_string(), annotations);
            check(text, json!(text));
        }
    }

    #[test]
    fn a_number_without_end_is_an_error() {
        let render = |_: &str| Ok(".inf".to_owned());
        assert!(expand(&Tree::Text(String::new()), &render).is_err());
    }

    #[test]
    fn keys_are_templates_and_only_texts() {
        let render = |text: &str| Ok(text.to_uppercase());
        let tree = Tree::Map(vec![
            (Tree::Text("a".to_owned()), Tree::Text("x".to_owned())),
            (Tree::Int(1), Tree::Text("dropped".to_owned())),
            (Tree::Text("b".to_owned()), Tree::List(vec![Tree::Int(1), Tree::Null])),
        ]);
        assert_eq!(expand(&tree, &render).unwrap(), json!({"A": "X", "B": [1, null]}));
    }
}
