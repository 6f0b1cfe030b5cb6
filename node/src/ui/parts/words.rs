//! Splits what people type into a field. Blanks separate words, and quotes make a phrase.

/// Phones replace the straight quote by one of the others.
const QUOTES: [char; 4] = ['"', '“', '”', '„'];
/// These make no phrase, because they are also apostrophes. Around a word they are ignored.
const SINGLE_QUOTES: [char; 3] = ['\'', '‘', '’'];
const OPERATORS: [char; 5] = ['=', '~', '!', '{', '}'];
const OWNER: &str = "owner:";

/// Each character outside quotes, with its position. An open quote lasts to the end.
fn unquoted(text: &str) -> impl Iterator<Item = (usize, char)> {
    let (mut is_quoted, mut is_escaped) = (false, false);

    text.char_indices().filter(move |(_, one)| {
        is_quoted ^= QUOTES.contains(one) && !is_escaped;
        is_escaped = is_quoted && *one == '\\' && !is_escaped;
        !is_quoted
    })
}

/// The parts between blanks, with their quotes.
pub(crate) fn split(text: &str) -> impl Iterator<Item = &str> {
    split_at(text, char::is_whitespace).map(str::trim).filter(|part| !part.is_empty())
}

/// The parts between the commas that are outside quotes.
pub(crate) fn between_commas(text: &str) -> impl Iterator<Item = &str> {
    split_at(text, |one| one == ',')
}

/// Each part but the first begins with its separator.
fn split_at(text: &str, is_separator: fn(char) -> bool) -> impl Iterator<Item = &str> {
    let separators = unquoted(text).filter(move |(_, one)| is_separator(*one)).map(|(at, _)| at);
    let mut start = 0;

    separators.chain([text.len()]).map(move |end| &text[std::mem::replace(&mut start, end)..end])
}

/// What follows the operator of a typed matcher.
pub(crate) fn after_operator(matcher: &str) -> Option<&str> {
    let (at, _) = unquoted(matcher).find(|(_, one)| ['=', '!'].contains(one))?;

    ["=~", "!~", "!=", "="].into_iter().find_map(|operator| matcher[at..].strip_prefix(operator))
}

/// The words and phrases of a text; `None` if the text is meant as matchers.
pub(crate) fn read(text: &str) -> Option<impl Iterator<Item = &str>> {
    let has_operator = unquoted(text).any(|(_, one)| OPERATORS.contains(&one));
    let words = split(text).map(|word| word.trim_matches(SINGLE_QUOTES).trim_matches(QUOTES));

    (!has_operator).then(|| words.filter(|word| !word.is_empty()))
}

/// A word or a phrase as it is typed.
pub(crate) fn typed(word: &str) -> String {
    let is_plain = !word.contains(char::is_whitespace)
        && !word.contains(OPERATORS)
        && word.trim_matches(SINGLE_QUOTES) == word
        && split_owner(word).is_none();

    if is_plain { word.to_owned() } else { format!("\"{word}\"") }
}

/// The text before `owner:`, and the name that takes the rest of the field.
pub(crate) fn split_owner(text: &str) -> Option<(&str, &str)> {
    unquoted(text).find_map(|(at, _)| {
        let (before, rest) = text.split_at(at);
        let (keyword, name) = rest.split_at_checked(OWNER.len())?;
        let begins_word = before.chars().next_back().is_none_or(char::is_whitespace);

        // A label's name may have a colon.
        (begins_word && keyword.eq_ignore_ascii_case(OWNER) && !name.contains(['=', '~'])).then(
            || (before.trim_end(), name.trim().trim_matches(SINGLE_QUOTES).trim_matches(QUOTES)),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blanks_separate_words_and_quotes_make_a_phrase() {
        let words = |text| read(text).map(Vec::from_iter);

        assert_eq!(words(" prod\u{a0}critical "), Some(vec!["prod", "critical"]));
        assert_eq!(words(r#"db "disk full" "a=b""#), Some(vec!["db", "disk full", "a=b"]));
        assert_eq!(words("“disk full” \"still typ"), Some(vec!["disk full", "still typ"]));
        assert_eq!(words("'db' ‘prod’ can't"), Some(vec!["db", "prod", "can't"]));
        assert_eq!(words(r#""disk full"="yes""#), None);

        for word in ["db", "disk full", "a=b", "owner:ann", "'db'"] {
            assert_eq!(Vec::from_iter(read(&typed(word)).unwrap()), [word]);
            assert_eq!(split_owner(&typed(word)), None);
        }
    }

    #[test]
    fn an_owner_takes_the_rest_of_the_field() {
        assert_eq!(split_owner("owner:ann"), Some(("", "ann")));
        assert_eq!(split_owner("prod Owner: Ann Lee"), Some(("prod", "Ann Lee")));

        for text in [r#"owner:team="db""#, r#"summary="the owner: ann""#, "coowner:ann", "ownér:"]
        {
            assert_eq!(split_owner(text), None, "{text}");
        }
    }
}
