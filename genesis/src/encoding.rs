//! Canonical encoding of a genesis.
//!
//! The hashed part comes first: everything that all participants must agree on. The
//! bootstrap peers follow and are not hashed. Accounts and validators are sorted by
//! address without duplicates, so a genesis has exactly one encoding. Decoding applies
//! the same rules as parsing.

use std::io::{Error, ErrorKind, Read, Result, Write};

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::codec::{BoundError, Canonical, List};
use pyralog_primitives::validators::VALIDATOR_COUNT_MAX;
use pyralog_primitives::{Address, BasisPoints, PublicKey, Signature};

use crate::application::AbciApplication;
use crate::consensus::Consensus;
use crate::genesis::{
    ACCOUNT_COUNT_MAX, Account, BOOTSTRAP_COUNT_MAX, Genesis, GenesisParts, GenesisValidator,
};
use crate::membership::Membership;
use crate::names::{CHAIN_ID_BYTES_MAX, NAME_BYTES_MAX};
use crate::peer::{PEER_BYTES_MAX, PeerAddress};

/// Format version: `format` in a document, and the first byte of the encoding if the validators
/// are fixed.
pub(crate) const FORMAT: u8 = 1;
/// First byte of an encoding with a membership.
const FORMAT_WITH_MEMBERSHIP: u8 = 2;

const LENGTH_PREFIX_BYTES: usize = 4;
const AMOUNT_BYTES: usize = 16;
const PARAMETERS_BYTES: usize = 8 * 8 + 4 * AMOUNT_BYTES + 4;
const ACCOUNT_BYTES: usize = Address::BYTES + AMOUNT_BYTES;
const VALIDATOR_BYTES_MAX: usize =
    LENGTH_PREFIX_BYTES + NAME_BYTES_MAX + PublicKey::BYTES + AMOUNT_BYTES + Signature::BYTES;

impl Canonical for Genesis {
    const ENCODED_BYTES_MAX: usize = 1
        + (LENGTH_PREFIX_BYTES + CHAIN_ID_BYTES_MAX)
        + 8
        + Consensus::BYTES_MAX
        + PARAMETERS_BYTES
        + (1 + AbciApplication::BYTES_MAX)
        + (Membership::ENCODED_BYTES_MAX + VALIDATOR_COUNT_MAX * (1 + Address::BYTES + 2))
        + (LENGTH_PREFIX_BYTES + ACCOUNT_COUNT_MAX * ACCOUNT_BYTES)
        + (LENGTH_PREFIX_BYTES + VALIDATOR_COUNT_MAX * VALIDATOR_BYTES_MAX)
        + (LENGTH_PREFIX_BYTES + BOOTSTRAP_COUNT_MAX * (LENGTH_PREFIX_BYTES + PEER_BYTES_MAX));
}

/// Hashed part of a genesis: the encoding without the bootstrap peers.
pub(crate) struct HashedPart<'g>(pub(crate) &'g Genesis);

impl BorshSerialize for HashedPart<'_> {
    fn serialize<W: Write>(&self, writer: &mut W) -> Result<()> {
        let genesis = self.0;
        let format = match genesis.membership {
            None => FORMAT,
            Some(_) => FORMAT_WITH_MEMBERSHIP,
        };
        format.serialize(writer)?;
        genesis.chain_id.serialize(writer)?;
        genesis.time.serialize(writer)?;
        genesis.consensus.serialize(writer)?;
        genesis.parameters.serialize(writer)?;
        genesis.application.serialize(writer)?;
        genesis.accounts.serialize(writer)?;
        genesis.validators.serialize(writer)?;
        if let Some(membership) = &genesis.membership {
            membership.serialize(writer)?;
            for validator in &genesis.validators {
                (validator.operator, validator.commission).serialize(writer)?;
            }
        }
        Ok(())
    }
}

impl BorshSerialize for Genesis {
    fn serialize<W: Write>(&self, writer: &mut W) -> Result<()> {
        HashedPart(self).serialize(writer)?;
        self.bootstrap.serialize(writer)
    }
}

impl BorshDeserialize for Genesis {
    fn deserialize_reader<R: Read>(reader: &mut R) -> Result<Self> {
        let format = u8::deserialize_reader(reader)?;
        let is_known = matches!(format, FORMAT | FORMAT_WITH_MEMBERSHIP);
        check("genesis", "format is 1 or 2", is_known)?;
        let mut parts = GenesisParts {
            chain_id: BorshDeserialize::deserialize_reader(reader)?,
            time: BorshDeserialize::deserialize_reader(reader)?,
            consensus: BorshDeserialize::deserialize_reader(reader)?,
            parameters: BorshDeserialize::deserialize_reader(reader)?,
            application: BorshDeserialize::deserialize_reader(reader)?,
            accounts: read_accounts(reader)?,
            validators: read_validators(reader)?,
            membership: None,
            bootstrap: Vec::new(),
        };
        if format == FORMAT_WITH_MEMBERSHIP {
            parts.membership = Some(Membership::deserialize_reader(reader)?);
            for validator in &mut parts.validators {
                (validator.operator, validator.commission) =
                    <(Option<Address>, BasisPoints)>::deserialize_reader(reader)?;
            }
        }
        parts.bootstrap =
            List::<PeerAddress, BOOTSTRAP_COUNT_MAX>::deserialize_reader(reader)?.into_vec();
        Self::new(parts).map_err(|mistakes| Error::new(ErrorKind::InvalidData, mistakes))
    }
}

fn read_accounts<R: Read>(reader: &mut R) -> Result<Vec<Account>> {
    let accounts = List::<Account, ACCOUNT_COUNT_MAX>::deserialize_reader(reader)?;
    let ordered = accounts.is_sorted_by(|one, next| one.address < next.address);
    check("accounts", "stand in order of address, none twice", ordered)?;
    Ok(accounts.into_vec())
}

fn read_validators<R: Read>(reader: &mut R) -> Result<Vec<GenesisValidator>> {
    let validators = List::<GenesisValidator, VALIDATOR_COUNT_MAX>::deserialize_reader(reader)?;
    let ordered = validators.is_sorted_by(|one, next| one.address() < next.address());
    check(
        "validators",
        "stand in order of address, none twice",
        ordered,
    )?;
    Ok(validators.into_vec())
}

fn check(what: &'static str, rule: &'static str, holds: bool) -> Result<()> {
    if holds {
        Ok(())
    } else {
        Err(BoundError::Rule { what, rule }.into())
    }
}
