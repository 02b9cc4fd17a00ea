//! Verification of quorum certificates with the genesis document, independent of the
//! responses of nodes.

use std::fs;

use pyralog_genesis::{Consensus, Genesis};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{BlockId, GenesisHash, Height, TimestampMs};

use crate::net::directory::NetDirectory;
use crate::net::error::NetError;

/// Validators of a network. The genesis set is valid at every height.
#[derive(Debug)]
pub(super) struct Validators {
    genesis: GenesisHash,
    set: ValidatorSet,
    consensus: Consensus,
}

impl Validators {
    pub(super) fn from_genesis_file(directory: &NetDirectory) -> Result<Self, NetError> {
        let path = directory.genesis();
        let text = fs::read_to_string(&path).map_err(NetError::io("read", &path))?;
        let genesis = Genesis::parse(&text);
        let genesis = genesis.map_err(|mistakes| NetError::Document { path, mistakes })?;
        Ok(Self {
            genesis: genesis.hash(),
            set: genesis.validator_set(),
            consensus: *genesis.consensus(),
        })
    }

    /// Checks that the certificate makes this block final at this height.
    pub(super) fn check(
        &self,
        height: Height,
        block: BlockId,
        certificate: &Certificate,
    ) -> Result<(), String> {
        let (of, value) = (certificate.height(), certificate.block_id());
        if of != height || value != block {
            return Err(format!("it certifies block {value} at height {of}"));
        }
        // A test network never stands still for the recovery delay, so the time of the block does not matter.
        let rule = self
            .consensus
            .full_node_rule(certificate, TimestampMs::new(u64::MAX));
        let verified = certificate.verify(self.genesis, rule, &self.set);
        verified.map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::certificate::Signers;
    use pyralog_primitives::codec::List;
    use pyralog_primitives::{Hash, PublicKey, Round, SecretKey, Signature};

    use super::*;

    fn key(number: u8) -> SecretKey {
        SecretKey::from_seed(&[number; SecretKey::SEED_BYTES])
    }

    fn validators(genesis: u8) -> Validators {
        let member = |number| pyralog_primitives::validators::Validator {
            key: key(number).public_key(),
            power: pyralog_primitives::VotingPower::new(1),
        };
        Validators {
            consensus: Consensus::with_defaults(pyralog_genesis::ConsensusKind::Pbft),
            genesis: GenesisHash::new(Hash::new([genesis; 32])),
            set: ValidatorSet::new((0..4).map(member).collect()).unwrap(),
        }
    }

    fn block(byte: u8) -> BlockId {
        BlockId::new(Hash::new([byte; 32]))
    }

    /// Returns a certificate with the signatures of these validators.
    fn certificate(of: &Validators, who: &[u8]) -> Certificate {
        let keys: Vec<SecretKey> = who.iter().map(|number| key(*number)).collect();
        let signed = |public: &PublicKey| keys.iter().find(|key| key.public_key() == *public);
        let empty = Certificate::Quorum {
            height: Height::new(3),
            round: Round::FIRST,
            value: block(9),
            signers: Signers::of(&of.set, |member| signed(&member.key).is_some()),
            signatures: List::default(),
        };
        let bytes = empty.sign_bytes(of.genesis);
        let signatures: Vec<Signature> = of
            .set
            .iter()
            .filter_map(|member| Some(signed(&member.key)?.sign(&bytes)))
            .collect();
        match empty {
            Certificate::Quorum {
                height,
                round,
                value,
                signers,
                ..
            } => Certificate::Quorum {
                height,
                round,
                value,
                signers,
                signatures: List::new(signatures).unwrap(),
            },
            other => other,
        }
    }

    #[test]
    fn only_a_quorum_of_genesis_for_this_block_is_valid() {
        let (ours, others) = (validators(1), validators(2));
        let good = certificate(&ours, &[0, 1, 3]);

        assert_eq!(ours.check(Height::new(3), block(9), &good), Ok(()));
        for (height, id, certificate, wrong) in [
            (4, 9, &good, "height 3"),
            (3, 8, &good, "block 0909"),
            (3, 9, &certificate(&ours, &[0, 1]), "power 2 of 4"),
            (3, 9, &certificate(&others, &[0, 1, 3]), "signature"),
        ] {
            let error = ours
                .check(Height::new(height), block(id), certificate)
                .unwrap_err();
            assert!(error.contains(wrong), "{error}");
        }
    }
}
