//! The files of `--silences.files`.

use tocsin_core::interval::TimeInterval;
use tocsin_core::silence::file_silences::{EntryId, FileSilence};
use tocsin_core::silence::matches_empty;
use tocsin_core::silence::schedule::Schedule;
use tocsin_service::mistake::{Mistake, Mistakes};
use tocsin_service::yaml::{Field, Section};
use xxhash_rust::xxh3::xxh3_64;

use super::load::mode;
use super::{Config, interval, matchers, own};
use crate::config_reader::{Block, Rules, Warning};
use crate::glob;
use crate::options::Options;

const FLAG: &str = "--silences.files";
/// Each silence is a record, and so is the list of all entries.
const ENTRIES_MAX: usize = 10_000;
const ENTRY_MAX_BYTES: usize = 64 << 10;

/// Adds the entries of all files, and warnings about them.
/// # Errors
/// All mistakes of all files.
pub(crate) fn add_silences(config: &mut Config, options: &Options) -> Result<(), Mistakes> {
    let rules = Rules::new(mode(options.features), "".into(), false);
    let mut mistakes = Vec::new();
    for pattern in &options.silences_files {
        let listing = glob::list(std::slice::from_ref(pattern));
        let listing = listing.map_err(|error| Mistake::of_file(FLAG, error.to_string()))?;
        config.note_unreadable(FLAG, &listing);
        if listing.files.is_empty() && listing.unreadable.is_empty() {
            config
                .warnings
                .push(Mistake::of_file(FLAG, format!("no file matches {pattern}")).into());
        }
        for path in listing.files {
            let file = path.file_name().unwrap_or_default().to_string_lossy();
            match own::document(&path)
                .and_then(|document| document.read(|root| entries(root, &file, &rules)))
            {
                Ok(reading) => {
                    config.silences.extend(reading.value);
                    config.warnings.extend(reading.warnings.into_iter().map(Warning::from));
                }
                Err(found) => mistakes.extend(found),
            }
        }
    }
    config.warnings.extend(rules.warnings.into_inner());
    if ENTRIES_MAX < config.silences.len() {
        mistakes.push(Mistake::of_file(
            FLAG,
            format!("more than {ENTRIES_MAX} silences; remove those that have ended"),
        ));
    }
    if mistakes.is_empty() { Ok(()) } else { Err(Mistakes::new(mistakes)) }
}

fn entries(root: &Section<'_>, file: &str, rules: &Rules) -> Vec<FileSilence> {
    root.list("silences").iter().filter_map(|field| entry(field, file, rules)).collect()
}

/// `None` only after a mistake was reported.
fn entry(field: &Field<'_>, file: &str, rules: &Rules) -> Option<FileSilence> {
    let mut block = Block::new(field.section_or_empty(), rules);
    let matchers = matchers::read_list(&mut block, "matchers");
    if matches_empty(&matchers) {
        block.mistake_at(
            "matchers",
            "at least one matcher is needed that does not match the empty string",
        );
    }
    let comment = block.required("comment").into();
    let author = block.text("created_by", "");
    let created_by = if author.is_empty() { format!("file {file}") } else { author }.into();
    let schedule = schedule(&mut block)?;
    // Layout, the order of keys and matchers, and the file's name are no part of it.
    let said = block.finish().to_string();
    if ENTRY_MAX_BYTES < said.len() {
        field.mistake(format!("the silence has more than {ENTRY_MAX_BYTES} bytes"));
    }
    Some(FileSilence {
        id: EntryId::of_hash(xxh3_64(said.as_bytes())),
        matchers,
        created_by,
        comment,
        schedule,
    })
}

fn schedule(block: &mut Block<'_>) -> Option<Schedule> {
    let intervals = block.items("time_intervals", repetition);
    match (block.given("starts_at"), block.given("ends_at"), intervals.is_empty()) {
        (None, None, false) => Some(Schedule::Repeating(intervals)),
        (Some(start), Some(end), true) => {
            let (starts_at, ends_at) = own::moment(&start).zip(own::moment(&end))?;
            if ends_at <= starts_at {
                end.mistake("the end must be after the start");
            }
            block.show("once", format!("{starts_at} {ends_at}"));
            Some(Schedule::Once(starts_at..ends_at))
        }
        _ => {
            block
                .section()
                .mistake("a silence has either starts_at and ends_at, or time_intervals");
            None
        }
    }
}

fn repetition(block: &mut Block<'_>) -> TimeInterval {
    let interval = interval::interval(block);
    if interval.is_unlimited() {
        block.section().mistake(
            "the interval matches at all times; limit it, for example by times or weekdays",
        );
    }
    for field in interval::PARTS.iter().filter_map(|key| block.field(key)).filter(Field::is_null) {
        field.mistake_with_hint("the value is empty", "give a value, or remove the key");
    }
    interval
}

#[cfg(test)]
mod tests {
    use tocsin_service::yaml;

    use super::*;

    const ONCE: &str = "matchers: [a=b, c=d], comment: x, starts_at: 2030-01-01T10:00:00Z, ends_at: 2030-01-02T10:00:00Z";
    const WEEKLY: &str = "matchers: [a=b], comment: x, time_intervals: [{weekdays: [monday]}]";

    fn read(entry: &str, file: &str) -> Result<u64, String> {
        let document = yaml::parse_ours(&format!("silences: [{{{entry}}}]"), file).unwrap();
        let reading = document.read(|root| entries(root, file, &Rules::default()));
        reading.map(|reading| reading.value[0].id.0).map_err(|mistakes| mistakes.to_string())
    }

    /// With other numbers, an upgrade would bring back silences that were ended by hand.
    #[test]
    fn identities_are_the_same_in_every_release() {
        assert_eq!(
            [read(ONCE, "f"), read(WEEKLY, "f")],
            [Ok(102_024_180_654_656_625), Ok(324_329_480_766_705_126)]
        );
    }

    #[test]
    fn identities_change_with_the_meaning_alone() {
        let same = ONCE.replace("a=b, c=d", "'c = \"d\"', a=b").replace("10:00:00Z", "11:00+01:00");
        assert_eq!(read(&same, "moved"), read(ONCE, "f"));
        for (entry, old, new) in
            [(ONCE, "c=d", "c=e"), (ONCE, "x", "z"), (ONCE, "02T", "03T"), (WEEKLY, "mon", "sun")]
        {
            assert_ne!(read(&entry.replace(old, new), "f").unwrap(), read(entry, "f").unwrap());
        }
    }

    #[test]
    fn what_would_mute_too_much_or_nothing_is_refused() {
        for (entry, old, new, expected) in [
            (WEEKLY, "a=b", "", "at least one matcher"),
            (WEEKLY, "a=b", "a=~.*", "at least one matcher"),
            (WEEKLY, "weekdays: [monday]", "", "at all times"),
            (WEEKLY, "weekdays", "times: ~, weekdays", "the value is empty"),
            (WEEKLY, "comment: x", "ends_at: 2030-01-01T10:00:00Z", "either starts_at"),
            (ONCE, "comment: x,", "", "\"comment\" is missing"),
            (ONCE, "02T", "01T", "after the start"),
            (ONCE, "Z", "", "with a UTC offset"),
            (ONCE, "ends_at", "endsAt", "did you mean \"ends_at\""),
            (ONCE, "x", &"x".repeat(ENTRY_MAX_BYTES), "more than"),
        ] {
            let said = read(&entry.replace(old, new), "f").unwrap_err();
            assert!(said.starts_with("f:1:") && said.contains(expected), "{said}");
        }
    }
}
