//! Keys and signatures of rollup accounts.

use ark_bn254::Fr;
use ark_ff::PrimeField;
use pyralog_primitives::rollup::{RollupKey, RollupOperation, RollupTransaction};
use pyralog_primitives::{Domain, Hash, PublicKey, SecretKey, Signature};

use super::{RollupSystem, Transition};
use crate::eddsa::{Attestation, AttestationKey, AttestationSecret};
use crate::poseidon::{Poseidon, Purpose};

/// Public data against which the signature of a transaction is verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignerData {
    /// Registered key of the sender.
    pub key: RollupKey,
    /// See [`pyralog_primitives::rollup::signing_context`].
    pub context: Hash,
}

impl RollupSystem {
    /// Reports whether a key is a valid point of large order.
    pub fn is_valid_key(self, key: RollupKey) -> bool {
        match self {
            Self::Snark => AttestationKey::from_bytes(*key.as_bytes()).is_ok(),
            Self::Stark => PublicKey::new(*key.as_bytes()).check_strength().is_ok(),
        }
    }

    /// Reports whether the signature of a transaction is valid.
    pub fn is_valid_signature(
        self,
        transaction: &RollupTransaction,
        signer: &SignerData,
        signature: &Signature,
    ) -> bool {
        let key = *signer.key.as_bytes();
        match self {
            Self::Snark => {
                let (key, signature) = (
                    AttestationKey::from_bytes(key),
                    Attestation::decode(signature.as_bytes()),
                );
                match (
                    key,
                    transaction_message(transaction, signer.context),
                    signature,
                ) {
                    (Ok(key), Some(message), Ok(signature)) => {
                        key.verify(message, &signature).is_ok()
                    }
                    _ => false,
                }
            }
            Self::Stark => PublicKey::new(key)
                .verify(&transaction.sign_bytes(signer.context), signature)
                .is_ok(),
        }
    }
}

/// Secret key of a rollup account. It follows from the key of its owner's account on the chain.
pub struct RollupSigner<'a>(Secret<'a>);

enum Secret<'a> {
    Snark(Box<AttestationSecret>),
    Stark(&'a SecretKey),
}

impl std::fmt::Debug for RollupSigner<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RollupSigner").finish_non_exhaustive()
    }
}

impl<'a> RollupSigner<'a> {
    /// Derives the key. In a STARK rollup it is the owner's key itself.
    pub fn new(system: RollupSystem, owner: &'a SecretKey) -> Self {
        Self(match system {
            RollupSystem::Snark => {
                let seed = Domain::RollupSeed.hash(&*owner.to_seed());
                Secret::Snark(Box::new(AttestationSecret::from_seed(seed.as_bytes())))
            }
            RollupSystem::Stark => Secret::Stark(owner),
        })
    }

    /// Returns the public key.
    pub fn key(&self) -> RollupKey {
        RollupKey::new(match &self.0 {
            Secret::Snark(secret) => secret.public().to_bytes(),
            Secret::Stark(secret) => *secret.public_key().as_bytes(),
        })
    }

    /// Signs a transaction; `None` if the circuit cannot represent it.
    pub fn sign(&self, transaction: &RollupTransaction, context: Hash) -> Option<Signature> {
        Some(match &self.0 {
            Secret::Snark(secret) => Signature::new(
                secret
                    .sign(transaction_message(transaction, context)?)
                    .encode(),
            ),
            Secret::Stark(secret) => secret.sign(&transaction.sign_bytes(context)),
        })
    }
}

fn transaction_message(transaction: &RollupTransaction, context: Hash) -> Option<Fr> {
    let transition = Transition::new(
        RollupSystem::Snark,
        &RollupOperation::Transaction(*transaction),
    )?;
    Some(message(&transition, context_element(context)))
}

/// Returns the message that the sender signs in a SNARK rollup.
pub(super) fn message(transition: &Transition, context: Fr) -> Fr {
    let hash = Poseidon::new(Purpose::RollupMessage).hash(&[transition.pack(), context]);
    hash.expect("the purpose has two inputs")
}

/// Returns the first 248 bits of a context.
pub(super) fn context_element(context: Hash) -> Fr {
    Fr::from_le_bytes_mod_order(&context.as_bytes()[..31])
}
