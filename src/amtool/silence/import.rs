//! `amtool silence import`: posts the silences of JSON arrays, a few at a time.

use std::io::{IsTerminal as _, Read as _};
use std::path::Path;

use futures_util::{StreamExt as _, stream};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use tocsin_service::yaml;

use crate::amtool::cli::SilenceImportFlags;
use crate::amtool::client::Client;
use crate::amtool::context::Context;
use crate::amtool::failure::{Failure, reason};
use crate::amtool::json;
use crate::amtool::wire::{PostedSilence, Stored, Terms};

/// A silence of the file; what the server alone decides is passed over.
#[derive(Debug, Deserialize)]
struct Kept {
    #[serde(default)]
    id: String,
    #[serde(flatten)]
    terms: Terms,
}

/// Runs it; a silence that fails does not keep the others.
pub(in crate::amtool) async fn run(
    flags: &SilenceImportFlags,
    context: &Context<'_>,
) -> Result<(), Failure> {
    if flags.file.is_none() && std::io::stdin().is_terminal() {
        context.console.note("reading silences as JSON from the terminal; press Ctrl-D to finish");
    }
    let text = read(flags.file.as_deref())?;
    let client = context.client().await?;
    // Nothing is posted of a file that is no array; of one that ends early, what was read.
    let (silences, broken) = elements(&text);
    let posts = silences.iter().map(|text| post(text, flags.force, &client));
    let mut posts = stream::iter(posts).buffer_unordered(flags.worker);
    let (mut ids, mut failed) = (Vec::new(), 0);
    while let Some(posted) = posts.next().await {
        match posted {
            Ok(id) => ids.push(id),
            Err(failure) => {
                failed += 1;
                if let Failure::Why(why) = failure {
                    context.console.tell(&why);
                }
            }
        }
    }
    context.console.print(&ids.iter().map(|id| format!("{id}\n")).collect::<String>())?;
    match broken {
        Some(why) => {
            Err(Failure::Why(format!("couldn't unmarshal input data, is it JSON?: {why}")))
        }
        None if failed > 0 => Err(Failure::Why(format!(
            "couldn't import {failed} out of {} silences",
            silences.len()
        ))),
        None => Ok(()),
    }
}

fn read(file: Option<&Path>) -> Result<String, Failure> {
    let mut input = Vec::new();
    let bytes = match file {
        Some(file) => std::fs::read(file),
        None => std::io::stdin().read_to_end(&mut input).map(|_| input),
    };

    let name = file.map_or_else(|| "standard input".to_owned(), |file| file.display().to_string());
    bytes.and_then(yaml::decode).map_err(|error| format!("read {name}: {}", reason(&error)).into())
}

/// The elements of one or more exports up to the first syntax error, and that error.
fn elements(text: &str) -> (Vec<&str>, Option<String>) {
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

/// Reads a JSON array or `null`. Leaves `rest` behind it, or at the error.
fn read_export<'a>(rest: &mut &'a str, found: &mut Vec<&'a str>) -> Result<(), String> {
    if skip(rest, "null") {
        return Ok(());
    }
    if !skip(rest, "[") {
        return Err(
            "expected a JSON array of silences, as written by `silence query -o json`".to_owned()
        );
    }

    while !skip(rest, "]") {
        let mut values = serde_json::Deserializer::from_str(rest).into_iter::<&RawValue>();
        let value = values.next().ok_or("the array is not closed")?;
        found
            .push(value.map_err(|error| format!("{error} of the silence that starts here"))?.get());

        *rest = &rest[values.byte_offset()..];
        if !skip(rest, ",") && !rest.starts_with(']') {
            return Err("expected a comma or the end of the array".to_owned());
        }
    }
    Ok(())
}

/// Skips white space, and `token` if it follows.
fn skip(rest: &mut &str, token: &str) -> bool {
    *rest = rest.trim_start();
    rest.strip_prefix(token).map(|after| *rest = after).is_some()
}

/// Posts one and tells its id; with an id that the server does not know it is a new one.
async fn post(text: &str, force: bool, client: &Client) -> Result<String, Failure> {
    let failure =
        |id: &str, why: String| Failure::Why(format!("Error adding silence id='{id}': {why}"));
    let Kept { id, terms } =
        json::read(text.as_bytes()).map_err(|error| failure("", error.to_string()))?;
    let stored = async {
        let is_known = !force && is_uuid(&id) && {
            let path = format!("/silence/{id}");
            client.find::<IgnoredAny>(&path, &[]).await?.is_some()
        };
        let posted = PostedSilence { id: if is_known { &id } else { "" }, terms: &terms };
        client.parse::<Stored>("/silences", &client.post("/silences", &posted).await?)
    };
    match stored.await {
        Ok(stored) => Ok(stored.silence_id),
        Err(Failure::Why(why)) => Err(failure(&id, why)),
        Err(Failure::Told) => Err(Failure::Told),
    }
}

/// Whether a server can know it: it refuses to look for others.
fn is_uuid(id: &str) -> bool {
    id.len() == 36 && id.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    /// Answers each GET with the status, each POST with an id.
    async fn serve(listener: TcpListener, status: &str) {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut asked = String::new();
            while !asked.starts_with("GET") && !asked.ends_with('}') {
                let mut part = [0; 4096];
                let length = stream.read(&mut part).await.unwrap();
                asked.push_str(std::str::from_utf8(&part[..length]).unwrap());
            }
            let status = if asked.starts_with("GET") { status } else { "200 OK" };
            let body = r#"{"silenceID":"new"}"#;
            let head = format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: ");
            let answer = format!("{head}{}\r\n\r\n{body}", body.len());
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    }

    #[tokio::test]
    async fn a_server_that_fails_gets_no_second_silence() {
        let known = "0a1b2c3d-0000-4000-8000-0123456789ab";
        let silence = r#"{"id":"ID","comment":"","createdBy":"","matchers":[],
            "startsAt":"2026-11-22T10:00:00Z","endsAt":"2026-11-22T11:00:00Z"}"#;
        for (id, status, posts) in [
            (known, "404 Not Found", true),
            (known, "503 Service Unavailable", false),
            ("backup-1", "422 Unprocessable Entity", true),
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap().to_string();
            let server = tokio::spawn(serve(listener, status));
            let client = Client::new(&address, None).unwrap();
            let posted = post(&silence.replace("ID", id), false, &client).await;
            assert_eq!(posted.is_ok(), posts, "{status}: {posted:?}");
            server.abort();
        }
    }

    #[test]
    fn silence_may_have_nulls_and_names_in_any_case() {
        let text = r#"{"id":null,"annotations":null,"Comment":"c","CreatedBy":"ann","createdBy":"bob",
            "startsAt":"2026-11-22T10:00:00Z","endsAt":"2026-11-22T11:00:00Z",
            "matchers":[{"Name":"a","value":"x","value":"b","isRegex":false,"isEqual":null}]}"#;
        let Kept { id, terms } = json::read(text.as_bytes()).unwrap();
        assert_eq!((&*id, &*terms.comment, &*terms.created_by), ("", "c", "bob"));
        assert_eq!(terms.matchers[0].to_string(), r#"a="b""#);
    }

    #[track_caller]
    fn check(text: &str, expected: &[&str], good: bool) {
        let (found, broken) = elements(text);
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
        check("{}", &[], false);
        check("", &[], false);
        check("nonsense", &[], false);
    }

    #[test]
    fn exports_may_be_concatenated_and_have_byte_order_marks() {
        check("\u{feff}[1]\r\n\u{feff}[2,3]null\n[][4]\n", &["1", "2", "3", "4"], true);
        check("\u{feff}", &[], false);
        assert!(elements("[1]\n\n,[2]").1.unwrap().starts_with("line 3: expected a JSON array"));
    }
}
