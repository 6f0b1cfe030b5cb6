//! The query parameters of the alerts page.
//!
//! Those of upstream: `filter` (repeatable: a list of matchers with or without braces, or plain words), `receiver` (a regular
//! expression), `silenced`, `inhibited`, `muted`, `active`, `group` with `customGrouping`. Tocsin's own: `by` (which the form
//! sends for the last two), `sort`, `page`, `age`, `of`, `owner`, and `taken`, which shows or
//! hides acknowledged alerts.

use tocsin_core::label::Labels;
use tocsin_core::matcher::{Matcher, Matchers, Mode};
use tocsin_core::silence;
use tocsin_go::regex::Regex;

use super::{link, typed, words};
use crate::app::Query;
use crate::engine::AcknowledgedAlert;
use crate::message::cut::short_line;

/// Beyond any list, and small enough to be multiplied by the rows of a page.
const PAGE_MAX: usize = 1_000_000;

/// Each word is searched in every alert, so further words of a pasted text are ignored.
const WORDS_MAX: usize = 32;

/// The order of groups, and of alerts in a group.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Sort {
    /// The most severe first, then the oldest. Within a group, acknowledged alerts follow others.
    #[default]
    Severity,
    /// The newest first.
    Newest,
    /// The oldest first.
    Oldest,
    /// By labels.
    Name,
}

impl Sort {
    pub(crate) const ALL: [Self; 4] = [Self::Severity, Self::Newest, Self::Oldest, Self::Name];

    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Severity => "severity",
            Self::Newest => "newest",
            Self::Oldest => "oldest",
            Self::Name => "name",
        }
    }
}

/// What becomes of alerts that have fired for over a day.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Age {
    /// They are folded into one line for each severity, unless there are no others.
    #[default]
    Recent,
    /// They alone are shown: `age=old`.
    Old,
    /// They are shown among the others: `age=any`.
    Any,
}

/// The mistake of matchers that [`silence::are_affordable`] refuses.
pub(crate) const TOO_COSTLY: &str = "too many or too large regular expressions";

/// The value of the group field for no grouping.
const UNGROUPED: &str = "none";

#[derive(Clone, Default)]
pub(crate) struct AlertsParams {
    pub(crate) matchers: Vec<Matcher>,
    /// Texts that some label or annotation must contain, in any case.
    pub(crate) words: Vec<String>,
    /// Invalid filters, each with the reason.
    pub(crate) mistakes: Vec<(String, String)>,
    /// About valid matchers that are probably not what was meant.
    pub(crate) hints: Vec<String>,
    /// The regular expression as written; empty for all.
    pub(crate) receiver: String,
    pub(crate) receiver_regex: Option<Regex>,
    pub(crate) active: bool,
    pub(crate) acknowledged: bool,
    /// Only alerts that this person has acknowledged; empty for all alerts.
    pub(crate) owner: String,
    pub(crate) silenced: bool,
    pub(crate) inhibited: bool,
    pub(crate) muted: bool,
    /// Labels to group by instead of what the routes say.
    pub(crate) custom: bool,
    pub(crate) group: Vec<String>,
    pub(crate) sort: Sort,
    pub(crate) age: Age,
    /// The id of the only group to show; empty for all. As the page, it is forgotten when anything else changes.
    pub(crate) of: String,
    /// From 0.
    pub(crate) page: usize,
    /// The short list alone, which the script loads while somebody types: `part=list`. No link has it.
    pub(crate) brief: bool,
}

/// Whether a text contains `word` in any case.
pub(crate) fn holds(text: &str, word: &str) -> bool {
    if !text.is_ascii() || !word.is_ascii() {
        return text.to_lowercase().contains(&word.to_lowercase());
    }
    let (text, word) = (text.as_bytes(), word.as_bytes());
    let Some((first, rest)) = word.split_first() else { return true };
    let mut from = 0;
    let both = [first.to_ascii_lowercase(), first.to_ascii_uppercase()];
    while let Some(at) = memchr::memchr2(both[0], both[1], &text[from..]) {
        from += at + 1;
        let Some(found) = text.get(from..from + rest.len()) else { return false };
        if found.eq_ignore_ascii_case(rest) {
            return true;
        }
    }
    false
}

impl AlertsParams {
    pub(crate) fn read(query: &Query<'_>, mode: Mode) -> Self {
        let shown = |name, absent: bool| match query.last(name) {
            "" => absent,
            text => text != "false",
        };
        let (by, group) = match query.last("by").trim() {
            "" => (false, query.last("group")),
            UNGROUPED => (true, ""),
            names => (true, names),
        };
        let mut params = Self {
            receiver: query.last("receiver").to_owned(),
            active: shown("active", true),
            acknowledged: shown("taken", true),
            owner: query.last("owner").to_owned(),
            silenced: shown("silenced", false),
            inhibited: shown("inhibited", false),
            muted: shown("muted", false),
            custom: by || query.all("customGrouping").next().is_some(),
            group: group
                .split(',')
                .map(str::trim)
                .filter(|n| !n.is_empty())
                .map(str::to_owned)
                .collect(),
            sort: Sort::ALL
                .into_iter()
                .find(|sort| sort.word() == query.last("sort"))
                .unwrap_or_default(),
            age: match query.last("age") {
                "old" => Age::Old,
                "any" => Age::Any,
                _ => Age::Recent,
            },
            of: query.last("of").to_owned(),
            page: query.last("page").parse().unwrap_or(0).min(PAGE_MAX),
            brief: query.last("part") == "list",
            ..Self::default()
        };
        if silence::are_affordable(query.all("filter")) {
            query.all("filter").for_each(|text| params.add(text.trim(), mode));
        } else {
            let text = short_line(query.last("filter"), 80);
            params.mistakes.push((text, TOO_COSTLY.to_owned()));
        }
        if !params.receiver.is_empty() {
            match Regex::anchored(&params.receiver) {
                Ok(regex) => params.receiver_regex = Some(regex),
                Err(error) => params.mistakes.push((params.receiver.clone(), error.to_string())),
            }
        }
        params
    }

    fn add(&mut self, text: &str, mode: Mode) {
        let (text, owner) = words::split_owner(text).unwrap_or((text, ""));
        if !owner.is_empty() {
            owner.clone_into(&mut self.owner);
        }

        if let Some(words) = words::read(text) {
            for word in words.take(WORDS_MAX.saturating_sub(self.words.len())) {
                if !self.words.iter().any(|known| known == word) {
                    self.words.push(word.to_owned());
                }
            }
            return;
        }
        if text == "{}" {
            return;
        }

        match typed::read(text, mode) {
            Ok(typed) => {
                self.hints.extend(typed.hint);
                for matcher in typed.matchers.0 {
                    if !self.matchers.contains(&matcher) {
                        self.matchers.push(matcher);
                    }
                }
            }
            Err(why) => self.mistakes.push((text.to_owned(), why)),
        }
    }

    /// For pages that know no owners.
    pub(crate) fn without_owner(mut self) -> Self {
        if !self.owner.is_empty() {
            let why = "only Alerts and Silences can be filtered by a person".to_owned();
            self.mistakes.push((format!("owner: {}", std::mem::take(&mut self.owner)), why));
        }
        self
    }

    /// Whether this person's acknowledgements and silences pass, in any letter case.
    pub(crate) fn wants_owner(&self, name: &str) -> bool {
        self.owner.is_empty() || self.owner.to_lowercase() == name.to_lowercase()
    }

    /// The words as they are typed.
    pub(crate) fn text(&self) -> String {
        Vec::from_iter(self.words.iter().map(|word| words::typed(word))).join(" ")
    }

    /// As [`AlertsParams::text`], with the owner.
    pub(crate) fn text_with_owner(&self) -> String {
        match &*self.owner {
            "" => self.text(),
            owner => format!("{} owner: {owner}", self.text()).trim_start().to_owned(),
        }
    }

    /// Whether no filter is in effect.
    pub(crate) fn is_plain(&self) -> bool {
        self.active
            && self.acknowledged
            && self.of.is_empty()
            && self.matchers.is_empty()
            && self.words.is_empty()
            && self.mistakes.is_empty()
            && self.receiver.is_empty()
            && self.owner.is_empty()
            && self.age != Age::Old
    }

    /// Whether a filter asks for exactly this label.
    pub(crate) fn filters_by(&self, name: &str, value: &str) -> bool {
        self.matchers.contains(&Matcher::equal(name, value))
    }

    /// The first invalid filter with its reason; empty without any.
    pub(crate) fn mistake(&self) -> String {
        self.mistakes.first().map_or_default(|(text, why)| format!("{text}: {why}"))
    }

    /// What a page says about its filter: the first mistake, or else the first hint. May be empty.
    pub(crate) fn problem(&self) -> String {
        if self.mistakes.is_empty() {
            return self.hints.first().cloned().unwrap_or_default();
        }
        format!("Ignored, not a valid filter: {}", self.mistake())
    }

    /// Shows alerts whatever suppresses them.
    pub(crate) fn show_all_states(&mut self) {
        (self.active, self.acknowledged) = (true, true);
        (self.silenced, self.inhibited, self.muted) = (true, true, true);
    }

    /// Whether labels pass the matchers and contain every word.
    pub(crate) fn passes(&self, labels: &Labels) -> bool {
        self.matchers.iter().all(|matcher| matcher.filters(labels)) && self.holds_group(labels)
    }

    /// As [`AlertsParams::passes`], with the owner; words are also found in name and comment.
    pub(crate) fn passes_acknowledged(&self, one: &AcknowledgedAlert) -> bool {
        let owner = &*one.silence.created_by;
        let texts = [("", owner), ("", one.silence.reason())];

        self.wants_owner(owner)
            && self.matchers.iter().all(|matcher| matcher.filters(&one.labels))
            && self.holds_words(one.labels.iter(), texts.into_iter())
    }

    /// Whether labels or annotations of an alert contain every word. The engine checks the matchers.
    pub(crate) fn holds_words<'a>(
        &self,
        labels: impl Iterator<Item = (&'a str, &'a str)> + Clone,
        annotations: impl Iterator<Item = (&'a str, &'a str)> + Clone,
    ) -> bool {
        self.words.iter().all(|word| {
            labels.clone().any(|(_, value)| holds(value, word))
                || annotations.clone().any(|(_, value)| holds(value, word))
        })
    }

    /// Whether the labels of a group contain every word.
    pub(crate) fn holds_group(&self, labels: &Labels) -> bool {
        self.holds_words(labels.iter(), std::iter::empty())
    }

    /// The value of the group field; empty for the grouping of the routes.
    pub(crate) fn grouped_by(&self) -> String {
        match &*self.group {
            _ if !self.custom => String::new(),
            [] => UNGROUPED.to_owned(),
            names => names.join(", "),
        }
    }

    /// The matchers in braces; empty without any.
    pub(crate) fn filter(&self) -> String {
        if self.matchers.is_empty() {
            return String::new();
        }
        Matchers(self.matchers.clone()).to_string()
    }

    /// All parameters but filters.
    pub(crate) fn pairs(&self) -> Vec<(&'static str, String)> {
        let word = |yes: bool| if yes { "true" } else { "false" }.to_owned();
        let mut pairs = vec![
            ("silenced", word(self.silenced)),
            ("inhibited", word(self.inhibited)),
            ("muted", word(self.muted)),
            ("active", word(self.active)),
        ];
        // Links of Alertmanager have no such parameter.
        if !self.acknowledged {
            pairs.push(("taken", word(false)));
        }
        if !self.owner.is_empty() {
            pairs.push(("owner", self.owner.clone()));
        }
        match self.age {
            Age::Recent => {}
            Age::Old => pairs.push(("age", "old".to_owned())),
            Age::Any => pairs.push(("age", "any".to_owned())),
        }
        let filter = self.filter();
        if !filter.is_empty() {
            pairs.push(("filter", filter));
        }
        pairs.extend(self.words.iter().map(|word| ("filter", words::typed(word))));
        pairs
    }

    /// Parameters that differ from their default.
    fn choices(&self) -> Vec<(&'static str, String)> {
        let mut pairs = Vec::new();
        if !self.receiver.is_empty() {
            pairs.push(("receiver", self.receiver.clone()));
        }
        if self.custom {
            pairs.push(("group", self.group.join(",")));
            pairs.push(("customGrouping", "true".to_owned()));
        }
        if self.sort != Sort::default() {
            pairs.push(("sort", self.sort.word().to_owned()));
        }
        if !self.of.is_empty() {
            pairs.push(("of", self.of.clone()));
        }
        if self.page > 0 {
            pairs.push(("page", self.page.to_string()));
        }
        pairs
    }

    /// Link to the page with these parameters, relative to the start page.
    pub(crate) fn link(&self) -> String {
        let (pairs, choices) = (self.pairs(), self.choices());
        let all = pairs.iter().chain(&choices).map(|(name, value)| (*name, value.as_str()));
        format!("alerts{}", link::query(all))
    }

    /// Link to the first page with a change in the parameters.
    pub(crate) fn link_with(&self, change: impl FnOnce(&mut Self)) -> String {
        let mut other = Self { page: 0, of: String::new(), mistakes: Vec::new(), ..self.clone() };
        change(&mut other);
        other.link()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> AlertsParams {
        AlertsParams::read(&Query::parse(text), Mode::Fallback)
    }

    #[test]
    fn links_lead_back_to_the_same_view() {
        for text in [
            "filter=%7Ba%3D%22b%22%2C%20c%3D~%22d%22%7D&silenced=true",
            "receiver=team-x&group=a,b&customGrouping=1&sort=oldest&page=3&age=old",
            "owner=a+b&taken=false&filter=disk&filter=a!%3Db&active=false&inhibited=yes&muted=true",
        ] {
            let link = read(text).link();
            let again = read(link.strip_prefix("alerts?").unwrap()).link();
            assert_eq!(link, again);
        }
    }

    #[test]
    fn upstreams_switches_keep_their_meaning() {
        let plain = read("");
        assert!(plain.active && !plain.silenced && !plain.inhibited && !plain.muted);
        let odd = read("active=false&silenced=1&inhibited=false");
        assert!(!odd.active && odd.silenced && !odd.inhibited);
    }

    #[test]
    fn the_form_groups_by_one_field() {
        for (text, link) in [
            ("by=team, job", "group=team,job&customGrouping=true"),
            ("by=none&group=a", "group=&customGrouping=true"),
            ("by=&group=a", ""),
        ] {
            let params = read(text);
            assert!(params.link().ends_with(link), "{}", params.link());
            assert_eq!(read(&format!("by={}", params.grouped_by())).link(), params.link());
        }
    }

    #[test]
    fn words_are_found_in_any_case() {
        for (text, word, expected) in [
            ("Disk of DB-1 is full", "db-1", true),
            ("DDb-1", "db-1", true),
            ("db-1", "DB-1", true),
            ("ärger", "ÄRGER", true),
            ("db-", "db-1", false),
            ("anything", "", true),
            ("ÄRGER", "ärger", true),
            ("", "a", false),
        ] {
            assert_eq!(holds(text, word), expected, "{text} {word}");
        }
    }

    #[test]
    fn what_is_no_matcher_is_a_word_or_a_mistake() {
        let params = read("filter=Disk+full&filter=a%3D&filter=b%3D~%22(%22");
        assert_eq!(params.words, ["Disk", "full"]);
        assert_eq!(params.mistakes.len(), 1, "an empty value is a matcher, an open bracket is not");
    }
}
