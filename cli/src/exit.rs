//! Exit codes of errors; [`Exit`] defines their meaning.

use pyralog_keys::KeystoreError;
use pyralog_mirror::MirrorError;
use pyralog_multisite::MultisiteError;
use pyralog_safety::guard::ImportError;
use pyralog_terminal::{CommandError, Exit};

use crate::error::CliError;

impl CommandError for CliError {
    fn exit_code(&self) -> Exit {
        match self {
            Self::NoHome
            | Self::NoTerminal
            | Self::NeedsConfirmation
            | Self::KeyArgument(_)
            | Self::AmbiguousGuard { .. }
            | Self::MultisiteCounter(_)
            | Self::MembershipWithWork
            | Self::SharedProofOptions
            | Self::AbsenceInLocalTable
            | Self::KeyLength { .. }
            | Self::LongMemberName(_)
            | Self::MemberOfOtherNetwork { .. }
            | Self::MemberWithoutStake(_)
            | Self::InvalidCursorFile(_)
            | Self::InvalidTime(_) => Exit::Usage,
            Self::GuardInUse { .. } | Self::LogInUse(_) => Exit::InUse,
            Self::Sdk(error) => error.exit_code(),
            Self::Zk(error) => error.exit_code(),
            Self::Guard { problem, .. } => exit_of_guard(problem),
            Self::Import(problem) => exit_of_import(problem),
            Self::NoEndpointFile { .. }
            | Self::UnexpectedSqlResponse
            | Self::UnreadableCommand(_)
            | Self::Authority { .. }
            | Self::NotMonitored(_)
            | Self::WitnessUnreachable { .. }
            | Self::Multisite(MultisiteError::Connection(_))
            | Self::MultisiteSite {
                problem: MultisiteError::Connection(_),
                ..
            }
            | Self::Mirror(MirrorError::Connection { .. }) => Exit::Unavailable,
            Self::SubscriptionLost { problem, .. } => problem.exit_code(),
            Self::Console(problem) => problem.exit_code(),
            Self::MnemonicNotShown(_)
            | Self::SomeKeysUnreadable { .. }
            | Self::GuardFile(_)
            | Self::NoAdminToken(_)
            | Self::Runtime(_)
            | Self::Randomness(_)
            | Self::Certificates { .. }
            | Self::InvalidLog { .. } => Exit::Io,
            Self::MemberDir(_)
            | Self::InvalidGentx { .. }
            | Self::NewMistakes(_)
            | Self::NoChainId
            | Self::NoPeerList => Exit::Config,
            Self::Keystore { problem, .. } => exit_of_keystore(problem),
            Self::KeyExists { .. }
            | Self::RulesBeyondRelease { .. }
            | Self::NoSuchKey { .. }
            | Self::NoPeerAddress { .. }
            | Self::PeerOnOtherNetwork { .. }
            | Self::NoKeyForAddress(_)
            | Self::NoGuard { .. }
            | Self::Interchange { .. }
            | Self::WeakKey(_)
            | Self::Password(_)
            | Self::PasswordsDiffer
            | Self::UnexpectedCommand
            | Self::NoSharedRow(_)
            | Self::Mnemonic(_)
            | Self::Unlock { .. }
            | Self::OutOfMemory(_)
            | Self::InvalidSignature(_)
            | Self::NoMembership
            | Self::Shielded(_)
            | Self::Rollup(_)
            | Self::Auction(_)
            | Self::Storage(_)
            | Self::AbciQuery { .. }
            | Self::Range(_)
            | Self::Timelock(_)
            | Self::TreasuryTooLow { .. }
            | Self::Parameter { .. }
            | Self::ConsensusParameter { .. }
            | Self::InvalidJsonFile { .. }
            | Self::InvalidEvidence { .. }
            | Self::OtherDocument { .. }
            | Self::NetworkChanged { .. }
            | Self::SqlEndpoint { .. }
            | Self::SqlVariables(_)
            | Self::Proof(_)
            | Self::Monitor(_)
            | Self::NoMember(_)
            | Self::NoDataDir(_)
            | Self::ChangeCluster(_)
            | Self::Fence(_)
            | Self::LogFull(_)
            | Self::NotCosigned { .. }
            | Self::Multisite(_)
            | Self::MultisiteSite { .. }
            | Self::NotConverged
            | Self::NothingToReport
            | Self::NoNodeProgram(_)
            | Self::Mirror(_) => Exit::Runtime,
        }
    }

    fn is_broken_pipe(&self) -> bool {
        matches!(self, Self::Console(error) if error.is_broken_pipe())
            || matches!(self, Self::Zk(error) if error.is_broken_pipe())
    }
}

/// Distinguishes a corrupt file from an intact one that this program cannot use.
const fn exit_of_keystore(problem: &KeystoreError) -> Exit {
    match problem {
        KeystoreError::Foreign { .. }
        | KeystoreError::NewerVersion { .. }
        | KeystoreError::UnknownKdf { .. }
        | KeystoreError::UnknownCipher { .. }
        | KeystoreError::UnknownChecksum { .. }
        | KeystoreError::Cost(_) => Exit::Runtime,
        _ => Exit::Io,
    }
}

/// Distinguishes a corrupt guard from an intact one that this program cannot use.
const fn exit_of_guard(problem: &pyralog_safety::guard::OpenError) -> Exit {
    use pyralog_safety::guard::OpenError;
    match problem {
        OpenError::NotAGuard
        | OpenError::NewerVersion { .. }
        | OpenError::GenesisMismatch { .. }
        | OpenError::KeyMismatch { .. } => Exit::Runtime,
        OpenError::Damaged { .. } | OpenError::Disk(_) => Exit::Io,
    }
}

const fn exit_of_import(problem: &ImportError) -> Exit {
    match problem {
        ImportError::GenesisMismatch { .. } | ImportError::KeyMismatch { .. } => Exit::Runtime,
        ImportError::Poisoned | ImportError::Disk(_) => Exit::Io,
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Error, ErrorKind};
    use std::path::PathBuf;

    use pyralog_keys::{ForeignFile, PasswordError, UnlockError};
    use pyralog_terminal::ConsoleError;

    use super::*;

    fn keystore(problem: KeystoreError) -> CliError {
        CliError::Keystore {
            path: PathBuf::new(),
            problem,
        }
    }

    #[test]
    fn each_error_has_its_exit_code() {
        let denied = || Error::from(ErrorKind::PermissionDenied);
        for (error, code) in [
            (CliError::NoTerminal, 2),
            (CliError::NeedsConfirmation, 2),
            (ConsoleError::Stdout(denied()).into(), 74),
            (CliError::Password(PasswordError::Empty), 1),
            (CliError::PasswordsDiffer, 1),
            (
                CliError::Unlock {
                    name: "a".to_owned(),
                    problem: UnlockError::WrongPassword,
                },
                1,
            ),
            (CliError::NoChainId, 78),
            (CliError::NoPeerList, 78),
            (keystore(KeystoreError::ChecksumMismatch), 74),
            (keystore(KeystoreError::Truncated { bytes: 3 }), 74),
            (
                keystore(KeystoreError::Foreign {
                    kind: ForeignFile::Solana,
                }),
                1,
            ),
            (
                keystore(KeystoreError::NewerVersion {
                    found: "v2".to_owned(),
                }),
                1,
            ),
        ] {
            assert_eq!(error.exit_code().code(), code, "{error}");
        }
    }
}
