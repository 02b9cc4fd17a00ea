//! `pyralog keys new|import|export`: the commands that read or print secrets.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use pyralog_keys::{
    DerivationPath, EncryptOptions, EncryptRandomness, KdfCost, Keystore, Mnemonic, Password,
    derive_key,
};
use pyralog_primitives::SecretKey;
use pyralog_primitives::text::encode_hex;
use serde::Serialize;
use zeroize::Zeroizing;

use super::key_view::KeyView;
use crate::args::{DerivationOptions, ExportKey, ImportKey, MnemonicLength, NewKey};
use crate::error::CliError;
use crate::key_name::KeyName;
use crate::keyring::{Keyring, StagedKey};
use crate::password::{self, Purpose};
use pyralog_terminal::Console;
use pyralog_terminal::ConsoleError;
use pyralog_terminal::input::{self, STDIN};

/// Number of words in a row of a printed mnemonic.
const WORDS_PER_ROW: usize = 6;

#[derive(Serialize)]
struct NewView<'a> {
    #[serde(flatten)]
    key: KeyView<'a>,
    mnemonic: &'a str,
}

pub(super) fn new(args: &NewKey, keyring: &Keyring, console: &Console) -> Result<(), CliError> {
    keyring.check_name_available(&args.name)?;
    let file = args.password.password_file.as_ref();
    let password = password::get(console, file, args.name.as_str(), Purpose::Encrypt)?;
    let mnemonic = generate_mnemonic(args.words)?;
    let staged = stage(&mnemonic, &args.derivation, &args.name, &password, keyring)?;
    // Printed before the key file gets its name: a key whose mnemonic was not printed
    // could not be recovered.
    print_new_key(&staged, &mnemonic, console).map_err(|error| match error {
        CliError::Console(ConsoleError::Stdout(error)) => CliError::MnemonicNotShown(error),
        other => other,
    })?;
    staged.publish()?;
    console.warn(
        "write the mnemonic on paper now. It is not shown again. It is the\n\
         only way to recover the key without the file and its password. Anyone who has\n\
         it controls the key.",
    );
    Ok(())
}

/// Creates a key without a mnemonic.
pub(super) fn stage_random(
    name: &KeyName,
    password: &Password,
    keyring: &Keyring,
) -> Result<(StagedKey, SecretKey), CliError> {
    let secret = random_key()?;
    let mut random = [0; EncryptRandomness::BYTES];
    getrandom::fill(&mut random).map_err(CliError::Randomness)?;
    let options = EncryptOptions {
        path: None,
        description: "".parse().expect("a description may be empty"),
        cost: KdfCost::DEFAULT,
        randomness: EncryptRandomness::from_bytes(&random),
    };
    Ok((
        keyring.stage(name, Keystore::encrypt(&secret, password, options)?)?,
        secret,
    ))
}

pub(super) fn random_key() -> Result<SecretKey, CliError> {
    let mut seed = Zeroizing::new([0; SecretKey::SEED_BYTES]);
    getrandom::fill(seed.as_mut_slice()).map_err(CliError::Randomness)?;
    Ok(SecretKey::from_seed(&seed))
}

fn print_new_key(
    staged: &StagedKey,
    mnemonic: &Mnemonic,
    console: &Console,
) -> Result<(), CliError> {
    let phrase = mnemonic.to_phrase();
    let key = KeyView::of(&staged.key);
    let mut text = Zeroizing::new(String::with_capacity(4096));
    text.push_str(&key.to_text());
    text.push_str("mnemonic\n");
    write_numbered_words(&mut text, &phrase);
    let mnemonic = &phrase;
    Ok(console.print(&text, &NewView { key, mnemonic })?)
}

/// Writes the numbered words of a mnemonic, in rows that fit 80 columns. Allocates no
/// memory, because a copy of the words would remain in it.
fn write_numbered_words(text: &mut String, phrase: &str) {
    for (index, word) in phrase.split(' ').enumerate() {
        let number = index + 1;
        // A word has at most eight letters.
        let written = if number.is_multiple_of(WORDS_PER_ROW) {
            writeln!(text, "{number:>4} {word}")
        } else {
            write!(text, "{number:>4} {word:<8}")
        };
        written.expect("writing to a string cannot fail");
    }
}

fn generate_mnemonic(words: MnemonicLength) -> Result<Mnemonic, CliError> {
    let mut entropy = Zeroizing::new([0; 32]);
    getrandom::fill(entropy.as_mut_slice()).map_err(CliError::Randomness)?;
    let bytes = match words {
        MnemonicLength::Twelve => 16,
        MnemonicLength::TwentyFour => 32,
    };
    Ok(Mnemonic::from_entropy(&entropy[..bytes])?)
}

/// Derives a key and encrypts it to a temporary file.
fn stage(
    mnemonic: &Mnemonic,
    origin: &DerivationOptions,
    name: &KeyName,
    password: &Password,
    keyring: &Keyring,
) -> Result<StagedKey, CliError> {
    let path = DerivationPath::account(origin.account);
    let secret = derive_key(&mnemonic.to_seed(""), &path);
    let mut random = [0; EncryptRandomness::BYTES];
    getrandom::fill(&mut random).map_err(CliError::Randomness)?;
    let options = EncryptOptions {
        path: Some(path),
        description: origin.description.clone(),
        cost: KdfCost::DEFAULT,
        randomness: EncryptRandomness::from_bytes(&random),
    };
    keyring.stage(name, Keystore::encrypt(&secret, password, options)?)
}

pub(super) fn import(
    args: &ImportKey,
    keyring: &Keyring,
    console: &Console,
) -> Result<(), CliError> {
    keyring.check_name_available(&args.name)?;
    let staged = match &args.keystore {
        Some(file) => import_keystore(args, file, keyring, console)?,
        None => import_mnemonic(args, keyring, console)?,
    };
    let key = staged.publish()?;
    let view = KeyView::of(&key);
    Ok(console.print(&view.to_text(), &view)?)
}

fn import_mnemonic(
    args: &ImportKey,
    keyring: &Keyring,
    console: &Console,
) -> Result<StagedKey, CliError> {
    let file = args.password.password_file.as_ref();
    let mnemonic = read_mnemonic(file, console)?;
    let password = password::get(console, file, args.name.as_str(), Purpose::Encrypt)?;
    stage(&mnemonic, &args.derivation, &args.name, &password, keyring)
}

/// Reads the mnemonic from a terminal prompt, without echo, or from standard input.
fn read_mnemonic(password_file: Option<&PathBuf>, console: &Console) -> Result<Mnemonic, CliError> {
    use std::io::{IsTerminal, stdin};

    if stdin().is_terminal() {
        return Ok(password::prompt("Mnemonic (not shown): ")?.parse()?);
    }
    check_stdin(password_file)?;
    let text = input::read_text(console, STDIN.as_ref(), Mnemonic::PHRASE_BYTES_MAX)?;
    Ok(text.parse()?)
}

fn import_keystore(
    args: &ImportKey,
    file: &Path,
    keyring: &Keyring,
    console: &Console,
) -> Result<StagedKey, CliError> {
    let password_file = args.password.password_file.as_ref();
    if input::is_stdin(file) {
        check_stdin(password_file)?;
    }
    let bytes = input::read(console, file, Keystore::FILE_BYTES_MAX)?;
    let keystore = Keystore::from_json(&bytes).map_err(|problem| CliError::Keystore {
        path: input::display_name(file).into(),
        problem,
    })?;
    // Checks the password now, rather than when the key is needed.
    let password = password::get(console, password_file, args.name.as_str(), Purpose::Decrypt)?;
    let staged = keyring.stage(&args.name, keystore)?;
    staged.key.unlock(&password)?;
    Ok(staged)
}

fn check_stdin(password_file: Option<&PathBuf>) -> Result<(), CliError> {
    match password_file {
        Some(path) if input::is_stdin(path) => Err(ConsoleError::StdinTwice.into()),
        _ => Ok(()),
    }
}

#[derive(Serialize)]
struct SeedView<'a> {
    seed: &'a str,
}

pub(super) fn export(
    args: &ExportKey,
    keyring: &Keyring,
    console: &Console,
) -> Result<(), CliError> {
    let key = keyring.load(&args.name)?;
    if !args.unencrypted {
        return Ok(console.print_raw(key.keystore.to_json().as_bytes())?);
    }
    if !args.yes {
        return Err(CliError::NeedsConfirmation);
    }
    let file = args.password.password_file.as_ref();
    let password = password::get(console, file, args.name.as_str(), Purpose::Decrypt)?;
    let seed = key.unlock(&password)?.to_seed();
    let seed = Zeroizing::new(encode_hex(&*seed));
    console.warn("this is the secret key: whoever has it can sign as its owner");
    Ok(console.print(&seed, &SeedView { seed: &seed })?)
}
