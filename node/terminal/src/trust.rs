//! Options of a light client, for the commands of both programs.

use std::path::Path;

use clap::{Args, ValueEnum};
use pyralog_genesis::Genesis;
use pyralog_light::Checkpoint;
use pyralog_primitives::DurationMs;
use pyralog_sdk::verifying::TrustSettings;
use pyralog_sdk::{Error, NodeClient, NodeUrl, VerifyingClient};

use crate::Console;

/// Root of trust, and security parameters.
#[derive(Debug, Args)]
pub struct TrustOptions {
    /// Start from this block, whose id you have from a source that you trust
    #[arg(long, value_name = "HEIGHT:ID")]
    checkpoint: Option<Checkpoint>,
    /// Time for which a header stays trusted, such as 7d [default: two thirds of the unbonding time; 14d in a
    /// consortium; unlimited with fixed validators]
    #[arg(long, value_name = "TIME", value_parser = pyralog_genesis::parse_period)]
    trusting_period: Option<DurationMs>,
    /// Part of the trusted voting power that must have signed a header
    #[arg(long, value_name = "LEVEL", default_value = "1/3")]
    trust_level: TrustLevel,
    /// Follow a network that governance has changed to proof of stake
    #[arg(long)]
    accept_attestations: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum TrustLevel {
    #[value(name = "1/3")]
    OneThird,
    #[value(name = "2/3")]
    TwoThirds,
}

/// Options of following the chain.
#[derive(Debug, Args)]
pub struct SyncOptions {
    #[command(flatten)]
    trust: TrustOptions,
    /// Compare each header with this node too; may be repeated. At least one must confirm it
    #[arg(long = "witness", value_name = "URL")]
    witnesses: Vec<NodeUrl>,
    /// Reject the latest header if it is older [default: three intervals of empty blocks and 30s]
    #[arg(long, value_name = "TIME", value_parser = pyralog_genesis::parse_period)]
    max_age: Option<DurationMs>,
}

impl TrustOptions {
    /// Returns the settings of a client without witnesses.
    pub fn settings(&self) -> TrustSettings {
        TrustSettings {
            checkpoint: self.checkpoint,
            trusting_period: self.trusting_period,
            trust_level: Some(match self.trust_level {
                TrustLevel::OneThird => pyralog_light::TrustLevel::OneThird,
                TrustLevel::TwoThirds => pyralog_light::TrustLevel::TwoThirds,
            }),
            accepts_attestations: self.accept_attestations,
            ..TrustSettings::default()
        }
    }
}

impl SyncOptions {
    /// Opens the light client of a network in a home directory.
    pub fn open(
        &self,
        genesis: Genesis,
        node: NodeClient,
        home: &Path,
    ) -> Result<VerifyingClient, Error> {
        let dir = home.join("light").join(genesis.hash().to_string());
        let settings = TrustSettings {
            witnesses: self.witnesses.clone(),
            age_max: self.max_age,
            ..self.trust.settings()
        };
        VerifyingClient::open(genesis, node, dir, &settings)
    }

    /// Warns of the witnesses that have not confirmed the last header.
    pub fn warn_unconfirmed(&self, client: &VerifyingClient, console: &Console) {
        for (witness, result) in self.witnesses.iter().zip(client.confirmations()) {
            if let Err(error) = result {
                console.warn(format_args!(
                    "the witness {witness} has not confirmed the header: {error}"
                ));
            }
        }
    }
}
