//! `vedette list`: one line for each group.

use serde::Serialize;

use super::args::{ListArgs, Output};
use super::source::Source;
use super::table::Terminal;
use super::{Exit, Failure};
use crate::types::explanation::Status;

#[derive(Serialize)]
struct Listed<'a> {
    group: &'a str,
    primary: &'a str,
    replicas: Vec<&'a str>,
    daemons: Vec<&'a str>,
    status: Status,
}

pub(super) async fn run(args: &ListArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let explanations = Source::new(&args.connect)?.explain(None).await?;
    let mut all: Vec<Listed<'_>> = explanations
        .iter()
        .map(|one| Listed {
            group: &one.facts.group,
            primary: &one.facts.primary.address,
            replicas: one.facts.replicas.iter().map(|replica| replica.node.address.as_str()).collect(),
            daemons: one.facts.daemons.iter().map(|daemon| daemon.address.as_str()).collect(),
            status: one.status,
        })
        .collect();
    all.sort_by_key(|one| one.group);
    if args.output == Output::Json {
        terminal.json(&all)?;
        return Ok(Exit::Done);
    }
    let head = ["GROUP", "PRIMARY", "REPLICAS", "DAEMONS", "STATUS"].map(str::to_owned).to_vec();
    let row = |one: &Listed<'_>| {
        let status = serde_json::to_value(one.status).unwrap_or_default();
        vec![
            one.group.to_owned(),
            one.primary.to_owned(),
            one.replicas.len().to_string(),
            one.daemons.len().to_string(),
            status.as_str().unwrap_or_default().to_owned(),
        ]
    };
    terminal.columns(&std::iter::once(head).chain(all.iter().map(row)).collect::<Vec<_>>(), &[])?;
    Ok(Exit::Done)
}
