//! Actions of validators and delegators.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::amount::Amount;
use crate::basis_points::BasisPoints;
use crate::codec::required_option;
use crate::ids::GenesisHash;
use crate::keys::{Address, PublicKey, SecretKey, Signature};
use crate::label::Label;
use crate::sign_bytes::{Purpose, SignBytes};

/// Display name of a validator. It is not unique: only the address identifies a validator.
pub type Moniker = Label<32>;

/// Action of a validator's operator or of a delegator. New variants are appended at the end.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum StakingAction {
    /// Registers a validator. The sender becomes its operator and first delegator.
    CreateValidator {
        /// Name and consensus key.
        registration: Box<Registration>,
        /// Part of the rewards that the operator keeps.
        commission: BasisPoints,
        /// Stake of the operator.
        amount: Amount,
    },
    /// Changes the name or the commission of a validator. Only its operator can do this.
    EditValidator {
        /// The validator.
        validator: Address,
        /// New name.
        #[serde(deserialize_with = "required_option")]
        name: Option<Moniker>,
        /// New commission.
        #[serde(deserialize_with = "required_option")]
        commission: Option<BasisPoints>,
    },
    /// Makes a jailed or inactive validator a candidate again. Only its operator can do this.
    Unjail {
        /// The validator.
        validator: Address,
    },
    /// Bonds tokens of the sender to a validator.
    Delegate {
        /// The validator.
        validator: Address,
        /// The amount.
        amount: Amount,
    },
    /// Starts the unbonding of delegated tokens.
    Undelegate {
        /// The validator.
        validator: Address,
        /// The amount; `None` for all stake that can be moved.
        #[serde(deserialize_with = "required_option")]
        amount: Option<Amount>,
    },
    /// Moves delegated tokens to another validator without unbonding them.
    Redelegate {
        /// The validator that has the stake.
        source: Address,
        /// The validator that receives it.
        destination: Address,
        /// The amount; `None` for all stake that can be moved.
        #[serde(deserialize_with = "required_option")]
        amount: Option<Amount>,
    },
    /// Pays the rewards of all delegations of the sender.
    WithdrawRewards,
}

/// Name and consensus key of a new validator, with the key's consent to an operator.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct Registration {
    /// Display name.
    pub name: Moniker,
    /// Consensus key. Its address identifies the validator.
    pub key: PublicKey,
    /// Account that manages the validator.
    pub operator: Address,
    /// Signature of the consensus key over the other fields. It proves possession of the key, and
    /// keeps a third party from registering the key under another operator.
    pub signature: Signature,
}

impl Registration {
    /// Signs a registration with the consensus key.
    pub fn sign(genesis: GenesisHash, name: Moniker, key: &SecretKey, operator: Address) -> Self {
        let public_key = key.public_key();
        Self {
            signature: key.sign(&sign_bytes(genesis, &name, &public_key, operator)),
            name,
            key: public_key,
            operator,
        }
    }

    /// Reports whether the key is strong and has signed the registration for this network.
    pub fn is_valid(&self, genesis: GenesisHash) -> bool {
        let message = sign_bytes(genesis, &self.name, &self.key, self.operator);
        self.key.check_strength().is_ok() && self.key.verify(&message, &self.signature).is_ok()
    }
}

fn sign_bytes(
    genesis: GenesisHash,
    name: &Moniker,
    key: &PublicKey,
    operator: Address,
) -> SignBytes {
    SignBytes::from_fields(Purpose::Registration, &(genesis, name, key, operator))
}

/// Fields of a validator in genesis, which its key signs together.
#[derive(Debug, Clone, Copy, BorshSerialize)]
pub struct GentxFields<'a> {
    /// Id of the chain.
    pub chain_id: &'a str,
    /// Consensus key.
    pub key: PublicKey,
    /// Display name.
    pub name: &'a str,
    /// Bonded stake.
    pub stake: Amount,
    /// Account that owns the stake; `None` for the address of the key.
    pub operator: Option<Address>,
    /// Part of the rewards that the operator keeps.
    pub commission: BasisPoints,
}

impl GentxFields<'_> {
    /// Returns the message that the key signs.
    pub fn sign_bytes(&self) -> SignBytes {
        SignBytes::from_fields(Purpose::Gentx, self)
    }
}
