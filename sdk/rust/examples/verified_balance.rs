//! Prints the balance of an account, without trusting the node that it asks.
//!
//! Arguments: the genesis file, the URL of a node, a directory for the trusted state, and the address. If the
//! validators of the network can change, the first run also needs a recent block that you trust, as HEIGHT:ID.

use pyralog_genesis::Genesis;
use pyralog_sdk::verifying::TrustSettings;
use pyralog_sdk::{NodeClient, VerifyingClient};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [genesis, url, dir, address, checkpoint @ ..] = &args[..] else {
        return Err("usage: verified_balance GENESIS URL DIR ADDRESS [CHECKPOINT]".into());
    };
    // The only thing to trust: get it, or its hash, from the founders of the network.
    let genesis = Genesis::parse(&std::fs::read_to_string(genesis)?)?;
    let node = NodeClient::connect(&url.parse()?)?;
    let trust = TrustSettings {
        checkpoint: checkpoint.first().map(|text| text.parse()).transpose()?,
        ..TrustSettings::default()
    };
    let mut client = VerifyingClient::open(genesis, node, dir.into(), &trust)?;

    // Fails unless the validators have signed a recent block that commits to this value.
    let account = client.account(address.parse()?)?;
    println!(
        "{} tokens, proved at height {}",
        account.balance, account.height
    );
    Ok(())
}
