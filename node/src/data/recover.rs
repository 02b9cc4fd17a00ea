//! `pyralog-node data recover`: makes the last member of a cluster a single node.

use std::io;
use std::path::Path;
use std::sync::Arc;

use pyralog_core::chain::{RecoveredChain, save_recovered_files};
use pyralog_failover::{ChainMachine, SigningFiles};
use pyralog_genesis::{GENESIS_BYTES_MAX, Genesis};
use pyralog_kv::Options;
use pyralog_members::{ClusterClient, MemberDir, Recovery};
use pyralog_pyramid::ArchiveDifference;
use pyralog_server::MemberError;
use pyralog_server::{
    CHAIN, CHAIN_FILE, SIGNING, SmallMachine, SurvivingDatabase, end_recovery, has_log_entries,
    replay_log,
};
use pyralog_session::ROWS;
use pyralog_signer::read_text;
use pyralog_store::Store;
use pyralog_terminal::Console;

use super::DataError;
use crate::cluster::member_error;
use crate::error::NodeError;
use crate::home::Home;
use crate::roles::RoleError;
use crate::run::start_runtime;

pub(super) fn run(path: &Path, console: &Console) -> Result<(), NodeError> {
    let home = Home::of_data(path);
    let no_member = || DataError::NoMember(path.to_owned());
    if !home.config().exists() {
        return Err(no_member().into());
    }
    let _lock = home.lock()?;
    if let Some(dir) = MemberDir::find_for_recovery(path).map_err(RoleError::Dir)? {
        let (has_rows, has_chain) = (path.join(ROWS).exists(), path.join(CHAIN_FILE).exists());
        if dir.is_unused() || !has_rows && !has_chain {
            return Err(no_member().into());
        }
        let runtime = start_runtime(&mut tokio::runtime::Builder::new_current_thread())?;
        let members = runtime.block_on(ClusterClient::new(&dir).members());
        if let Some(running) = members.iter().find(|known| known.status.is_some()) {
            return Err(DataError::MemberRuns(running.member.number).into());
        }
        let database = has_rows
            .then(|| SurvivingDatabase::open(&dir))
            .transpose()
            .map_err(member_error)?;
        // The first member has the data from the start. After an interruption, the database has no position any more.
        if dir.number != 1
            && !dir.is_recovering()
            && !has_copy(&dir, database.as_ref(), has_chain).map_err(member_error)?
        {
            return Err(DataError::NoCopy(dir.number).into());
        }
        dir.begin_recovery().map_err(RoleError::Dir)?;
        if let Some(database) = database {
            match console.with_timer("applying the log of the database", || database.recover()).map_err(member_error)? {
Ok(difference) => check_archive(difference, console)?,
Err(error) => console.warn(format_args!("the archive may have changed since this member stopped, and cannot be checked: {error}")),
}
        }
        if has_chain {
            console.with_timer("applying the log of the chain", || {
                recover_chain(&dir, &home)
            })?;
            recover_validator(&dir, &home)?;
        }
    }
    if !end_recovery(path).map_err(member_error)? {
        return Err(no_member().into());
    }
    console.info("recovered as a single node; commits that this member had not received are lost. Never start the old members again");
    if let Some(recovery) = Recovery::find(path)
        .map_err(RoleError::Dir)?
        .filter(|recovery| recovery.fenced_at.is_none())
    {
        console.info(format_args!("it signs nothing until you confirm that their disks are destroyed or wiped, also those of members that joined while it was down: pyralog cluster fence {}", Recovery::list(&recovery.unfenced)));
    }
    Ok(())
}

fn has_copy(
    dir: &MemberDir,
    database: Option<&SurvivingDatabase<'_>>,
    has_chain: bool,
) -> Result<bool, MemberError> {
    Ok(database.map_or(Ok(true), SurvivingDatabase::has_copy)?
        && (!has_chain || has_log_entries(dir, CHAIN)?))
}

fn check_archive(difference: ArchiveDifference, console: &Console) -> Result<(), DataError> {
    if !difference.unlisted.is_empty() {
        return Err(DataError::UnlistedFiles(
            difference
                .unlisted
                .into_iter()
                .collect::<Vec<_>>()
                .join("\n"),
        ));
    }
    for file in &difference.missing {
        console.warn(format_args!("the archive file {file} is missing, perhaps after an erasure that this member has not received; its versions cannot be read, erased or backed up, so prefer a later survivor or a backup"));
    }
    Ok(())
}

fn recover_chain(dir: &MemberDir, home: &Home) -> Result<(), NodeError> {
    let genesis =
        Genesis::parse(&read_text(&home.genesis(), GENESIS_BYTES_MAX)?).map_err(|mistakes| {
            NodeError::Genesis {
                path: home.genesis(),
                mistakes,
            }
        })?;
    let machine = ChainMachine::open(dir, &home.store()).map_err(member_error)?;
    let store = machine.prepare_store().and_then(|()| {
        Store::open(&home.store(), genesis.hash(), Options::default()).map_err(io::Error::other)
    });
    machine.attach(Box::new(RecoveredChain {
        store: store.map_err(NodeError::io("open", &home.store()))?,
    }));
    replay_log(dir, CHAIN, Arc::new(machine)).map_err(member_error)
}

/// Saves the files of the validator, and keeps it from signing. The cluster may have had one without this member's knowledge.
fn recover_validator(dir: &MemberDir, home: &Home) -> Result<(), NodeError> {
    let files = SmallMachine::<SigningFiles>::of_signing(dir).map_err(member_error)?;
    replay_log(dir, SIGNING, Arc::new(files.clone())).map_err(member_error)?;

    let others = dir
        .settings
        .members
        .iter()
        .map(|member| member.number)
        .filter(|number| *number != dir.number);
    Recovery {
        unfenced: others.collect(),
        ..Recovery::default()
    }
    .write(&home.data)
    .map_err(RoleError::Dir)?;
    files
        .read(|files| save_recovered_files(&home.recovered(), files))
        .map_err(NodeError::io("write", &home.recovered()))
}
