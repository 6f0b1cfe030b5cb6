//! `amtool cluster credentials`: whether all nodes have finished a phase of a rotation.

use serde::Deserialize;
use tocsin_node::shapes::Moment;

use crate::amtool::cli::Output;
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;
use crate::amtool::table::{Style, Table};

const PATH: &str = "/cluster/credentials";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    name: String,
    authenticated: bool,
    in_sync: bool,
    error: Option<String>,
    members: Vec<Member>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Member {
    name: String,
    state: String,
    uses: Vec<usize>,
    accepts: Vec<usize>,
    expires_at: Option<Moment>,
}

pub(in crate::amtool) async fn run(context: &Context<'_>) -> Result<(), Failure> {
    let client = context.client().await?;
    let body = client.own(http::Method::GET, PATH, &[]).await?;
    let Response { name, authenticated, in_sync, error, members } = client.parse(PATH, &body)?;
    if !authenticated {
        return Err("the node has neither --cluster.secret-file nor --cluster.tls-config".into());
    }

    let console = context.console;
    match context.output() {
        Output::Json => console.print(&String::from_utf8_lossy(&body))?,
        Output::Simple | Output::Extended => {
            console.print_table(&table(members, context).text(console.colour()))?;
        }
    }

    if let Some(error) = error {
        return Err(Failure::Why(format!("{name} keeps its previous credentials: {error}")));
    }
    if !in_sync {
        return Err("the nodes are not in sync: do not begin the next phase of a rotation".into());
    }
    console.tell("All nodes are in sync.");
    Ok(())
}

fn table(members: Vec<Member>, context: &Context<'_>) -> Table {
    let list =
        |numbers: &[usize]| Vec::from_iter(numbers.iter().map(|n| format!("#{n}"))).join(" ");

    let mut table = Table::new(&["Name", "Uses", "Accepts", "Expires", "Files"]);
    for Member { name, state, uses, accepts, expires_at } in members {
        let expires = expires_at.map_or("-".to_owned(), |at| context.date(&at));
        let state = match state.as_str() {
            "invalid" => "invalid, previous ones kept: see the node's log".to_owned(),
            "unknown" => "unknown: not connected".to_owned(),
            _ => state,
        };
        table.row(
            [name, list(&uses), list(&accepts), expires, state].map(|cell| (cell, Style::Plain)),
        );
    }
    table
}
