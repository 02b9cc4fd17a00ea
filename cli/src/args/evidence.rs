//! `pyralog validator evidence …`

use std::path::PathBuf;

use clap::Subcommand;
use pyralog_primitives::Height;

use super::SendOptions;

#[derive(Debug, Subcommand)]
pub(crate) enum EvidenceCommand {
    /// Save evidence of double-signing from a block
    #[command(after_help = "\
Examples:
  pyralog validator evidence save 1042 case.json")]
    Save {
        /// Height of the block that includes the evidence
        height: Height,
        /// Output file
        file: PathBuf,
        /// Position among the evidence of the block, from 0
        #[arg(long, default_value_t = 0, value_name = "N")]
        index: usize,
    },
    /// Verify evidence of double-signing offline
    #[command(after_help = "\
Verifies that the key in the file has signed two conflicting messages for the
network. Exits with 1 if it has not.

Examples:
  pyralog validator evidence verify case.json --genesis net.toml")]
    Verify {
        /// Evidence file, - for standard input
        file: PathBuf,
        /// Genesis document of the network
        #[arg(long, value_name = "FILE")]
        genesis: PathBuf,
    },
    /// Report evidence to the chain, which tombstones the validator
    #[command(after_help = "\
With staking, the validator is slashed too, and the sender gets a part of that.

Examples:
  pyralog validator evidence report case.json --from alice --wait")]
    Report {
        /// Evidence file
        file: PathBuf,
        #[command(flatten)]
        sending: SendOptions,
    },
}
