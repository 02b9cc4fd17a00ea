//! `pyralog gossip`: replicates tables between independent databases.

use std::fmt::Write as _;
use std::time::Duration;

use pyralog_client::TrustedCertificates;
use pyralog_multisite::{Agent, Endpoint, Event, GossipError, TableSpec};
use pyralog_terminal::files;
use serde::Serialize;
use tokio::runtime;

use super::mirror::config;
use super::serve::stop_signal;
use crate::args::{
    GossipCommand, GossipStatusOptions, InitGossip, LocalSite, PeerSites, RunGossip,
};
use crate::context::Context;
use crate::error::CliError;

/// Length of a file with certificates.
const CERTIFICATES_BYTES_MAX: usize = 4 << 20;

pub(super) fn run(verb: &GossipCommand, context: &Context<'_>) -> Result<(), CliError> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(CliError::Runtime)?.block_on(async {
        match verb {
            GossipCommand::Init(args) => init(args, context).await,
            GossipCommand::Run(args) => replicate(args, context).await,
            GossipCommand::Status(args) => status(args, context).await,
        }
    })
}

/// Database with its URL, which has no password.
struct Site {
    url: String,
    endpoint: Endpoint,
}

/// Returns the local site, and then the peers.
fn sites(
    local: &LocalSite,
    peers: Option<&PeerSites>,
    context: &Context<'_>,
) -> Result<Vec<Site>, CliError> {
    let trusted = local.trusted_certs.as_ref().map(|path| {
        let pem = files::read(path, CERTIFICATES_BYTES_MAX)?;
        let path = path.clone();
        TrustedCertificates::from_pem(&pem)
            .map_err(|source| CliError::TrustedCertificates { path, source })
    });
    let trusted = trusted.transpose()?;
    let url = match &local.url {
        Some(url) => url.clone(),
        None => context.node_database()?,
    };
    let own = config(&url, local.password_file.as_ref(), context.console)?;
    // On this machine, the local database needs no certificate.
    let endpoint = Endpoint::new(own.clone(), None);
    let endpoint = endpoint.or_else(|_| Endpoint::new(own, trusted.clone()))?;
    let url = url.to_string();
    let mut sites = vec![Site { url, endpoint }];
    if let Some(peers) = peers {
        for url in &peers.urls {
            let peer = config(url, peers.peer_password_file.as_ref(), context.console)?;
            let (url, endpoint) = (url.to_string(), Endpoint::new(peer, trusted.clone())?);
            sites.push(Site { url, endpoint });
        }
    }
    Ok(sites)
}

impl Site {
    fn error(&self, problem: GossipError) -> CliError {
        let site = self.url.clone();
        CliError::GossipSite { site, problem }
    }
}

async fn init(args: &InitGossip, context: &Context<'_>) -> Result<(), CliError> {
    let tables = args.tables.iter().map(|name| TableSpec {
        name: name.clone(),
        counters: Vec::new(),
    });
    let mut tables: Vec<_> = tables.collect();
    for counter in &args.counters {
        let (name, column) = counter.rsplit_once('.').unwrap_or_default();
        let table = tables.iter_mut().find(|table| table.name == name);
        let table = table.ok_or_else(|| CliError::GossipCounter(counter.clone()))?;
        table.counters.push(column.to_owned());
    }
    let local = &sites(&args.local, None, context)?[0];
    match pyralog_multisite::init(&local.endpoint, &tables).await {
        Err(problem @ GossipError::Table { .. }) => return Err(problem.into()),
        result => result.map_err(|problem| local.error(problem))?,
    }
    let message = "the tables are ready; start replication with `pyralog gossip run`";
    context.console.info(message);
    Ok(())
}

async fn replicate(args: &RunGossip, context: &Context<'_>) -> Result<(), CliError> {
    let sites = sites(&args.local, Some(&args.peers), context)?;
    let (local, peers) = (&sites[0], &sites[1..]);
    let agent = Agent {
        local: local.endpoint.clone(),
        peers: peers.iter().map(|peer| peer.endpoint.clone()).collect(),
        interval: Duration::from_millis(args.interval.into()),
        repair_interval: Duration::from_secs(args.repair_interval.into()),
    };
    let report = |peer: Option<usize>, event| {
        let url = &peer.map_or(local, |index| &peers[index]).url;
        context.console.info(match (event, peer) {
            (Event::CaughtUp, None) => format!("capturing the changes of {url}"),
            (Event::CaughtUp, Some(_)) => format!("caught up with {url}"),
            (Event::Failed(error), None) => format!("cannot capture the changes of {url}: {error}"),
            (Event::Failed(error), Some(_)) => format!("cannot replicate from {url}: {error}"),
        });
    };
    let stop = stop_signal()?;
    tokio::select! {
        () = stop => Ok(()),
        Err(problem) = agent.run(report) => Err(local.error(problem)),
    }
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

async fn status(args: &GossipStatusOptions, context: &Context<'_>) -> Result<(), CliError> {
    let sites = sites(&args.local, Some(&args.peers), context)?;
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
