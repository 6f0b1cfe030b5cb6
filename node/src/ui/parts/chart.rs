//! A chart drawn on the server as SVG: a lane for each subject, with marks for events and bars for periods. Positions are
//! percentages, so that neither script nor style attributes are needed. A table beside it has the same as text.

use jiff::Timestamp;
use tocsin_core::time;

use super::when::exact;

/// Longest and shortest time that is drawn.
const SPAN_SECONDS: (i64, i64) = (15 * 60, 24 * 3600);
/// From one tick to the next, in seconds.
const STEPS: [i64; 12] =
    [120, 300, 600, 900, 1800, 3600, 7200, 14_400, 21_600, 43_200, DAY, 2 * DAY];
const DAY: i64 = 24 * 3600;
const TICKS_MAX: i64 = 6;
/// In hundredths of a percent: wide enough for a click.
const BAR_WIDTH_MIN: i64 = 80;
/// Largest number of lanes.
pub(crate) const LANES_MAX: usize = 12;
/// The class of a bar for a time of which nothing is known.
pub(crate) const UNKNOWN: &str = "unknown";

/// The drawing.
#[derive(Default)]
pub(crate) struct Chart {
    pub(crate) lanes: Vec<Lane>,
    pub(crate) ticks: Vec<Tick>,
    /// Text for screen readers.
    pub(crate) label: String,
    pub(crate) ends_now: bool,
}

/// One row.
pub(crate) struct Lane {
    pub(crate) name: String,
    pub(crate) spans: Vec<Bar>,
    pub(crate) points: Vec<Mark>,
}

/// A period.
pub(crate) struct Bar {
    pub(crate) class: &'static str,
    pub(crate) x: String,
    pub(crate) width: String,
    pub(crate) title: String,
    /// Empty without a link.
    pub(crate) to: String,
}

/// An event.
pub(crate) struct Mark {
    pub(crate) class: &'static str,
    pub(crate) x: String,
    pub(crate) title: String,
}

/// A time of day.
pub(crate) struct Tick {
    pub(crate) x: String,
    /// Empty for a date.
    pub(crate) at: String,
    pub(crate) text: String,
}

/// A lane with times instead of positions.
pub(crate) struct Draft {
    pub(crate) name: String,
    pub(crate) spans: Vec<DraftBar>,
    /// Class, moment, words.
    pub(crate) points: Vec<(&'static str, Timestamp, String)>,
}

/// A [`Bar`] with times instead of positions.
pub(crate) struct DraftBar {
    pub(crate) class: &'static str,
    pub(crate) begin: Timestamp,
    pub(crate) end: Timestamp,
    pub(crate) title: String,
    pub(crate) to: String,
}

impl Draft {
    pub(crate) fn new(name: String) -> Self {
        Self { name, spans: Vec::new(), points: Vec::new() }
    }
}

impl Chart {
    pub(crate) fn has_unknown(&self) -> bool {
        self.lanes.iter().flat_map(|lane| &lane.spans).any(|bar| bar.class == UNKNOWN)
    }

    /// Draws the first lanes, from the oldest time, but at most a day ago, until now.
    pub(crate) fn draw(what: &str, mut drafts: Vec<Draft>, now: Timestamp) -> Self {
        drafts.truncate(LANES_MAX);
        let moments = drafts.iter().flat_map(|draft| {
            let begins = draft.spans.iter().map(|bar| bar.begin);
            begins.chain(draft.points.iter().map(|(_, at, _)| *at))
        });
        let oldest = moments.min().unwrap_or(now);
        let span = (now.as_second() - oldest.as_second()) * 21 / 20;
        let span = span.clamp(SPAN_SECONDS.0, SPAN_SECONDS.1);
        let scale = Scale { from: now.as_second() - span, span };
        let mut counts = [0; 3];
        for (class, ..) in drafts.iter().flat_map(|draft| &draft.points) {
            counts[["sent", "retried"].iter().position(|one| one == class).unwrap_or(2)] += 1;
        }
        Self {
            ticks: scale.ticks(),
            label: format!(
                "{what}: {} sent, {} retried, {} failed within {}",
                counts[0],
                counts[1],
                counts[2],
                super::when::span(std::time::Duration::from_secs(span.unsigned_abs()))
            ),
            lanes: drafts.into_iter().map(|draft| scale.lane(draft)).collect(),
            ends_now: true,
        }
    }

    /// Draws lanes of periods between two times.
    pub(crate) fn between(
        what: &str,
        drafts: Vec<Draft>,
        (from, to): (Timestamp, Timestamp),
        now: Timestamp,
    ) -> Self {
        let span = ((to.as_second() - from.as_second()) * 21 / 20).max(SPAN_SECONDS.0);
        let scale = Scale { from: to.as_second() - span, span };
        Self {
            ticks: scale.ticks(),
            label: format!("{what} from {} to {}", exact(from), exact(to)),
            lanes: drafts.into_iter().map(|draft| scale.lane(draft)).collect(),
            ends_now: to >= now,
        }
    }
}

/// Seconds to percent.
struct Scale {
    from: i64,
    span: i64,
}

impl Scale {
    /// Position on the line, in hundredths of a percent.
    fn place(&self, second: i64) -> i64 {
        ((second - self.from) * 10_000 / self.span).clamp(0, 10_000)
    }

    fn lane(&self, draft: Draft) -> Lane {
        let spans = draft.spans.into_iter().map(|DraftBar { class, begin, end, title, to }| {
            let x = self.place(begin.as_second());
            let width = (self.place(end.as_second()) - x).max(BAR_WIDTH_MIN);
            Bar { class, x: percent(x.min(10_000 - width)), width: percent(width), title, to }
        });
        let is_seen = |at: &Timestamp| at.as_second() >= self.from;
        let points = draft.points.into_iter().filter(|(_, at, _)| is_seen(at));
        let points = points.map(|(class, at, words)| Mark {
            class,
            x: percent(self.place(at.as_second())),
            title: format!("{} {words}", exact(at)),
        });
        Lane { name: draft.name, spans: spans.collect(), points: points.collect() }
    }

    fn ticks(&self) -> Vec<Tick> {
        let step = STEPS
            .into_iter()
            .find(|step| self.span / step <= TICKS_MAX)
            .unwrap_or(self.span / TICKS_MAX);
        let first = (self.from / step + 1) * step;
        let seconds = (0..=TICKS_MAX).map(|n| first + n * step);
        let inside = seconds.map(|second| (second, self.place(second)));
        let inside = inside.filter(|(_, place)| (300..9_300).contains(place));
        inside
            .filter_map(|(second, place)| {
                let at = time::rfc3339_seconds(Timestamp::from_second(second).ok()?);
                let is_date = step >= DAY;
                let text = at.get(if is_date { 5..10 } else { 11..16 })?.to_owned();
                let at = if is_date { String::new() } else { at };
                Some(Tick { x: percent(place), at, text })
            })
            .collect()
    }
}

fn percent(hundredths: i64) -> String {
    format!("{}.{:02}", hundredths / 100, hundredths % 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_have_their_place_on_the_line() {
        let now: Timestamp = "2026-11-24T14:00:00Z".parse().unwrap();
        let at = |text: &str| text.parse::<Timestamp>().unwrap();
        let draft = Draft {
            name: "pager".to_owned(),
            spans: vec![DraftBar {
                class: "fires",
                begin: at("2026-11-20T00:00:00Z"),
                end: now,
                title: String::new(),
                to: String::new(),
            }],
            points: vec![
                ("sent", at("2026-11-24T02:00:00Z"), "3 firing".to_owned()),
                ("failed", at("2026-11-22T02:00:00Z"), "too old".to_owned()),
            ],
        };
        let line = Chart::draw("Notifications", vec![draft], now);
        assert_eq!(line.label, "Notifications: 1 sent, 0 retried, 1 failed within 1 d");
        let [lane] = &*line.lanes else { panic!("one lane") };
        assert_eq!((lane.spans[0].x.as_str(), lane.spans[0].width.as_str()), ("0.00", "100.00"));
        let marks: Vec<_> = lane.points.iter().map(|one| (one.x.as_str(), &*one.title)).collect();
        assert_eq!(marks, [("50.00", "2026-11-24 02:00:00 UTC 3 firing")]);
        let ticks: Vec<_> = line.ticks.iter().map(|tick| tick.text.as_str()).collect();
        assert_eq!(ticks, ["16:00", "20:00", "00:00", "04:00", "08:00", "12:00"]);
    }

    #[test]
    fn a_line_without_anything_is_short() {
        let line = Chart::draw("x", Vec::new(), Timestamp::UNIX_EPOCH);
        assert!(line.lanes.is_empty());
        assert!(line.ticks.len() <= 7);
    }
}
