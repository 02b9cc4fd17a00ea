//! `pyralog consensus …`

use std::path::PathBuf;

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum ConsensusCommand {
    /// Explain a network's fault tolerance, finality and cost
    #[command(after_help = "\
Describes the consensus and the validators of genesis. Governance may have
changed both since: `pyralog status` shows the consensus in force.

Examples:
  pyralog consensus explain net.toml")]
    Explain {
        /// Genesis document
        genesis: PathBuf,
    },
}
