//! What the page's address asks for. Links, forms and redirects keep it.

use super::chart::RANGES;
use super::request::StatsRequest;
use crate::config::StatsOptions;
use crate::operate::query::{encode, query_value, query_values};

/// The sections that are folded by default.
const FOLDS: [&str; 2] = ["counters", "events"];

#[derive(Clone, Debug)]
pub(super) struct View<'a> {
    pub options: &'a StatsOptions,
    /// How many directories the request is below the root.
    depth: usize,
    /// Proxies are shown whose names contain it.
    pub scope: String,
    /// Minutes that the charts show, if chosen.
    pub minutes: Option<usize>,
    /// `;up`
    pub hides_down: bool,
    /// `;no-maint`
    pub hides_maintenance: bool,
    /// `;norefresh`
    pub is_paused: bool,
    /// `;change`: with the form to sign in, or the one with all actions.
    pub has_form: bool,
    /// The open folds. They are part of the address, so that they survive a refresh.
    pub open: Vec<&'static str>,
}

impl<'a> View<'a> {
    pub(super) fn of(options: &'a StatsOptions, request: &StatsRequest<'_>) -> Self {
        let has = |name: &str| request.modifiers.contains(&name);
        let minutes = query_value(request.query, "minutes").parse().ok();
        let open = query_values(request.query, "open");

        View {
            options,
            depth: request.depth,
            scope: query_value(request.query, "scope"),
            minutes: minutes.filter(|minutes| RANGES.contains(minutes)),
            hides_down: has("up"),
            hides_maintenance: has("no-maint"),
            is_paused: has("norefresh"),
            has_form: has("change"),
            open: FOLDS.into_iter().filter(|fold| open.iter().any(|one| one == fold)).collect(),
        }
    }

    /// Whether the browser loads the page again by itself. That would empty its fields, so such a page has none.
    pub(super) fn refreshes(&self) -> bool {
        !self.is_paused && !self.has_form && !self.options.refresh.is_zero()
    }

    /// A copy, changed by `change`.
    pub(super) fn with(&self, change: impl FnOnce(&mut Self)) -> Self {
        let mut view = self.clone();
        change(&mut view);
        view
    }

    pub(super) fn with_form(&self, has_form: bool) -> String {
        self.with(|view| view.has_form = has_form).address()
    }

    pub(super) fn with_minutes(&self, minutes: usize) -> String {
        self.with(|view| view.minutes = Some(minutes)).address()
    }

    pub(super) fn is_open(&self, fold: &str) -> bool {
        self.open.contains(&fold)
    }

    /// The address that opens a closed fold and scrolls to it, or closes an open fold.
    pub(super) fn toggling(&self, fold: &'static str) -> String {
        if self.is_open(fold) {
            return self.with(|view| view.open.retain(|open| *open != fold)).address();
        }
        format!("{}#{fold}", self.with(|view| view.open.push(fold)).address())
    }

    /// The text and address of each link to another view.
    pub(super) fn alternatives(&self) -> Vec<(&'static str, String)> {
        let mut links = vec![("Refresh now", self.address())];
        let mut add = |text, change: fn(&mut Self)| links.push((text, self.with(change).address()));

        if self.refreshes() {
            add("Do not refresh", |view| view.is_paused = true);
        } else if !self.options.refresh.is_zero() {
            add("Refresh automatically", |view| (view.is_paused, view.has_form) = (false, false));
        }
        if self.hides_down {
            add("Show nodes that are down", |view| view.hides_down = false);
        }
        if !self.scope.is_empty() {
            add("Show all names", |view| view.scope.clear());
        }
        links
    }

    /// A relative link to a path of this listener, so that a proxy may serve it under a prefix.
    pub(super) fn link(&self, path: &str) -> String {
        let root = if self.depth == 0 { "./".to_owned() } else { "../".repeat(self.depth) };
        root + path.strip_prefix('/').unwrap_or(path)
    }

    /// A link to the page without modifiers.
    pub(super) fn page(&self) -> String {
        self.link(&self.options.uri)
    }

    pub(super) fn address(&self) -> String {
        self.address_with("", Vec::new())
    }

    /// Its address with further modifiers, each after a `;`, and further fields of the query.
    pub(super) fn address_with(&self, modifiers: &str, mut fields: Vec<(&str, String)>) -> String {
        let own = [
            (self.hides_down, ";up"),
            (self.hides_maintenance, ";no-maint"),
            (self.is_paused, ";norefresh"),
            (self.has_form, ";change"),
        ];
        let mut address = self.page();
        address.extend(own.iter().filter(|(is_on, _)| *is_on).map(|(_, word)| *word));
        address.push_str(modifiers);
        fields.push(("scope", self.scope.clone()));
        fields.extend(self.minutes.map(|minutes| ("minutes", minutes.to_string())));
        fields.extend(self.open.iter().map(|fold| ("open", (*fold).to_owned())));
        fields.retain(|(_, value)| !value.is_empty());
        for (at, (name, value)) in fields.iter().enumerate() {
            address.extend([if at == 0 { "?" } else { "&" }, name, "=", &encode(value)]);
        }
        address
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_keeps_what_is_known_and_nothing_else() {
        let options = StatsOptions::default();
        let again =
            |target| View::of(&options, &StatsRequest::parse(&options, "GET", target)).address();
        let all = "/stats;up;no-maint;norefresh;change?scope=a%3Bb%0D%0A%22&minutes=5&open=events";
        assert_eq!(again(all), format!(".{all}"));
        assert_eq!(again("/stats;st=DONE;x?minutes=7&s=n1&open=x"), "./stats");
    }
}
