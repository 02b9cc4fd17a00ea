//! Options of an audit, which `pyralog audit` passes on to `pyralog-node data audit`.

use std::ffi::OsString;
use std::path::PathBuf;

use pyralog_primitives::action::Name;

/// Options of the audit of a directory.
#[derive(Debug, clap::Args)]
pub struct AuditArgs {
    /// Journal of the database on the chain [default: its first one]; name a later one to accept a restore
    #[arg(long, value_name = "NAME")]
    pub journal: Option<Name>,
    /// Do not contact a node: use only the anchors in the directory
    #[arg(long)]
    pub offline: bool,
    /// Allow the chain to be ahead of this copy
    #[arg(long)]
    pub backup: bool,
    /// Signed tree head that a client has kept; can be repeated
    #[arg(long = "tree-head", value_name = "FILE")]
    pub tree_heads: Vec<PathBuf>,
}

impl AuditArgs {
    /// Returns the options as arguments of a program.
    pub fn to_arguments(&self) -> Vec<OsString> {
        let Self {
            journal,
            offline,
            backup,
            tree_heads,
        } = self;
        let mut arguments: Vec<OsString> = journal
            .iter()
            .map(|journal| format!("--journal={journal}").into())
            .collect();
        arguments.extend(offline.then(|| "--offline".into()));
        arguments.extend(backup.then(|| "--backup".into()));
        arguments.extend(tree_heads.iter().map(|path| {
            ["--tree-head=".as_ref(), path.as_os_str()]
                .into_iter()
                .collect()
        }));
        arguments
    }
}
