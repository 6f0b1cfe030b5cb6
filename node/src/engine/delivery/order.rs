//! The one order in which the deliveries of an integration get request slots, probes, and the
//! messages that a rate limit allows.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use tocsin_core::notification::Urgency;
use tocsin_core::route::RouteIndex;

/// After this many messages of one class, a lower class gets one.
const IN_A_ROW_MAX: u8 = 4;

/// The earlier variants go first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    Due(Urgency),
    /// The same message has failed, perhaps because of its content, or a peer is sending it.
    Failed(Urgency),
}

/// The position of a delivery in an [`Order`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) class: Class,
    pub(super) route: RouteIndex,
    /// Unique. Within a route, the lowest number goes first.
    pub(super) number: u64,
}

pub(super) struct Order<T> {
    /// A class stays when it runs empty, so that it remembers whose turn it is.
    classes: BTreeMap<Class, ClassQueue<T>>,
}

struct ClassQueue<T> {
    waiting: BTreeMap<(RouteIndex, u64), T>,
    last_route: Option<RouteIndex>,
    /// Turns that the class has had in a row while a lower class was waiting.
    in_a_row: u8,
}

impl<T> Default for Order<T> {
    fn default() -> Self {
        Self { classes: BTreeMap::new() }
    }
}

impl<T: Copy> Order<T> {
    pub(super) fn is_empty(&self) -> bool {
        self.classes.values().all(|queue| queue.waiting.is_empty())
    }

    pub(super) fn insert(&mut self, place: Place, item: T) {
        let empty = || ClassQueue { waiting: BTreeMap::new(), last_route: None, in_a_row: 0 };
        let queue = self.classes.entry(place.class).or_insert_with(empty);
        queue.waiting.insert((place.route, place.number), item);
    }

    pub(super) fn remove(&mut self, place: Place) {
        if let Some(queue) = self.classes.get_mut(&place.class) {
            queue.waiting.remove(&(place.route, place.number));
        }
    }

    /// Removes the next item of the routes that are admitted. Its turn counts only with
    /// [`Order::count_turn`].
    pub(super) fn take(&mut self, admits: impl Fn(RouteIndex) -> bool) -> Option<(Place, T)> {
        let mut next = None;
        for (&class, queue) in &self.classes {
            let Some((route, number, item)) = queue.next(&admits) else { continue };
            next = Some((Place { class, route, number }, item));
            if queue.in_a_row < IN_A_ROW_MAX {
                break;
            }
        }
        next.inspect(|(place, _)| self.remove(*place))
    }

    /// The item that was at this place has had its turn.
    pub(super) fn count_turn(&mut self, place: Place) {
        let mut lower = self.classes.range((Excluded(place.class), Unbounded));
        let is_lower_waiting = lower.any(|(_, queue)| !queue.waiting.is_empty());

        for (class, queue) in self.classes.range_mut(..=place.class) {
            if *class == place.class {
                queue.last_route = Some(place.route);
            }
            let goes_on = *class == place.class && is_lower_waiting;
            queue.in_a_row = if goes_on { queue.in_a_row.saturating_add(1) } else { 0 };
        }
    }

    /// Removes the next item, and counts its turn.
    pub(super) fn pop(&mut self, admits: impl Fn(RouteIndex) -> bool) -> Option<(Place, T)> {
        self.take(admits).inspect(|(place, _)| self.count_turn(*place))
    }
}

impl<T: Copy> ClassQueue<T> {
    /// The first item of the next admitted route.
    fn next(&self, admits: impl Fn(RouteIndex) -> bool) -> Option<(RouteIndex, u64, T)> {
        let first_after = |route: Option<RouteIndex>| {
            let from = route.map_or(Unbounded, |route| Excluded((route, u64::MAX)));
            let (&(route, number), &item) = self.waiting.range((from, Unbounded)).next()?;
            Some((route, number, item))
        };
        let routes_after = |route| {
            std::iter::successors(first_after(route), |(route, ..)| first_after(Some(*route)))
        };

        routes_after(self.last_route).chain(routes_after(None)).find(|(route, ..)| admits(*route))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a class (`n`ews, `u`pdate, `c`atch-up or `f`ailed) and a route.
    fn order(words: &'static str) -> Order<&'static str> {
        let mut order = Order::default();
        for (number, word) in (0..).zip(words.split(' ')) {
            let class = match &word[..1] {
                "n" => Class::Due(Urgency::News),
                "u" => Class::Due(Urgency::Update),
                "c" => Class::Due(Urgency::CatchUp),
                _ => Class::Failed(Urgency::News),
            };
            let route = RouteIndex(word[1..].parse().unwrap_or_default());
            order.insert(Place { class, route, number }, word);
        }
        order
    }

    #[track_caller]
    fn check(words: &'static str, expected: &str) {
        let mut order = order(words);
        let popped = std::iter::from_fn(|| order.pop(|_| true)).map(|(_, word)| word);
        assert_eq!(Vec::from_iter(popped).join(" "), expected);
    }

    #[test]
    fn news_goes_first_and_failed_messages_go_last() {
        check("f c u n", "n u c f");
    }

    #[test]
    fn routes_take_turns_within_a_class() {
        check("c2 n0 n0 n0 n1 n1", "n0 n1 n0 n1 c2 n0");
    }

    #[test]
    fn every_fifth_message_goes_to_the_lower_classes() {
        check("c u u n n n n n n n n n", "n n n n u n n n n u n c");
        check("c u u u u u", "u u u u c u");
    }

    #[test]
    fn a_turn_that_does_not_count_goes_to_the_same_item_again() {
        let mut order = order("n0 n1");
        let (place, word) = order.take(|_| true).unwrap();
        order.insert(place, word);

        assert_eq!(order.take(|_| true), Some((place, "n0")));
    }

    #[test]
    fn only_admitted_routes_get_a_turn() {
        let mut order = order("n0 c1");
        let mut pop = || order.pop(|route| route == RouteIndex(1)).map(|(_, word)| word);

        assert_eq!([pop(), pop()], [Some("c1"), None]);
    }
}
