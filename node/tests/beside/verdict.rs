//! Whether two servers told the same, and what is known to differ.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tocsin_core::label;
use tocsin_node::config;
use tocsin_node::options::Features;

use super::script::{self, Script};
use super::sink::Told;

/// How far the times of the same delivery may lie apart, on a machine that lets everybody run when he wants to.
const APART: Duration = Duration::from_millis(300);

/// What differs without a known reason.
pub(crate) struct Differences {
    pub(crate) text: String,
    /// Each is a delivery that came too late.
    pub(crate) are_of_time: bool,
}

/// The first difference between the deliveries of a group.
#[derive(Debug)]
#[expect(dead_code, reason = "the fields are printed")]
enum Difference {
    Text { at: Duration },
    Time { at: Duration, apart: Duration },
    Count { theirs: usize, ours: usize },
}

/// What differs for a reason. One that no longer differs must go from this list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Known {
    /// 0.25 keeps a group without alerts, and its rhythm, until its next sweep, up to 30 s. Since then, and here, it is gone
    /// at once, and an alert that comes later makes a new one, which waits its `group_wait`. What it is told before that
    /// moment is alike.
    EmptyGroup,
    /// In 0.25 a child that groups by nothing, `group_by: []`, groups as its parent does. Since 0.27, and here, it means what
    /// it says.
    EmptyGroupBy,
    /// Alertmanager forgets what ends while it is muted, or if its ends are not sent. Here it does not, see `docs/reference/differences.md`.
    Mutes,
    /// Alertmanager lists an end in each message as long as it is posted, also to those who never heard of the alert. Here it is listed once. A
    /// message for such an end alone moves the time of the next repetition; what is told before is alike.
    Ends,
    /// An alert that joins a backdated group within `group_wait` brings the next flush forward.
    /// The messages before that alert are alike.
    SkippedWait,
}

impl Known {
    const ALL: [Self; 5] =
        [Self::EmptyGroup, Self::EmptyGroupBy, Self::Mutes, Self::Ends, Self::SkippedWait];
}

/// A group of a receiver.
type Key = (String, String);

/// Fails with all differences that are not known.
pub(crate) fn compare(
    scripts: &[Script],
    told: &[Vec<Told>; 2],
    stalled: Duration,
) -> Result<(), Differences> {
    let groups = told.each_ref().map(|told| by_group(told));
    let divergences = divergences(scripts);
    let mut known: BTreeMap<Known, usize> = BTreeMap::new();
    let (mut different, mut are_of_time) = (Vec::new(), true);
    let mut alike = 0;
    let mut apart = Duration::ZERO;
    let keys: BTreeSet<_> = groups.iter().flat_map(BTreeMap::keys).collect();
    for key in keys {
        let receiver = key.0.split('/').next().unwrap_or_default().to_owned();
        let divergence = divergences.get(&(receiver, key.1.clone())).copied();
        let (until, cause) = divergence.unwrap_or((Duration::MAX, Known::EmptyGroup));
        let empty = Vec::new();
        let [theirs, ours] =
            groups.each_ref().map(|groups| groups.get(key).unwrap_or(&empty).as_slice());
        let script = scripts.iter().find(|script| key.0.starts_with(&script.name));
        if script.is_some_and(|script| script.mutes) {
            match difference([theirs, ours], &mut Duration::default(), APART + stalled) {
                Some(_) => *known.entry(Known::Mutes).or_default() += 1,
                None => alike += theirs.len(),
            }
            continue;
        }
        let ends = script.into_iter().flat_map(Script::posts).filter_map(|(_, _, end)| end);
        let first = ends.min().map_or(Duration::MAX, |half| Duration::from_millis(500 * half));
        let (once, end) = ends_once(theirs, first);
        let is_cut = end < until;
        // Both reach `end` in the same tick, whoever is first: so messages are counted, not times compared.
        let parts = if is_cut {
            *known.entry(Known::Ends).or_default() += 1;
            [once.len(), once.len().min(ours.len())]
        } else {
            [once.as_slice(), ours].map(|told| told.partition_point(|told| told.at < until))
        };
        let theirs = once.as_slice();
        let before = [&theirs[..parts[0]], &ours[..parts[1]]];
        if key.1.contains(&format!("\"{}\"", script::EMPTY_GROUP_BY)) {
            if difference([theirs, ours], &mut Duration::default(), APART + stalled).is_some() {
                *known.entry(Known::EmptyGroupBy).or_default() += 1;
            }
            continue;
        }
        match difference(before, &mut apart, APART + stalled) {
            Some(what) => {
                are_of_time &= matches!(what, Difference::Time { .. });
                different.push(format!("{key:?}: {what:?}\n{}", show([theirs, ours])));
            }
            None => alike += parts[0],
        }
        let after = [&theirs[parts[0]..], &ours[parts[1]..]];
        if !is_cut && difference(after, &mut Duration::default(), APART + stalled).is_some() {
            *known.entry(cause).or_default() += 1;
        }
    }
    let all = told[1].len();
    println!(
        "{} groups, {} and {all} deliveries, {alike} of them alike and at most {apart:?} apart; known differences in {known:?} groups; the machine stalled for {stalled:?}",
        groups[1].len(),
        told[0].len(),
    );
    if !different.is_empty() {
        let text = format!("{} differences:\n{}", different.len(), different.join("\n"));
        return Err(Differences { text, are_of_time });
    }
    for one in Known::ALL {
        assert!(known.contains_key(&one), "{one:?} no longer differs: take it off the list");
    }
    let truncated = told[1].iter().filter(|told| told.text.contains(" +")).count();
    let resolved = told[1].iter().filter(|told| told.text.contains('!')).count();
    assert!(
        all / 2 < alike && 600 < all && 20 < truncated && 100 < resolved,
        "the scripts say too little: {alike} of {all}, {truncated} truncated, {resolved} with ends"
    );
    Ok(())
}

/// Alertmanager's messages with each end listed once, and until when that can be told from them. `first` is the first end of the script: alerts that
/// are cut from a message may be over from then on.
fn ends_once(told: &[Told], first: Duration) -> (Vec<Told>, Duration) {
    let (mut once, mut firing) = (Vec::new(), BTreeSet::new());
    for one in told {
        let mut words = one.text.split(' ');
        let status = words.next().unwrap_or_default();
        let words: Vec<&str> = words.collect();
        let is_new = |word: &&&str| word.strip_suffix('!').is_none_or(|end| firing.contains(end));
        let listed: Vec<&str> = words.iter().filter(is_new).copied().collect();
        let is_cut = one.text.contains(" +") && first <= one.at;
        let now: BTreeSet<String> = listed
            .iter()
            .filter(|word| !word.ends_with('!'))
            .map(|word| (*word).to_owned())
            .collect();
        if is_cut || (listed.len() < words.len() && now == firing) {
            return (once, one.at);
        }
        once.push(Told { text: [&[status], &listed[..]].concat().join(" "), ..one.clone() });
        firing = now;
    }
    (once, Duration::MAX)
}

fn by_group(told: &[Told]) -> BTreeMap<Key, Vec<Told>> {
    let mut groups: BTreeMap<Key, Vec<Told>> = BTreeMap::new();
    for one in told {
        groups.entry((one.receiver.clone(), one.group_key.clone())).or_default().push(one.clone());
    }
    groups
}

fn difference([a, b]: [&[Told]; 2], apart: &mut Duration, allowed: Duration) -> Option<Difference> {
    for (a, b) in a.iter().zip(b) {
        if a.text != b.text {
            return Some(Difference::Text { at: a.at });
        }
        let between = a.at.abs_diff(b.at);
        if allowed < between {
            return Some(Difference::Time { at: a.at, apart: between });
        }
        *apart = between.max(*apart);
    }
    (a.len() != b.len()).then_some(Difference::Count { theirs: a.len(), ours: b.len() })
}

fn show([theirs, ours]: [&[Told]; 2]) -> String {
    let lines = |told: &[Told]| -> String {
        told.iter().map(|told| format!("    {:.2?} {}\n", told.at, told.text)).collect()
    };
    format!("  Debian's:\n{}  ours:\n{}", lines(theirs), lines(ours))
}

/// When and why the timers of each group begin to differ, if ever.
fn divergences(scripts: &[Script]) -> BTreeMap<Key, (Duration, Known)> {
    let text = script::config(scripts, "http://a/");
    let config = config::check(&text, "am.yml", Features::default()).unwrap();
    let mut moments = BTreeMap::new();
    for script in scripts {
        let mut members: BTreeMap<Key, BTreeMap<&script::Labels, u64>> = BTreeMap::new();
        let mut backdated = BTreeSet::new();
        for (at, labels, end) in script.posts() {
            let set =
                label::Labels::new(labels.iter().map(|(name, value)| (*name, value.as_str())));
            for index in config.routes.matching(&set) {
                let route = config.routes.get(index).unwrap();
                let key = (route.receiver.to_string(), route.group_key(&route.group_labels(&set)));
                let group = members.entry(key.clone()).or_default();
                let over = group.values().all(|end| *end < at);
                let fires = end.is_none_or(|end| at < end);
                let time = Duration::from_millis(500 * at);
                let joins_wait = fires && !group.contains_key(labels) && time <= route.group_wait;

                if at == 0 && script.is_backdated {
                    backdated.insert(key);
                } else if joins_wait && backdated.contains(&key) {
                    moments.entry(key).or_insert((time, Known::SkippedWait));
                } else if !group.is_empty() && over && fires {
                    moments.entry(key).or_insert((time, Known::EmptyGroup));
                }

                let end = end.unwrap_or(u64::MAX);
                // An end that was posted earlier than one that stands does not shorten it.
                let stands = group.entry(labels).or_default();
                *stands = if end == at { at } else { end };
            }
        }
    }
    moments
}
