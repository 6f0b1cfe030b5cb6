//! Splits exports of silences, for the imports of the web UI and of amtool.

use serde_json::value::RawValue;

/// The elements of one or more exports up to the first syntax error, and that error.
#[must_use]
pub fn exported_silences(text: &str) -> (Vec<&str>, Option<String>) {
    // Each of several concatenated files may have a byte order mark.
    let is_gap = |c: char| c.is_whitespace() || c == '\u{feff}';
    let mut rest = text.trim_start_matches(is_gap);
    let mut found = Vec::new();

    loop {
        if let Err(why) = read_export(&mut rest, &mut found) {
            let line = 1 + text[..text.len() - rest.len()].matches('\n').count();
            return (found, Some(format!("line {line}: {why}")));
        }

        rest = rest.trim_start_matches(is_gap);
        if rest.is_empty() {
            return (found, None);
        }
    }
}

/// Reads a JSON array, one object or `null`. Leaves `rest` behind it, or at the error.
fn read_export<'a>(rest: &mut &'a str, found: &mut Vec<&'a str>) -> Result<(), String> {
    if skip(rest, "null") {
        return Ok(());
    }
    if rest.starts_with('{') {
        return read_silence(rest).map(|silence| found.push(silence));
    }
    if !skip(rest, "[") {
        return Err(
            "expected a JSON array of silences, as written by `silence query -o json`".to_owned()
        );
    }

    while !skip(rest, "]") {
        found.push(read_silence(rest)?);
        if !skip(rest, ",") && !rest.starts_with(']') {
            return Err("expected a comma or the end of the array".to_owned());
        }
    }
    Ok(())
}

fn read_silence<'a>(rest: &mut &'a str) -> Result<&'a str, String> {
    let mut values = serde_json::Deserializer::from_str(rest).into_iter::<&RawValue>();
    let value = values.next().ok_or("the array is not closed")?;
    let value = value.map_err(|error| format!("{error} of the silence that starts here"))?;

    *rest = &rest[values.byte_offset()..];
    Ok(value.get())
}

/// Skips white space, and `token` if it follows.
fn skip(rest: &mut &str, token: &str) -> bool {
    *rest = rest.trim_start();
    rest.strip_prefix(token).map(|after| *rest = after).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &str, expected: &[&str], good: bool) {
        let (found, broken) = exported_silences(text);
        assert_eq!((found.as_slice(), broken.is_none()), (expected, good), "{text}: {broken:?}");
    }

    #[test]
    fn what_stands_before_a_break_is_still_found() {
        check("[]", &[], true);
        check(" null\n", &[], true);
        check("null x", &[], false);
        check(" [ {\"a\": [1]} , {} ] ", &["{\"a\": [1]}", "{}"], true);
        check("[{}, {", &["{}"], false);
        check("[{} {}]", &["{}"], false);
        check("[{},", &["{}"], false);
        check("{}\n{}", &["{}", "{}"], true);
        check("", &[], false);
        check("nonsense", &[], false);
    }

    #[test]
    fn exports_may_be_concatenated_and_have_byte_order_marks() {
        check("\u{feff}[1]\r\n\u{feff}[2,3]null\n[][4]\n", &["1", "2", "3", "4"], true);
        check("\u{feff}", &[], false);
        assert!(
            exported_silences("[1]\n\n,[2]")
                .1
                .unwrap()
                .starts_with("line 3: expected a JSON array")
        );
    }
}
