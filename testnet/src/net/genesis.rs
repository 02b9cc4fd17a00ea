//! Genesis document of a network.

use pyralog_genesis::document::{NewDocument, account_entry, new_document, validator_entry};
use pyralog_genesis::{ConsensusKind, Genesis, GenesisErrors, MembershipKind};
use pyralog_keys::{AccountIndex, DEVELOPMENT_ACCOUNT_COUNT, development_key};
use pyralog_primitives::{Address, Amount, SignBytes, TimestampMs};

use super::options::{HASH_RATE, Options};
use super::secrets::validator_key;

/// Initial balance of each development account.
const BALANCE: Amount = Amount::from_tokens(1_000_000);
/// Stake of each validator: all have equal voting power.
const STAKE: Amount = Amount::from_tokens(1_000);

/// Setting for the maximum lifetime of transactions. Under load there are dozens of
/// blocks per second, and transactions signed a minute in advance must not expire. Too
/// low: they expire. Higher has no benefit.
const LIFETIME_BLOCKS: &str = "\ntransaction_lifetime_blocks_max = 20000\n";
/// Line of the template that is replaced.
const LIFETIME_DEFAULT: &str = "\n# transaction_lifetime_blocks_max = 1000\n";

/// Returns the text of the genesis document of a new network, and its parsed content. `keepers` are the accounts that
/// pay for the anchors of its clusters.
pub(crate) fn document(
    options: &Options,
    keepers: &[Address],
    time: TimestampMs,
) -> Result<(String, Genesis), GenesisErrors> {
    let (net, consensus, validators) = (
        &options.name,
        options.consensus,
        options.validator_members(),
    );
    let chain_id = net.chain_id();
    let interval = options
        .empty_block_interval
        .map(|interval| format!("empty_block_interval = \"{}ms\"\n", interval.get()));
    let kind_line = format!("kind = \"{consensus}\"\n");
    let mut text = new_document(&NewDocument {
        chain_id: chain_id.clone(),
        time,
        consensus,
        membership: consensus
            .has_attestations()
            .then_some(MembershipKind::Stake),
    })
    .replacen(
        &kind_line,
        &(kind_line.clone() + &timing(consensus, validators.len()) + &interval.unwrap_or_default()),
        1,
    )
    .replacen(LIFETIME_DEFAULT, LIFETIME_BLOCKS, 1);
    for index in 0..DEVELOPMENT_ACCOUNT_COUNT {
        let index = AccountIndex::new(index).expect("there are few accounts of development");
        let address = development_key(index).public_key().address();
        text.push_str(&account_entry(&address, BALANCE));
    }
    text.extend(keepers.iter().map(|keeper| account_entry(keeper, BALANCE)));
    for validator in validators.iter().flatten() {
        text.push_str(&account_entry(
            &validator_key(net, *validator).public_key().address(),
            BALANCE,
        ));
    }
    // Proof of work has only miners, and the members of a cluster share one key.
    let signers = validators
        .iter()
        .map(|members| &members[0])
        .filter(|_| consensus != ConsensusKind::Pow);
    for validator in signers {
        let key = validator_key(net, *validator);
        let public_key = key.public_key();
        let possession = key.sign(&SignBytes::proof_of_possession(
            chain_id.as_str(),
            &public_key,
        ));
        let name = validator.to_string().parse();
        let name = name.expect("the name of a node follows the rule of validators' names");
        text.push_str(&validator_entry(&name, &public_key, STAKE, &possession));
    }
    let genesis = Genesis::parse(&text)?;
    Ok((text, genesis))
}

/// Returns the lines that make a chain with forks final within seconds.
fn timing(consensus: ConsensusKind, miner_count: usize) -> String {
    let mining = format!(
        "mining_interval = \"500ms\"\nretarget_blocks = 32\ndifficulty_min = {}\n",
        HASH_RATE * miner_count as u64 / 4
    );
    let (slots, confirmations) = (
        "slot_duration = \"500ms\"\nepoch_slots = 2\n",
        "confirmations = 12\n",
    );
    match consensus {
        ConsensusKind::Pow => mining + confirmations,
        ConsensusKind::Pos => slots.to_owned(),
        ConsensusKind::PowPos => mining + slots,
        ConsensusKind::PosPowFallback => {
            mining + slots + confirmations + "fallback_delay = \"15s\"\n"
        }
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(consensus: ConsensusKind, validators: u8) -> Options {
        Options {
            validators,
            consensus,
            ..Options::new("a".parse().unwrap())
        }
    }

    #[test]
    fn equal_options_give_equal_documents_except_for_the_time() {
        let at = |seconds: u64| {
            let time = TimestampMs::new(1_780_000_000_000 + seconds * 1000);
            let made = document(&options(ConsensusKind::Pbft, 4), &[], time);
            made.unwrap()
        };
        assert_eq!(at(0), at(0));
        let (text, genesis) = at(1);
        assert_ne!(genesis.hash(), at(0).1.hash());
        let differing = at(0).0;
        let differing = text.lines().zip(differing.lines()).filter(|(a, b)| a != b);
        assert_eq!(differing.count(), 1);
    }

    #[test]
    fn document_is_valid_for_every_engine() {
        let time = TimestampMs::new(1_780_000_000_000);
        for (kind, count) in [
            (ConsensusKind::Solo, 1),
            (ConsensusKind::Pbft, 4),
            (ConsensusKind::Tendermint, 64),
            (ConsensusKind::Raft, 3),
            (ConsensusKind::Pos, 4),
            (ConsensusKind::PowPos, 4),
            (ConsensusKind::PosPowFallback, 4),
        ] {
            let (_, genesis) = document(&options(kind, count), &[], time).unwrap();
            assert!(genesis.is_development());
            assert_eq!(genesis.validators().len(), usize::from(count));
            assert_eq!(genesis.accounts().len(), 10 + usize::from(count));
            assert_eq!(genesis.consensus().kind(), kind);
            let lifetime = genesis.parameters().transaction_lifetime_blocks_max;
            assert_eq!(lifetime.get(), 20_000);
        }
    }
}
