//! Golden tests of the encodings. A failure means that a format has changed: revert the
//! change, or introduce a new version and run with `PYRALOG_WRITE_GOLDEN=1`.

use std::fmt::Write;

use pyralog_primitives::SecretKey;
use pyralog_zk::groth16::encode_field;

use crate::notes::samples::{Wallets, to_action};
use crate::notes::*;

const PATH: &str = "testdata/golden.txt";

/// Returns keys, and a transfer of 3 from the first wallet to the second with all its random values.
fn golden() -> String {
    let mut wallets = Wallets::new(2);
    wallets.shield(0, 10);
    let transfer = wallets.build(0, &wallets.payment(1, 3, 1)).unwrap();
    let (action, key) = (to_action(&transfer), wallets.all[1].keys().viewing_key());
    let account = Keys::new(&WalletSeed::from_account_key(&SecretKey::from_seed(
        &[1; 32],
    )));
    let mut text = format!(
        "address {}\nviewing_key {}\n",
        key.address(),
        *key.to_text()
    );
    writeln!(text, "account_address {}", account.viewing_key().address()).unwrap();
    writeln!(text, "root {}", action.root).unwrap();
    writeln!(text, "external {}", encode_field(transfer.public.external)).unwrap();
    for (nullifier, output) in action.nullifiers.iter().zip(action.outputs) {
        writeln!(text, "nullifier {nullifier}").unwrap();
        writeln!(text, "output {} {}", output.commitment, output.ciphertext).unwrap();
    }
    text
}

#[test]
fn encodings_match_golden_file() {
    if std::env::var_os("PYRALOG_WRITE_GOLDEN").is_some() {
        std::fs::write(PATH, golden()).unwrap();
    }
    assert_eq!(golden(), std::fs::read_to_string(PATH).unwrap());
}
