//! Exit codes of errors; [`Exit`] defines their meaning.

use pyralog_keys::KeystoreError;
use pyralog_light::{LightError, ProviderError};
use pyralog_mirror::MirrorError;
use pyralog_multisite::GossipError;
use pyralog_safety::guard::ImportError;
use pyralog_session::AcceptClockError;
use pyralog_terminal::{CommandError, Exit};

use crate::commands::light_client::LightClientError;
use crate::commands::snapshot::SnapshotError;
use crate::endpoint::UrlSource;
use crate::error::CliError;

impl CommandError for CliError {
    #[expect(clippy::too_many_lines, reason = "a table of all errors")]
    fn exit_code(&self) -> Exit {
        match self {
            Self::NoHome
            | Self::NoTerminal
            | Self::NeedsConfirmation
            | Self::KeyArgument(_)
            | Self::AmbiguousGuard { .. }
            | Self::UnknownHost(_)
            | Self::MemberOfCluster { .. }
            | Self::GossipCounter(_)
            | Self::MembershipWithWork
            | Self::SharedProofOptions
            | Self::KeyLength { .. }
            | Self::LongMemberName(_)
            | Self::MemberOfOtherNetwork { .. }
            | Self::InvalidCursorFile(_)
            | Self::InvalidTime(_) => Exit::Usage,
            Self::Access(error) if error.is_usage() => Exit::Usage,
            Self::GuardInUse { .. }
            | Self::LogInUse(_)
            | Self::DatabaseInUse(_)
            | Self::DatabaseServed(_) => Exit::InUse,
            Self::ServeDatabase(problem) | Self::AcceptClock(AcceptClockError::Open(problem))
                if problem.is_in_use() =>
            {
                Exit::InUse
            }
            Self::Zk(error) => error.exit_code(),
            Self::Guard { problem, .. } => exit_of_guard(problem),
            Self::Import(problem) => exit_of_import(problem),
            Self::OpenDatabase(problem)
            | Self::ServeDatabase(pyralog_session::OpenError::Rows(problem)) => {
                exit_of_database(problem)
            }
            Self::CopyDatabase(problem) => exit_of_copy(problem),
            Self::InvalidNodeUrl { origin, .. } => exit_of_origin(origin),
            Self::NoEndpointFile { .. }
            | Self::UnexpectedSqlResponse
            | Self::Connect { .. }
            | Self::Authority { .. }
            | Self::NotMonitored(_)
            | Self::WitnessUnreachable { .. }
            | Self::LightClient(LightClientError::Light(LightError::Provider(
                ProviderError::Unreachable(_),
            )))
            | Self::ConnectionLost { .. }
            | Self::Gossip(GossipError::Connection(_))
            | Self::GossipSite {
                problem: GossipError::Connection(_),
                ..
            }
            | Self::Mirror(MirrorError::Connection { .. }) => Exit::Unavailable,
            Self::Node(problem)
            | Self::AuditNeedsNode(problem)
            | Self::SubscriptionLost { problem, .. } => problem.exit_code(),
            Self::Send(problem) => problem.exit_code(),
            Self::Console(problem) => problem.exit_code(),
            Self::MnemonicNotShown(_)
            | Self::SomeKeysUnreadable { .. }
            | Self::GuardFile(_)
            | Self::NoAdminToken(_)
            | Self::Runtime(_)
            | Self::Randomness(_)
            | Self::ServeDatabase(_)
            | Self::CreateDirectory { .. }
            | Self::Certificates { .. }
            | Self::InvalidLog { .. }
            | Self::Access(_)
            | Self::Member(_)
            | Self::ReadDatabase(_)
            | Self::Snapshot(SnapshotError::Disk(_))
            | Self::VerifyDatabase(_) => Exit::Io,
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
            | Self::Mnemonic(_)
            | Self::Unlock { .. }
            | Self::OutOfMemory(_)
            | Self::InvalidSignature(_)
            | Self::GenesisMismatch { .. }
            | Self::NotFound { .. }
            | Self::NoMembership
            | Self::Shielded(_)
            | Self::Proving(_)
            | Self::Rollup(_)
            | Self::Auction(_)
            | Self::Storage(_)
            | Self::LightClient(_)
            | Self::Snapshot(_)
            | Self::AbciQuery { .. }
            | Self::Range(_)
            | Self::NoStatement(_)
            | Self::Timelock(_)
            | Self::TreasuryTooLow { .. }
            | Self::Parameter { .. }
            | Self::ConsensusParameter { .. }
            | Self::InvalidJsonFile { .. }
            | Self::InvalidEvidence { .. }
            | Self::InvalidResponse { .. }
            | Self::ProofMismatch
            | Self::OtherDocument { .. }
            | Self::NetworkChanged { .. }
            | Self::Listen { .. }
            | Self::NoDatabase { .. }
            | Self::SqlEndpoint { .. }
            | Self::SqlVariables(_)
            | Self::AcceptClock(_)
            | Self::LoginRefused { .. }
            | Self::Statement { .. }
            | Self::NothingToTamper { .. }
            | Self::Tamper(_)
            | Self::NoSuchRow { .. }
            | Self::Proof(_)
            | Self::InvalidTreeHead(_)
            | Self::Monitor(_)
            | Self::OtherNetwork { .. }
            | Self::NoMember(_)
            | Self::ChangeCluster(_)
            | Self::Ids(_)
            | Self::UnknownSigner { .. }
            | Self::NoKnownSigner(_)
            | Self::LogFull(_)
            | Self::NotCosigned { .. }
            | Self::Gossip(_)
            | Self::GossipSite { .. }
            | Self::NotConverged
            | Self::TrustedCertificates { .. }
            | Self::Mirror(_) => Exit::Runtime,
        }
    }

    fn is_broken_pipe(&self) -> bool {
        matches!(self, Self::Console(error) if error.is_broken_pipe())
            || matches!(self, Self::Zk(error) if error.is_broken_pipe())
    }
}

/// Returns the exit code of an invalid node URL, which depends on its source.
const fn exit_of_origin(origin: &UrlSource) -> Exit {
    match origin {
        UrlSource::File(_) => Exit::Io,
        UrlSource::Flag | UrlSource::Variable | UrlSource::Default => Exit::Usage,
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

const fn exit_of_database(problem: &pyralog_pyramid::OpenError) -> Exit {
    use pyralog_pyramid::OpenError::{Missing, Random, Read, Store};
    match problem {
        Missing { .. } => Exit::Runtime,
        Store(problem) => exit_of_store(problem),
        Read(_) | Random(_) => Exit::Io,
    }
}

const fn exit_of_store(problem: &pyralog_kv::OpenError) -> Exit {
    use pyralog_kv::OpenError;
    match problem {
        OpenError::InUse { .. } => Exit::InUse,
        OpenError::NotAStore { .. }
        | OpenError::WrongId { .. }
        | OpenError::NewerFormat { .. }
        | OpenError::OlderFormat { .. }
        | OpenError::WrongKind { .. } => Exit::Runtime,
        OpenError::CorruptFile { .. }
        | OpenError::LostWrites { .. }
        | OpenError::Io { .. }
        | OpenError::Read(_)
        | OpenError::Interrupted { .. } => Exit::Io,
    }
}

const fn exit_of_copy(problem: &pyralog_kv::CheckpointError) -> Exit {
    match problem {
        pyralog_kv::CheckpointError::Exists { .. } => Exit::Runtime,
        _ => Exit::Io,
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
