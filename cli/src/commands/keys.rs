//! `pyralog keys list|show|sign|verify|possession`.

use pyralog_primitives::{PublicKey, SignBytes, Signature};
use serde::Serialize;

use super::key_view::KeyView;
use crate::args::{Payload, ProvePossession, ShowKey, SignText, VerifyText};
use crate::error::CliError;
use crate::key_name::KeyRef;
use crate::keyring::{Keyring, StoredKey};
use crate::password::{self, Purpose};
use pyralog_terminal::Exit;
use pyralog_terminal::{Console, format_table};

/// Maximum size of a text to sign. It is in memory twice; for larger files, sign the
/// hash.
const TEXT_BYTES_MAX: usize = 16 * 1024 * 1024;

pub(super) fn list(keyring: &Keyring, console: &Console) -> Result<(), CliError> {
    let keys = keyring.list()?;
    if keys.is_empty() {
        let directory = keyring.directory().display();
        console.info(format_args!(
            "no keys in {directory}; create one with: pyralog keys new NAME"
        ));
    }
    let good: Vec<&StoredKey> = keys.iter().flatten().collect();
    let views: Vec<KeyView<'_>> = good.iter().map(|key| KeyView::of(key)).collect();
    console.print(&list_text(&views), &views)?;
    let unreadable: Vec<&CliError> = keys.iter().filter_map(|key| key.as_ref().err()).collect();
    for error in &unreadable {
        console.error(error);
    }
    match unreadable.len() {
        0 => Ok(()),
        count => Err(CliError::SomeKeysUnreadable { count }),
    }
}

fn list_text(views: &[KeyView<'_>]) -> String {
    let width = views.iter().map(|view| view.name.len()).max().unwrap_or(0);
    let lines = views.iter().map(|view| {
        let (name, address, description) = (view.name, view.address, view.description);
        format!("{name:width$}  {address}  {description}")
            .trim_end()
            .to_owned()
            + "\n"
    });
    lines.collect()
}

pub(super) fn show(args: &ShowKey, keyring: &Keyring, console: &Console) -> Result<(), CliError> {
    let key = keyring.load(&args.name)?;
    let view = KeyView::of(&key);
    if args.public_key {
        Ok(console.print(&view.public_key.to_string(), &view.public_key)?)
    } else if args.address {
        Ok(console.print(&view.address.to_string(), &view.address)?)
    } else {
        Ok(console.print(&view.to_text(), &view)?)
    }
}

#[derive(Serialize)]
struct SignatureView<'a> {
    name: &'a str,
    public_key: PublicKey,
    signature: Signature,
}

pub(super) fn sign(args: &SignText, keyring: &Keyring, console: &Console) -> Result<(), CliError> {
    let key = keyring.load(&args.name)?;
    let file = args.password.password_file.as_ref();
    args.payload.source().check_stdin(file)?;
    let message = read_message(&args.payload, console)?;
    let password = password::get(console, file, key.name.as_str(), Purpose::Decrypt)?;
    let signature = key.unlock(&password)?.sign(&message);
    let signed = SignatureView {
        name: key.name.as_str(),
        public_key: key.keystore.public_key(),
        signature,
    };
    Ok(console.print(&signature.to_string(), &signed)?)
}

#[derive(Serialize)]
struct VerificationView {
    valid: bool,
    public_key: PublicKey,
}

pub(super) fn verify(
    args: &VerifyText,
    keyring: &Keyring,
    console: &Console,
) -> Result<Exit, CliError> {
    let public_key = match &args.key {
        KeyRef::Key(key) => *key,
        KeyRef::Name(name) => keyring.load(name)?.keystore.public_key(),
        KeyRef::Address(address) => keyring.find(address)?.keystore.public_key(),
    };
    // Anyone can create a valid signature for a key of small order.
    public_key.check_strength()?;
    let message = read_message(&args.payload, console)?;
    let outcome = public_key.verify(&message, &args.signature);
    let checked = VerificationView {
        valid: outcome.is_ok(),
        public_key,
    };
    match outcome {
        Ok(()) => {
            let text = format!("valid signature of key {public_key}");
            console.print(&text, &checked)?;
            Ok(Exit::Ok)
        }
        Err(bad) => {
            console.print("", &checked)?;
            Err(CliError::InvalidSignature(bad))
        }
    }
}

/// Returns the bytes to sign or verify.
fn read_message(payload: &Payload, console: &Console) -> Result<SignBytes, CliError> {
    let bytes = payload.source().read(console, TEXT_BYTES_MAX)?;
    Ok(SignBytes::text(&bytes))
}

#[derive(Serialize)]
struct PossessionView<'a> {
    chain_id: &'a str,
    public_key: PublicKey,
    possession: Signature,
}

pub(super) fn possession(
    args: &ProvePossession,
    keyring: &Keyring,
    console: &Console,
) -> Result<(), CliError> {
    let key = keyring.load(&args.name)?;
    let file = args.password.password_file.as_ref();
    let password = password::get(console, file, key.name.as_str(), Purpose::Decrypt)?;
    let public_key = key.keystore.public_key();
    let message = SignBytes::proof_of_possession(args.chain_id.as_str(), &public_key);
    let possession = key.unlock(&password)?.sign(&message);
    let possessed = PossessionView {
        chain_id: args.chain_id.as_str(),
        public_key,
        possession,
    };
    let text = format_table(&[("public key", &public_key), ("possession", &possession)]);
    Ok(console.print(&text, &possessed)?)
}
