//! Files of a `CometBFT` home directory, derived from those of Pyralog.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use pyralog_genesis::{Genesis, format_time};
use pyralog_primitives::text::encode_hex;
use pyralog_primitives::{PublicKey, SecretKey};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::convert::{EVIDENCE_BYTES_MAX, block_bytes_max, consensus_address};

/// Returns `config/genesis.json`. Its `app_state` names our genesis hash, which `InitChain` compares.
pub fn cometbft_genesis(genesis: &Genesis) -> String {
    let validators = genesis.validators().iter().map(|validator| {
        json!({
            "name": validator.name.as_str(),
            "address": address_json(&validator.public_key),
            "pub_key": key_json(&validator.public_key),
            "power": validator.power(),
        })
    });
    let period = genesis
        .parameters()
        .evidence_period(genesis.membership())
        .get();
    let document = json!({
        "genesis_time": format_time(genesis.time()),
        "chain_id": genesis.chain_id().as_str(),
        "initial_height": "1",
        "consensus_params": {
            "block": { "max_bytes": block_bytes_max(genesis).to_string(), "max_gas": "-1" },
            "evidence": {
                "max_age_num_blocks": genesis.parameters().evidence_age_blocks_max,
                "max_age_duration": format!("{period}000000"),
                "max_bytes": EVIDENCE_BYTES_MAX.to_string(),
            },
            "validator": { "pub_key_types": ["ed25519"] },
            "version": { "app": "0" },
        },
        "validators": validators.collect::<Vec<_>>(),
        "app_hash": "",
        "app_state": { "genesis": genesis.hash() },
    });
    format!("{document:#}\n")
}

/// Returns `config/priv_validator_key.json`, which has the secret key without encryption.
pub fn cometbft_validator_key(key: &SecretKey) -> Zeroizing<String> {
    let public = key.public_key();
    let pair = Zeroizing::new([&key.to_seed()[..], public.as_bytes()].concat());
    let secret = Zeroizing::new(BASE64_STANDARD.encode(&*pair));
    Zeroizing::new(format!(
        "{{\"address\":{},\"pub_key\":{},\"priv_key\":{{\"type\":\"tendermint/PrivKeyEd25519\",\"value\":\"{}\"}}}}\n",
        address_json(&public),
        key_json(&public),
        *secret
    ))
}

fn address_json(key: &PublicKey) -> Value {
    encode_hex(&consensus_address(key)).to_uppercase().into()
}

fn key_json(key: &PublicKey) -> Value {
    json!({ "type": "tendermint/PubKeyEd25519", "value": BASE64_STANDARD.encode(key.as_bytes()) })
}
