//! `pyralog db multisite`: replicates tables between independent databases.

use std::fmt::Write as _;

use pyralog_client::{Endpoint, ServerUrl};
use pyralog_multisite::{MultisiteError, TableSpec, check_site};
use serde::Serialize;
use tokio::runtime;

use crate::args::{InitSite, MultisiteCommand, SiteStatus, SqlServer};
use crate::context::Context;
use crate::error::CliError;

pub(super) fn run(verb: &MultisiteCommand, context: &Context<'_>) -> Result<(), CliError> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(CliError::Runtime)?.block_on(async {
        match verb {
            MultisiteCommand::Init(args) => init(args, context).await,
            MultisiteCommand::Status(args) => status(args, context).await,
        }
    })
}

/// Database with its URL, which has no password.
struct Site {
    url: String,
    endpoint: Endpoint,
}

impl Site {
    fn new(
        url: ServerUrl,
        password_file: Option<&std::path::PathBuf>,
        context: &Context<'_>,
    ) -> Result<Self, CliError> {
        check_site(&url)?;
        Ok(Self {
            url: url.to_string(),
            endpoint: context.endpoint_with_password(url, password_file)?,
        })
    }

    fn local(server: &SqlServer, context: &Context<'_>) -> Result<Self, CliError> {
        let url = server
            .url
            .clone()
            .map_or_else(|| context.sql_server(), Ok)?;
        Self::new(url, server.password_file.as_ref(), context)
    }

    fn error(&self, problem: MultisiteError) -> CliError {
        let site = self.url.clone();
        CliError::MultisiteSite { site, problem }
    }
}

async fn init(args: &InitSite, context: &Context<'_>) -> Result<(), CliError> {
    let tables = args.tables.iter().map(|name| TableSpec {
        name: name.clone(),
        counters: Vec::new(),
    });
    let mut tables: Vec<_> = tables.collect();
    for counter in &args.counters {
        let (name, column) = counter.rsplit_once('.').unwrap_or_default();
        let table = tables.iter_mut().find(|table| table.name == name);
        let table = table.ok_or_else(|| CliError::MultisiteCounter(counter.clone()))?;
        table.counters.push(column.to_owned());
    }
    let local = &Site::local(&args.local, context)?;
    match pyralog_multisite::init(&local.endpoint, &tables).await {
        Err(problem @ MultisiteError::Table { .. }) => return Err(problem.into()),
        result => result.map_err(|problem| local.error(problem))?,
    }
    let message =
        "the tables are ready; the node replicates them if its setting multisite.enabled is true";
    context.console.info(message);
    Ok(())
}

/// Site in the output of `status`.
#[derive(Serialize)]
struct SiteView<'a> {
    database: &'a str,
    site: String,
    /// Rows and tombstones.
    keys: u64,
    root: String,
    is_captured: bool,
}

async fn status(args: &SiteStatus, context: &Context<'_>) -> Result<(), CliError> {
    let mut sites = vec![Site::local(&args.local, context)?];
    for url in &args.peers.urls {
        sites.push(Site::new(
            url.clone(),
            args.peers.peer_password_file.as_ref(),
            context,
        )?);
    }
    let mut views = Vec::new();
    for site in &sites {
        let status = pyralog_multisite::status(&site.endpoint).await;
        let status = status.map_err(|problem| site.error(problem))?;
        views.push(SiteView {
            database: &site.url,
            site: format!("{:016x}", status.site),
            keys: status.keys,
            root: format!("{:016x}", status.root),
            is_captured: status.is_captured,
        });
    }
    let mut text = String::from("Merkle root             keys  local changes  database\n");
    for SiteView {
        root,
        keys,
        is_captured,
        database,
        ..
    } in &views
    {
        let changes = if *is_captured { "captured" } else { "pending" };
        writeln!(text, "{root}  {keys:>10}  {changes:<13}  {database}").expect("a string grows");
    }
    context.console.print(&text, &views)?;
    let is_equal = |view: &SiteView<'_>| view.is_captured && view.root == views[0].root;
    if !views.iter().all(is_equal) {
        return Err(CliError::NotConverged);
    }
    if views.len() > 1 {
        context.console.info("the sites have converged");
    }
    Ok(())
}
