//! `amtool silence import`: posts the silences of JSON arrays, a few at a time.

use std::io::{IsTerminal as _, Read as _};
use std::path::Path;

use futures_util::{StreamExt as _, stream};
use serde::de::IgnoredAny;
use tocsin_core::label::Labels;
use tocsin_core::silence::RawMatcher;
use tocsin_node::shapes::{Moment, SilencePost, Stored, Terms, pairs};
use tocsin_node::{exported_silences, posted};
use tocsin_service::yaml;

use crate::amtool::cli::SilenceImportFlags;
use crate::amtool::client::Client;
use crate::amtool::context::Context;
use crate::amtool::failure::{Failure, reason};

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
    // As with Alertmanager's amtool, the silences before a syntax error are posted.
    let (silences, broken) = exported_silences(&text);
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
    bytes
        .and_then(|bytes| yaml::decode(&bytes))
        .map_err(|error| format!("read {name}: {}", reason(&error)).into())
}

/// The ID and the terms of one silence of the file.
fn read_silence(text: &str) -> Result<(String, Terms), String> {
    let silence: posted::PostedSilence<Moment, Labels> =
        serde_json::from_str(text).map_err(|error| error.to_string())?;
    let missing = |name| format!("missing field `{name}`");

    let matchers = silence.matchers.ok_or_else(|| missing("matchers"))?.0;
    if let Some(name) = matchers.iter().find_map(posted::PostedMatcher::missing) {
        return Err(missing(name));
    }

    let terms = Terms {
        annotations: pairs(&silence.annotations.unwrap_or_default()),
        comment: silence.comment.ok_or_else(|| missing("comment"))?,
        created_by: silence.created_by.ok_or_else(|| missing("createdBy"))?,
        ends_at: silence.ends_at.ok_or_else(|| missing("endsAt"))?,
        matchers: matchers.into_iter().map(|one| RawMatcher::from(one).into()).collect(),
        starts_at: silence.starts_at.ok_or_else(|| missing("startsAt"))?,
    };
    Ok((silence.id, terms))
}

/// Posts one and tells its id; with an id that the server does not know it is a new one.
async fn post(text: &str, force: bool, client: &Client) -> Result<String, Failure> {
    let failure =
        |id: &str, why: String| Failure::Why(format!("Error adding silence id='{id}': {why}"));
    let (id, terms) = read_silence(text).map_err(|why| failure("", why))?;
    let stored = async {
        let is_known = !force && is_uuid(&id) && {
            let path = format!("/silence/{id}");
            client.find::<IgnoredAny>(&path, &[]).await?.is_some()
        };
        let posted = SilencePost { id: if is_known { &id } else { "" }, terms: &terms };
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
            let listener = tocsin_testkit::async_listener().await;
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
        let (id, terms) = read_silence(text).unwrap();
        assert_eq!((&*id, &*terms.comment, &*terms.created_by), ("", "c", "bob"));
        assert_eq!(terms.matchers[0].to_string(), r#"a="b""#);
    }
}
