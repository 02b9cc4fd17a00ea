//! Genesis of a network, and its parts.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::SecretKey;
use pyralog_primitives::finality::TrustRoot;
use pyralog_primitives::staking::GentxFields;
use pyralog_primitives::validators::{Validator, ValidatorSet};
use pyralog_primitives::{
    Address, Amount, BasisPoints, Domain, GenesisHash, PublicKey, Signature, TimestampMs,
    VotingPower,
};

use crate::application::AbciApplication;
use crate::collector::ErrorCollector;
use crate::consensus::Consensus;
use crate::draft::GenesisDraft;
use crate::encoding::HashedPart;
use crate::errors::GenesisErrors;
use crate::membership::Membership;
use crate::names::{ChainId, ValidatorName};
use crate::parameters::{Parameters, within_u64};
use crate::peer::PeerAddress;
use crate::read::{Document, read_draft};
use crate::rules;

/// Maximum number of accounts. Every node holds the document in memory while it starts;
/// further accounts can be created in the first blocks.
pub const ACCOUNT_COUNT_MAX: usize = 100_000;
/// Maximum number of bootstrap peers. A new node finds a reachable peer long before it
/// has tried this many.
pub const BOOTSTRAP_COUNT_MAX: usize = 64;

/// Validated initial state and configuration of a network. A value of this type satisfies
/// every genesis rule.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Genesis {
    pub(crate) chain_id: ChainId,
    pub(crate) time: TimestampMs,
    pub(crate) consensus: Consensus,
    pub(crate) parameters: Parameters,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) membership: Option<Membership>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) application: Option<AbciApplication>,
    pub(crate) accounts: BTreeMap<Address, Amount>,
    /// Validators in order of address.
    pub(crate) validators: Vec<GenesisValidator>,
    pub(crate) bootstrap: Vec<PeerAddress>,
}

/// Parts of a genesis, not yet validated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GenesisParts {
    /// Id of the chain.
    pub chain_id: ChainId,
    /// Genesis time; all blocks are later.
    pub time: TimestampMs,
    /// Consensus protocol and its timing.
    pub consensus: Consensus,
    /// Limits of blocks and transactions.
    pub parameters: Parameters,
    /// Rules by which the validators change; `None` if they are fixed.
    pub membership: Option<Membership>,
    /// ABCI application beside the ledger.
    pub application: Option<AbciApplication>,
    /// Initial balances, in any order.
    pub accounts: Vec<Account>,
    /// Initial validators, in any order.
    pub validators: Vec<GenesisValidator>,
    /// Peers that a new node dials first.
    pub bootstrap: Vec<PeerAddress>,
}

/// Initial account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Account {
    /// Address of the account.
    pub address: Address,
    /// Balance, without any stake.
    pub balance: Amount,
}

/// Initial validator.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, serde::Serialize)]
pub struct GenesisValidator {
    /// Display name.
    pub name: ValidatorName,
    /// Consensus public key. Its address identifies the validator.
    pub public_key: PublicKey,
    /// Bonded stake. It is not part of any balance.
    pub stake: Amount,
    /// Signature over all [fields](GentxFields). Without operator and commission, a
    /// [proof of possession](pyralog_primitives::SignBytes::proof_of_possession) is enough.
    pub possession: Signature,
    /// Account that manages the validator and owns its stake; `None` for the address of the
    /// validator. It is encoded with the membership, and needs one.
    #[borsh(skip)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operator: Option<Address>,
    /// Part of the rewards that the operator keeps. It is encoded with the membership, and is zero
    /// without staking.
    #[borsh(skip)]
    #[serde(skip)]
    pub commission: BasisPoints,
}

impl GenesisValidator {
    /// Replaces the signature with one over all fields.
    #[must_use]
    pub fn signed(self, chain_id: &str, key: &SecretKey) -> Self {
        let fields = GentxFields {
            chain_id,
            key: self.public_key,
            name: self.name.as_str(),
            stake: self.stake,
            operator: self.operator,
            commission: self.commission,
        };
        Self {
            possession: key.sign(&fields.sign_bytes()),
            ..self
        }
    }

    /// Returns the address of the validator, which identifies it in blocks and votes.
    pub fn address(&self) -> Address {
        self.public_key.address()
    }

    /// Returns the account that manages the validator.
    pub fn operator(&self) -> Address {
        self.operator.unwrap_or_else(|| self.address())
    }

    /// Returns the voting power: one vote per whole staked token.
    pub fn power(&self) -> VotingPower {
        VotingPower::new(within_u64(whole_tokens(self.stake)))
    }
}

pub(crate) fn whole_tokens(amount: Amount) -> u128 {
    amount.get() / Amount::UNITS_PER_TOKEN
}

impl Genesis {
    /// Parses and validates a TOML document. Returns all its errors at once, or only the
    /// syntax errors if the text is not valid TOML.
    pub fn parse(text: &str) -> Result<Self, GenesisErrors> {
        let document = Document::parse(text)?;
        let mut report = ErrorCollector::new(|path| document.line(path));
        let draft = read_draft(&document, &mut report);
        if let Some(draft) = &draft {
            rules::check(draft, &mut report);
        }
        report.finish()?;
        let draft = draft.expect("a document that cannot be read at all has a mistake");
        Ok(draft.finish())
    }

    /// Validates the parts and builds a genesis. Errors name the fields of the equivalent
    /// document, without lines.
    pub fn new(parts: GenesisParts) -> Result<Self, GenesisErrors> {
        let draft = GenesisDraft::from(parts);
        let mut report = ErrorCollector::without_lines();
        rules::check(&draft, &mut report);
        report.finish()?;
        Ok(draft.finish())
    }

    /// Returns the genesis hash, which identifies the network. It excludes the bootstrap
    /// peers, because their addresses may change.
    pub fn hash(&self) -> GenesisHash {
        GenesisHash::new(Domain::Genesis.hash_encoded(&HashedPart(self)))
    }

    /// Returns the chain id.
    pub fn chain_id(&self) -> &ChainId {
        &self.chain_id
    }

    /// Returns the genesis time.
    pub fn time(&self) -> TimestampMs {
        self.time
    }

    /// Returns the consensus protocol and its timing.
    pub fn consensus(&self) -> &Consensus {
        &self.consensus
    }

    /// Returns the limits of blocks and transactions.
    pub fn parameters(&self) -> &Parameters {
        &self.parameters
    }

    /// Returns the rules by which the validators change; `None` if they are fixed.
    pub fn membership(&self) -> Option<&Membership> {
        self.membership.as_ref()
    }

    /// Returns the ABCI application; `None` if the ledger runs alone.
    pub fn application(&self) -> Option<&AbciApplication> {
        self.application.as_ref()
    }

    /// Returns the initial balances, without stakes.
    pub fn accounts(&self) -> &BTreeMap<Address, Amount> {
        &self.accounts
    }

    /// Returns the initial validators, in order of address.
    pub fn validators(&self) -> &[GenesisValidator] {
        &self.validators
    }

    /// Returns the peers that a new node dials first.
    pub fn bootstrap(&self) -> &[PeerAddress] {
        &self.bootstrap
    }

    /// Returns the data that verifies proofs of this network.
    pub fn trust_root(&self) -> TrustRoot {
        TrustRoot {
            genesis: self.hash(),
            validators: self.validator_set(),
            rule: self.consensus.finality_rule(),
        }
    }

    /// Returns the validator set of the first block. Headers must name a set, so proof of work has a
    /// placeholder, whose signatures no rule accepts.
    pub fn validator_set(&self) -> ValidatorSet {
        if self.validators.is_empty() {
            let placeholder = Validator {
                key: SecretKey::from_seed(&[0; 32]).public_key(),
                power: VotingPower::new(1),
            };
            return ValidatorSet::new(vec![placeholder]).expect("the key is strong and has power");
        }
        let member = |validator: &GenesisValidator| Validator {
            key: validator.public_key,
            power: validator.power(),
        };
        ValidatorSet::new(self.validators.iter().map(member).collect())
            .expect("the rules admit one to 256 distinct keys, each with power, within the total")
    }

    /// Returns the sum of all balances and stakes.
    pub fn total_supply(&self) -> Amount {
        let balances = self.accounts.values().copied();
        let stakes = self.validators.iter().map(|validator| validator.stake);
        Amount::checked_sum(balances.chain(stakes)).expect("the rules admit only sums that fit")
    }

    /// Reports whether this is a development network, whose secret keys may be public.
    pub fn is_development(&self) -> bool {
        self.chain_id.is_development()
    }
}
