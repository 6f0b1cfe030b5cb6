//! `/silences/import`: copies silences from JSON, as the API and amtool write them, with a preview.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use askama::Template;
use futures_util::StreamExt as _;
use http::{Response, StatusCode};
use hyper::body::Incoming;
use jiff::Timestamp;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::Matchers;
use tocsin_core::silence::{self, Silence, SilenceInput, State};
use tocsin_core::time;
use tocsin_service::web::Body;
use tocsin_service::wire;
use xxhash_rust::xxh3::xxh3_128;

use super::silences::large_form;
use crate::api::{exported_silences, silence_input};
use crate::app::{App, HttpRequest, Query};
use crate::engine::{SilenceWritten, derived_id};
use crate::ui::parts::frame::{Frame, after_write, page_with};
use crate::ui::parts::when::When;

/// Largest form, in bytes: encoding makes a text larger by half.
const BODY_MAX_BYTES: usize = 8 << 20;
/// Silences that the preview lists.
const ROWS_MAX: usize = 200;
/// Silences that wait for the disk together.
const STORED_TOGETHER: usize = 64;
/// Another import may have just started a silence, by the clock of another node.
const START_TOLERANCE: Duration = Duration::from_secs(2);

#[derive(Template)]
#[template(path = "silence_import.html", whitespace = "minimize")]
struct ImportPage {
    f: Frame,
    text: String,
    looked: bool,
    found: ImportedText,
}

/// The silences of a text.
#[derive(Default)]
struct ImportedText {
    mistake: String,
    /// The first of `edits`, for the preview.
    rows: Vec<Row>,
    /// What stores the silences, each with the number of its entry.
    edits: Vec<(usize, SilenceInput)>,
    ended: usize,
    known: usize,
    wrong: Vec<(usize, String)>,
    /// Whether any silence is wrong because it is outside the visitor's scope.
    has_forbidden: bool,
}

struct Row {
    comment: String,
    creator: String,
    ends: When,
    matchers: Vec<String>,
}

/// A valid entry of the text.
struct Entry {
    input: SilenceInput,
    sets: Vec<Matchers>,
    ends_at: Timestamp,
}

pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    if let Some(answer) = super::form::refuse_viewer(app, request) {
        return answer;
    }
    show(app, request, String::new(), None, StatusCode::OK)
}

/// Shows the silences of the text, and stores them if the button says so.
pub(crate) async fn post(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Response<Body> {
    let (text, saves) = match large_form(app, request, body, BODY_MAX_BYTES).await {
        Ok(body) => {
            let sent = Query::parse(&body);
            (sent.last("json").trim().to_owned(), sent.last("do") == "save")
        }
        Err(answer) => return answer,
    };

    let mut found = look(app, request, &text);
    if !saves || (found.edits.is_empty() && !found.has_forbidden) {
        let status =
            if found.mistake.is_empty() { StatusCode::OK } else { StatusCode::BAD_REQUEST };
        return show(app, request, text, Some(found), status);
    }

    let (count, written) = store(app, request, &mut found).await;
    if found.wrong.is_empty() {
        let known = found.known;
        let to = format!("../silences?done=imported&count={count}&known={known}");
        return after_write(app, request, &to, written);
    }

    let verb = if count == 1 { "was" } else { "were" };
    found.wrong.sort_unstable();
    found.mistake = format!("{count} {verb} imported, the ones below were refused.");
    if written.degraded {
        found.mistake = format!("{} {}", found.mistake, wire::DEGRADED_WARNING);
    }
    let status = if found.has_forbidden { StatusCode::FORBIDDEN } else { StatusCode::BAD_REQUEST };
    show(app, request, text, Some(found), status)
}

/// Returns the number of silences that were stored.
async fn store(
    app: &App,
    request: &HttpRequest<'_>,
    found: &mut ImportedText,
) -> (usize, SilenceWritten) {
    let edits = futures_util::stream::iter(std::mem::take(&mut found.edits));
    let store = |(number, input)| async move {
        (number, app.engine.set_silence_as(request.actor, input).await)
    };
    let mut results = edits.map(store).buffered(STORED_TOGETHER);

    let mut count = 0;
    let mut written = SilenceWritten::default();
    found.rows.clear();
    while let Some((number, result)) = results.next().await {
        match result {
            Ok(set) => {
                count += 1;
                written.degraded |= set.degraded;
            }
            Err(mistake) => found.wrong.push((number, mistake.to_string())),
        }
    }
    (count, written)
}

fn look(app: &App, request: &HttpRequest<'_>, text: &str) -> ImportedText {
    let list = match exported_silences(text) {
        (list, None) => list,
        (_, Some(mistake)) => return ImportedText { mistake, ..ImportedText::default() },
    };

    let mut stored = HashMap::<_, Vec<_>>::new();
    for one in app.engine.find_silences(|one| one.state(request.now) != State::Expired) {
        let subject = subject(&one.matcher_sets, &one.created_by, &one.comment);
        stored.entry(subject).or_default().push(one);
    }

    let mut owned = HashSet::<_>::from_iter(app.engine.acknowledged().iter().map(|one| one.alert));
    let mut planned = HashSet::new();
    let mut found = ImportedText::default();
    for (number, json) in (1..).zip(&list) {
        let entry = match Entry::read(app, request, json) {
            Ok(Some(entry)) => entry,
            Ok(None) => {
                found.ended += 1;
                continue;
            }
            Err(why) => {
                found.wrong.push((number, why));
                continue;
            }
        };

        let mut equal = stored.get(&entry.subject()).into_iter().flatten();
        let is_covered = equal.any(|silence| entry.is_covered_by(silence, app.engine.now()));
        let has_owner = entry.acknowledged_alert().is_some_and(|alert| !owned.insert(alert));
        let new_id = if is_covered || has_owner { None } else { entry.new_id(app) };

        let Some(new_id) = new_id.filter(|id| planned.insert(id.clone())) else {
            found.known += 1;
            continue;
        };
        if !entry.sets.iter().all(|set| request.actor.rights.covers_matchers(set)) {
            found.has_forbidden = true;
            found.wrong.push((number, request.actor.out_of_scope().to_string()));
            continue;
        }

        let row = (found.rows.len() < ROWS_MAX).then(|| entry.row(request.now));
        let input = SilenceInput { id: "".into(), new_id, ..entry.input };
        if let Some(mistake) = app.engine.broken_silence_rule(input.clone()) {
            found.wrong.push((number, mistake.to_string()));
            continue;
        }

        found.rows.extend(row);
        found.edits.push((number, input));
    }
    found
}

impl Entry {
    /// `None` if the silence has ended.
    fn read(app: &App, request: &HttpRequest<'_>, json: &str) -> Result<Option<Self>, String> {
        let mut input = silence_input(json)?;
        if let Some(name) = request.vouched_creator() {
            input.created_by = name.into();
        }

        let sets = silence::check_sets(&input.matcher_sets, app.engine.matcher_mode().names());
        let sets = sets.map_err(|error| error.to_string())?;

        let Some(ends_at) = input.ends_at.filter(|end| *end > request.now) else { return Ok(None) };
        if input.starts_at >= Some(ends_at) {
            return Err("start time must be before end time".to_owned());
        }
        Ok(Some(Self { input, sets, ends_at }))
    }

    fn subject(&self) -> u128 {
        subject(&self.sets, &self.input.created_by, &self.input.comment)
    }

    /// The alert, if the entry is an acknowledgement.
    fn acknowledged_alert(&self) -> Option<Fingerprint> {
        let [matchers] = &self.sets[..] else { return None };
        let labels = Labels::new(matchers.iter().map(|one| (one.name(), one.value())));

        let is_acknowledgement = self.input.annotations.get(silence::ACKNOWLEDGEMENT) == "true";
        is_acknowledgement.then(|| labels.without_empty().fingerprint())
    }

    /// Whether a silence with the same subject mutes for the entry's whole remaining time.
    fn is_covered_by(&self, silence: &Silence, now: Timestamp) -> bool {
        let from = self.input.starts_at.unwrap_or(now).max(time::add(now, START_TOLERANCE));

        silence.state(now) != State::Expired
            && silence.starts_at <= from
            && silence.ends_at >= self.ends_at
    }

    /// Follows from the entry alone, so that imports through two nodes write the same records. An
    /// earlier copy that was expired or edited leaves the next ID. `None` if a copy has just arrived.
    fn new_id(&self, app: &App) -> Option<Box<str>> {
        let SilenceInput { id, starts_at, annotations, .. } = &self.input;
        let content =
            format!("{} {id} {starts_at:?} {} {annotations}", self.subject(), self.ends_at);

        for copy in 0_u32.. {
            let id = derived_id(&format!("import {copy}"), &content);
            let Some(earlier) = app.engine.any_silence(&id) else { return Some(id) };

            let earlier_subject =
                subject(&earlier.matcher_sets, &earlier.created_by, &earlier.comment);

            // A node whose clock is ahead has started its copy in this node's future.
            let starts_in_time =
                Some(earlier.starts_at) <= Some(earlier.updated_at).max(*starts_at);
            if earlier_subject == self.subject()
                && starts_in_time
                && earlier.ends_at >= self.ends_at
            {
                break;
            }
        }
        None
    }

    fn row(&self, now: Timestamp) -> Row {
        Row {
            comment: self.input.comment.to_string(),
            creator: self.input.created_by.to_string(),
            ends: When::distance(self.ends_at, now),
            matchers: self.sets.iter().flatten().map(ToString::to_string).collect(),
        }
    }
}

/// A hash of what equal silences share whatever their times. The order of matchers does not count.
fn subject(sets: &[Matchers], author: &str, comment: &str) -> u128 {
    let texts = |set: &Matchers| BTreeSet::from_iter(set.iter().map(ToString::to_string));
    let sets = BTreeSet::from_iter(sets.iter().map(texts));

    xxh3_128(serde_json::json!([sets, author, comment]).to_string().as_bytes())
}

fn show(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    text: String,
    found: Option<ImportedText>,
    status: StatusCode,
) -> Response<Body> {
    let looked = found.as_ref().is_some_and(|one| one.mistake.is_empty() || !one.wrong.is_empty());
    let f = Frame::new(app, request, "form", "cluster");

    page_with(request, status, &ImportPage { f, text, looked, found: found.unwrap_or_default() })
}
