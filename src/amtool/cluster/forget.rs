//! `amtool cluster forget`: all nodes drop a dead member.

use serde::Deserialize;

use crate::amtool::cli::Output;
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;

const PATH: &str = "/cluster/forget";

#[derive(Deserialize)]
struct Response {
    nodes: Vec<Node>,
}

#[derive(Deserialize)]
struct Node {
    name: String,
    result: String,
}

pub(in crate::amtool) async fn run(member: &str, context: &Context<'_>) -> Result<(), Failure> {
    let client = context.client().await?;
    let body = client.own(http::Method::POST, PATH, &[("name", member)]).await?;
    let Response { nodes } = client.parse(PATH, &body)?;

    context.console.print(&match context.output() {
        Output::Json => String::from_utf8_lossy(&body).into_owned(),
        Output::Simple | Output::Extended => nodes.iter().map(|node| line(node, member)).collect(),
    })
}

fn line(Node { name, result }: &Node, member: &str) -> String {
    match result.as_str() {
        "forgotten" => format!("{name}: forgot {member}\n"),
        "configured" => format!(
            "{name}: forgot {member}, but still lists it in --cluster.peer; remove it there before the next restart\n"
        ),
        _ => format!(
            "{name}: may still list {member}; repeat the command when {name} is reachable and upgraded\n"
        ),
    }
}
