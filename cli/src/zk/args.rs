//! Command-line arguments.

use std::path::PathBuf;

use clap::Subcommand;
use pyralog_genesis::ChainId;
use pyralog_primitives::Hash;

use crate::zk::catalog::{CeremonyCircuit, KnownStatement};

#[derive(Debug, Subcommand)]
pub(crate) enum ZkCommand {
    /// Hold and transfer tokens privately
    #[command(subcommand)]
    Shielded(crate::args::ShieldedCommand),
    /// Create and use rollups
    #[command(subcommand)]
    Rollup(crate::args::RollupCommand),
    /// Hold sealed-bid auctions
    #[command(subcommand)]
    Auction(crate::args::AuctionCommand),
    /// Check that another party still stores a file
    #[command(subcommand)]
    Storage(crate::args::StorageCommand),
    /// Encrypt a file so that opening it takes time
    #[command(subcommand)]
    Timelock(crate::args::TimelockCommand),
    #[command(flatten)]
    File(ProofFileCommand),
}

/// Commands from and to files, which need no node.
#[derive(Debug, Subcommand)]
pub(crate) enum ProofFileCommand {
    /// Create a proof of a claim
    #[command(after_help = "\
The claim holds the public inputs, the witness the private inputs. Both are JSON
documents that name the statement. Fields that the claim omits are computed from
the witness; --save-claim writes the completed claim.

Proving takes between a second and several minutes, on one core. Ctrl-C stops it
with exit code 130. Files are written only when the proof is complete.

Examples:
  pyralog zk prove bid.proof --claim bid.json --witness bid.secret.json \\
    --key bid.key --save-claim bid.claim.json
  pyralog zk prove batch.proof --claim batch.json --witness records.json")]
    Prove(ProveClaim),
    /// Verify a proof of a claim
    #[command(after_help = "\
Write the claim yourself, or read it first: a proof shows that the claim is
true, not that it is the claim you need. For each valid proof, the command
prints what you still have to check.

Examples:
  pyralog zk verify batch.proof --claim batch.claim.json
  pyralog zk verify bid.proof --claim bid.claim.json \\
    --verifying-key bid.vk.json --genesis net.toml")]
    Verify(VerifyClaim),
    /// List the supported statements
    #[command(after_help = "\
Examples:
  pyralog zk statements
  pyralog zk statements sealed-bid
  pyralog zk statements --output json")]
    Statements(ListStatements),
    /// Create a development key for a statement: UNSAFE
    #[command(after_help = "\
The key is generated from a public seed, so anyone can forge proofs for it. Only
networks whose chain id begins with dev- accept it. STARK statements need no
key.

Examples:
  pyralog zk setup sealed-bid --key bid.key --verifying-key bid.vk.json")]
    Setup(SetUp),
    /// Write a proof and its public inputs for `pyralog tx verify-proof`
    #[command(after_help = "\
The command does not verify the proof.

Examples:
  pyralog zk export bid.proof bid.tx.json --claim bid.claim.json")]
    Export(ExportProof),
    /// Prepare a trusted setup ceremony, and import its result
    #[command(subcommand)]
    Ceremony(CeremonyCommand),
}

#[derive(Debug, Subcommand)]
pub(crate) enum CeremonyCommand {
    /// Write the constraints of a circuit for snarkjs
    #[command(after_help = "\
Examples:
  pyralog zk ceremony r1cs shielded-transfer transfer.r1cs")]
    R1cs {
        /// Circuit
        #[arg(value_enum)]
        statement: CeremonyCircuit,
        /// Output file
        file: PathBuf,
    },
    /// Check the final .zkey file of a ceremony, and write its verifying key
    #[command(after_help = "\
The command compares the constraints and creates a test proof. Only `snarkjs
zkey verify` checks the contributions, and that the key belongs to the circuit:
run it first. The .zkey file itself is the proving key.

Examples:
  pyralog zk ceremony import shielded-transfer final.zkey transfer.vk.json")]
    Import {
        /// Circuit
        #[arg(value_enum)]
        statement: CeremonyCircuit,
        /// Result of the ceremony
        zkey: PathBuf,
        /// Output file of the verifying key
        verifying_key: PathBuf,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct ExportProof {
    /// Proof file
    pub(crate) proof: PathBuf,
    /// Output file
    pub(crate) file: PathBuf,
    /// Complete claim (public inputs)
    #[arg(long, value_name = "FILE")]
    pub(crate) claim: PathBuf,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ProveClaim {
    /// Output file of the proof, - for standard output
    #[arg(value_name = "PROOF")]
    pub(crate) proof: PathBuf,
    /// Claim (public inputs), - for standard input
    #[arg(long, value_name = "FILE")]
    pub(crate) claim: PathBuf,
    /// Witness (private inputs), - for standard input; keep it secret
    #[arg(long, value_name = "FILE")]
    pub(crate) witness: PathBuf,
    /// Proving key, if the statement needs one: from `setup`, or the .zkey of a ceremony
    #[arg(long, value_name = "FILE")]
    pub(crate) key: Option<PathBuf>,
    /// Output file of the completed claim
    #[arg(long, value_name = "FILE")]
    pub(crate) save_claim: Option<PathBuf>,
    /// Replace existing files
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct VerifyClaim {
    /// Proof file, - for standard input
    #[arg(value_name = "PROOF")]
    pub(crate) proof: PathBuf,
    /// Claim (public inputs), - for standard input
    #[arg(long, value_name = "FILE")]
    pub(crate) claim: PathBuf,
    /// Verifying key, if the statement needs one
    #[arg(long, value_name = "FILE")]
    pub(crate) verifying_key: Option<PathBuf>,
    /// Hash of the key of a ceremony, from `pyralog query statements` [default: that of the development key]
    #[arg(long, value_name = "HASH", requires = "verifying_key")]
    pub(crate) key_hash: Option<Hash>,
    #[command(flatten)]
    pub(crate) network: Network,
}

/// Network for which a proof is verified.
#[derive(Debug, clap::Args)]
#[group(multiple = false)]
pub(crate) struct Network {
    /// Genesis document of the network for which the proof is verified
    #[arg(long, value_name = "FILE")]
    pub(crate) genesis: Option<PathBuf>,
    /// Chain id of the network, without the genesis document; the network in the claim is
    /// then not checked
    #[arg(long, value_name = "ID")]
    pub(crate) chain_id: Option<ChainId>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ListStatements {
    /// Show only this statement
    #[arg(value_enum)]
    pub(crate) statement: Option<KnownStatement>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct SetUp {
    /// Statement
    #[arg(value_enum)]
    pub(crate) statement: KnownStatement,
    /// Output file of the proving key
    #[arg(long, value_name = "FILE")]
    pub(crate) key: PathBuf,
    /// Output file of the verifying key
    #[arg(long, value_name = "FILE")]
    pub(crate) verifying_key: PathBuf,
    /// Replace existing files
    #[arg(long)]
    pub(crate) force: bool,
}
