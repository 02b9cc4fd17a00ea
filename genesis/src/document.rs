//! Writes genesis documents: the text of a new network, and entries to append.
//!
//! [`crate::Genesis::parse`] reads the result once it has a validator.

use std::fmt::Write;

use pyralog_primitives::{Address, Amount, BasisPoints, PublicKey, Signature, TimestampMs};

use crate::consensus::ConsensusKind;
use crate::encoding::FORMAT;
use crate::limits::{Limit, PARAMETER_LIMITS};
use crate::membership::MembershipKind;
use crate::names::{ChainId, ValidatorName};
use crate::quantity::Unit;
use crate::time::format_time;

/// Required settings of a new network.
#[derive(Clone, Debug)]
pub struct NewDocument {
    /// Id of the chain.
    pub chain_id: ChainId,
    /// Genesis time.
    pub time: TimestampMs,
    /// Consensus kind.
    pub consensus: ConsensusKind,
    /// Kind of membership; `None` if the validators are fixed.
    pub membership: Option<MembershipKind>,
}

/// Returns the text of a new document, with every default as a comment. It has no
/// validators: append an entry for each.
pub fn new_document(new: &NewDocument) -> String {
    let NewDocument {
        chain_id,
        time,
        consensus,
        membership,
    } = new;
    let time = format_time(*time);
    let mut text = format!(
        "\
# The genesis of the network {chain_id}. Every participant uses the same one:
# its hash is the name of the network. Lines that begin with # are comments;
# values in them are the defaults.

format = {FORMAT}
chain_id = \"{chain_id}\"
time = \"{time}\"

[consensus]
kind = \"{consensus}\"
"
    );
    write_limits(&mut text, consensus.limits());
    text.push_str("\n[parameters]\n");
    write_limits(&mut text, &PARAMETER_LIMITS);
    if let Some(kind) = membership {
        text.extend(["\n[membership]\nkind = \"", kind.as_str(), "\"\n"]);
        write_limits(&mut text, kind.limits());
        text.push_str(
            "
[bounds]
# Narrower limits for changes by governance: the minimum and the maximum, as in
#   voting_period = [\"1d\", \"14d\"]
",
        );
    }
    text.push_str(
        "
[network]
# Peers that a new node asks first. They are not part of the hash.
# bootstrap = [\"KEY@203.0.113.7:26656\"]

# Below: an [[accounts]] entry for each account that begins with tokens, and a
# [[validators]] entry for each validator.
",
    );
    text
}

fn write_limits(text: &mut String, limits: &[Limit]) {
    for limit in limits {
        let Limit {
            key,
            description: about,
            ..
        } = limit;
        let (min, max, default) = (limit.min(), limit.max(), limit.default().to_toml());
        let range = match limit.unit {
            Unit::Choice(names) => format!("One of: {}", names.join(", ")),
            _ => format!("From {min} to {max}"),
        };
        write!(text, "\n# {about}.\n# {range}.\n# {key} = {default}\n")
            .expect("a string accepts every text");
    }
}

/// Returns the entry of an account.
pub fn account_entry(address: &Address, balance: Amount) -> String {
    format!("\n[[accounts]]\naddress = \"{address}\"\nbalance = \"{balance}\"\n")
}

/// Returns the lines that a membership adds to the entry of a validator.
pub fn operator_lines(operator: Option<Address>, commission: BasisPoints) -> String {
    let operator = operator.map(|operator| format!("operator = \"{operator}\"\n"));
    let commission =
        (commission > BasisPoints::ZERO).then(|| format!("commission = \"{commission}\"\n"));
    operator.into_iter().chain(commission).collect()
}

/// Returns the entry of a validator.
pub fn validator_entry(
    name: &ValidatorName,
    public_key: &PublicKey,
    stake: Amount,
    possession: &Signature,
) -> String {
    // The only characters allowed in names that TOML strings must escape.
    let name = name.as_str().replace('\\', "\\\\").replace('"', "\\\"");
    format!(
        "
[[validators]]
name = \"{name}\"
public_key = \"{public_key}\"
stake = \"{stake}\"
possession = \"{possession}\"
"
    )
}
