//! Reasons why an action fails.

use pyralog_primitives::FailureCode;

use crate::overlay::StateError;

/// Declares the errors, each with its code, machine-readable reason and message.
macro_rules! action_errors {
    ($($code:literal $name:ident $reason:literal $message:literal,)*) => {
        /// Reason why an action failed. The sender still pays the fee.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
        pub enum ActionError {
            $(#[doc = concat!("Reason `", $reason, "`.")] #[error($message)] $name,)*
        }

        impl ActionError {
            /// All errors, in the order of their codes.
            pub const ALL: [Self; [$($code),*].len()] = [$(Self::$name),*];

            /// Returns the failure code used in receipts. Codes never change their meaning.
            pub fn code(self) -> FailureCode {
                FailureCode::new(match self {
                    $(Self::$name => $code,)*
                })
            }

            /// Returns the machine-readable reason. It never changes its meaning.
            pub fn reason(self) -> &'static str {
                match self {
                    $(Self::$name => $reason,)*
                }
            }
        }
    };
}

action_errors! {
    1 ComputeExceeded "compute_exceeded"
        "compute limit exceeded: raise compute_max",
    2 BalanceTooLow "balance_too_low"
        "insufficient balance: the amount exceeds the balance minus the reserved fee",
    3 ForeignNamespace "foreign_namespace"
        "the namespace belongs to another account",
    4 UnknownKey "unknown_key"
        "the key does not exist",
    5 UnknownJournal "unknown_journal"
        "the journal does not exist; open it first",
    6 ForeignJournal "foreign_journal"
        "this account may not write to the journal",
    7 JournalExists "journal_exists"
        "a journal with this name already exists",
    8 JournalFull "journal_full"
        "the journal is full",
    9 AlreadyNotarized "already_notarized"
        "this hash is already notarized",
    10 EntryCountMismatch "entry_count_mismatch"
        "the journal has another number of entries than the extension begins with",
    11 WrongJournalType "wrong_journal_type"
        "wrong type of journal: `append` needs one without a keeper, `extend` and `set_keeper` one with a keeper",
    12 UnsupportedAction "unsupported_action"
        "this network does not support the action; see [membership] in its genesis",
    13 BalanceBelowDeposit "balance_below_deposit"
        "insufficient balance: it does not cover the deposit for new state or for the proposal",
    14 InvalidRegistration "invalid_registration"
        "the consensus key is weak, or has not signed this registration for this network",
    15 ValidatorExists "validator_exists"
        "this consensus key is or was registered; create a new key",
    16 UnknownValidator "unknown_validator"
        "no such validator; use the address of its consensus key",
    17 NotOperator "not_operator"
        "the sender is not the operator of the validator",
    18 BelowDelegationMin "below_delegation_min"
        "the amount is below delegation_min",
    19 SelfStakeTooLow "self_stake_too_low"
        "the stake of the operator is below self_stake_min; delegate more",
    20 CommissionTooLow "commission_too_low"
        "the commission is below commission_min",
    21 CommissionRaisedTooFast "commission_raised_too_fast"
        "a commission may rise once a day, by at most commission_daily_increase_max",
    22 ValidatorTombstoned "validator_tombstoned"
        "the validator has double-signed and is excluded permanently",
    23 NotJailed "not_jailed"
        "the validator is a candidate already",
    24 StillJailed "still_jailed"
        "the jail time of the validator has not ended; retry later",
    25 TooManyCandidates "too_many_candidates"
        "the list of candidates is full; retry after the next block",
    26 TooManyDelegations "too_many_delegations"
        "the account delegates to 32 validators already; undelegate from one first",
    27 TooManyUnbondings "too_many_unbondings"
        "the account has 32 pending unbondings and redelegations; wait until one completes",
    28 NoDelegation "no_delegation"
        "the account has no such delegation",
    29 AmountExceedsDelegation "amount_exceeds_delegation"
        "the amount exceeds the delegation",
    30 RemainderTooSmall "remainder_too_small"
        "less than delegation_min would remain; move all of the delegation",
    31 RedelegationToSource "redelegation_to_source"
        "source and destination of the redelegation are the same",
    32 RedelegationPending "redelegation_pending"
        "redelegated stake cannot move again until its unbonding period ends",
    33 ValidatorDiluted "validator_diluted"
        "the validator was slashed too often to issue more shares; choose another",
    34 InvalidEvidenceSignature "invalid_evidence_signature"
        "the accused has not signed the evidence for this network",
    35 EvidenceWithoutConflict "evidence_without_conflict"
        "the two messages of the evidence do not conflict, or are out of order",
    36 ExpiredEvidence "expired_evidence"
        "the evidence has expired by both blocks and time, or is not from a past height",
    37 DuplicateEvidence "duplicate_evidence"
        "the offence is already recorded",
    38 AccusedNotValidator "accused_not_validator"
        "the accused was not a validator of this network at that height",
    39 NotMember "not_member"
        "the sender does not operate a member of the consortium",
    40 NoStake "no_stake"
        "the sender has no delegation, and so no vote",
    41 TooManyProposals "too_many_proposals"
        "too many proposals are open; wait until one is decided",
    42 UnknownProposal "unknown_proposal"
        "no such proposal",
    43 VotingClosed "voting_closed"
        "the voting period of the proposal has ended",
    44 UnknownParameter "unknown_parameter"
        "the network has no such parameter",
    45 ImmutableParameter "immutable_parameter"
        "governance cannot change this parameter",
    46 ParameterOutOfBounds "parameter_out_of_bounds"
        "the value is outside the bounds that genesis sets",
    47 ParameterInconsistent "parameter_inconsistent"
        "the value contradicts another parameter",
    48 TreasuryTooLow "treasury_too_low"
        "the amount exceeds the treasury",
    49 UpgradeHeightPassed "upgrade_height_passed"
        "the height of the upgrade has passed",
    50 NoUpgrade "no_upgrade"
        "no upgrade is scheduled",
    51 InvalidPower "invalid_power"
        "the voting power of a member must be from 1 to 2^52",
    52 OperatorExists "operator_exists"
        "this account operates a member already",
    53 TooManyMembers "too_many_members"
        "the consortium has 256 members already",
    54 LastMember "last_member"
        "the last member cannot be removed",
    55 UnknownStatement "unknown_statement"
        "the statement is not registered",
    56 InvalidPublicInputs "invalid_public_inputs"
        "the public inputs are malformed, or belong to another statement",
    57 InvalidProof "invalid_proof"
        "invalid proof for this statement and these public inputs",
    58 AlreadyVerified "already_verified"
        "the chain has already verified this claim",
    59 StatementExists "statement_exists"
        "a statement with this id is already registered",
    60 TooManyStatements "too_many_statements"
        "the registry has 1,024 statements already",
    61 InvalidVerifyingKey "invalid_verifying_key"
        "the verifying key is malformed, degenerate, or has the wrong number of inputs",
    62 DevelopmentKey "development_key"
        "anybody can forge proofs for this development key; only chains whose id begins with dev- accept it",
    63 UnknownRollup "unknown_rollup"
        "the rollup does not exist",
    64 RollupExists "rollup_exists"
        "a rollup with this name already exists",
    65 WrongStatementKind "wrong_statement_kind"
        "the statement is of the wrong kind for this action",
    66 InvalidPeriod "invalid_period"
        "a period must be from 1 second to 30 days; a reveal period at least 1 hour, except on development networks",
    67 LimitsTooLow "limits_too_low"
        "a full batch of this rollup would exceed transaction_bytes_max or block_compute_max",
    68 NoRollupAccount "no_rollup_account"
        "the account is not registered in the rollup",
    69 RollupAccountExists "rollup_account_exists"
        "the account is already registered in the rollup",
    70 InvalidRollupKey "invalid_rollup_key"
        "the key is malformed or weak, or belongs to the other proof system",
    71 RollupFull "rollup_full"
        "the rollup has reached its limit of accounts or of tokens",
    72 WrongBatchIndex "wrong_batch_index"
        "the batch is not the next one of the rollup",
    73 NotSequencer "not_sequencer"
        "only the sequencer may submit this batch; other accounts may submit only batches of requests, and only while a request is overdue",
    74 RequestMismatch "request_mismatch"
        "the deposits and forced withdrawals of the batch are not the oldest pending requests",
    75 RequestOverdue "request_overdue"
        "the batch omits an overdue request",
    76 InvalidBatch "invalid_batch"
        "the batch is empty or exceeds the capacity, or an amount, fee, nonce or account id is out of range",
    77 InvalidRollupSignature "invalid_rollup_signature"
        "a transaction of the batch has no valid signature",
    78 UnknownAuction "unknown_auction"
        "the auction does not exist",
    79 AuctionExists "auction_exists"
        "an auction with this name already exists",
    80 InvalidCollateral "invalid_collateral"
        "the collateral must be at least the reserve, and below 2^64 units",
    81 WrongAuctionPhase "wrong_auction_phase"
        "the action is not allowed in the current phase of the auction, or no bid is revealed",
    82 BidExists "bid_exists"
        "the account has already bid",
    83 NoBid "no_bid"
        "the account has no sealed bid in this auction",
    84 BidNotHighest "bid_not_highest"
        "the bid is not above the highest revealed one",
    85 BoundAbovePrice "bound_above_price"
        "no revealed bid is as high as the bound",
    86 EmptyJournal "empty_journal"
        "the journal has no entries",
    87 NoChallenge "no_challenge"
        "the auditor has no open challenge for this journal",
    88 InvalidOpening "invalid_opening"
        "the response does not open the sampled entries",
    89 ForeignLog "foreign_log"
        "the log belongs to another account",
    90 LogHeadMismatch "log_head_mismatch"
        "the batch does not begin at the head of the log",
    91 HeaderNotCanonical "header_not_canonical"
        "the header that the evidence calls canonical is not part of this chain",
    92 ApplicationError "application_error"
        "the ABCI application has returned an error code for the transaction",
    93 UnsupportedConsensus "unsupported_consensus"
        "unsupported consensus change: solo and pow are never allowed, raft only from raft, and proof of stake not from zoned",
    94 ConsensusChangeScheduled "consensus_change_scheduled"
        "another change of the consensus is scheduled; cancel it, or wait for its height",
    95 ConsensusChangeTooSoon "consensus_change_too_soon"
        "the consensus can change only more than 128 blocks after the proposal is executed",
    96 UnknownDatabase "unknown_database"
        "the shared database does not exist",
    97 DatabaseExists "database_exists"
        "a shared database with this name already exists",
    98 InvalidSqlCommand "invalid_sql_command"
        "the SQL command is malformed, or has a value or statement that the schema does not accept",
    99 SqlConflict "sql_conflict"
        "rows or definitions have changed since the command read them; retry the SQL transaction",
    100 SqlPermissionDenied "sql_permission_denied"
        "the sender is not a member of the database, or lacks a privilege",
    101 NotNullViolation "not_null_violation"
        "a row has NULL in a column that is NOT NULL",
    102 CheckViolation "check_violation"
        "a row violates a CHECK constraint",
    103 UniqueViolation "unique_violation"
        "a row violates a unique constraint",
    104 ForeignKeyViolation "foreign_key_violation"
        "a row violates a foreign key",
    105 SqlLimitExceeded "sql_limit_exceeded"
        "a key, a row, the schema or the number of changes exceeds a limit of shared databases",
    106 TooFewAttackers "too_few_attackers"
        "the signers of the forged header had at most a third of the power at that height, which deceives no light client",
    107 UpgradeTooSoon "upgrade_too_soon"
        "on a chain that forks, an upgrade must be more than 128 blocks after the proposal is executed",
    108 InvalidRulesVersion "invalid_rules_version"
        "an upgrade must keep the version of the rules, or raise it by one",
    109 ConsensusChangeTooLate "consensus_change_too_late"
        "the consensus can change at most 100,000,000 blocks ahead; check the height",
    110 NoConsensusChange "no_consensus_change" "no change of the consensus is scheduled",
    111 ZeroAddress "zero_address" "nobody has the key of the zero address; check the recipient",
}

impl ActionError {
    /// Returns the error with this code, or `None` for a code of a newer version.
    pub fn from_code(code: FailureCode) -> Option<Self> {
        Self::ALL.into_iter().find(|error| error.code() == code)
    }
}

/// Failure of an action, or an error of the state below it.
pub(crate) enum ActionFailure<E> {
    Action(ActionError),
    State(StateError<E>),
}

impl<E> From<ActionError> for ActionFailure<E> {
    fn from(error: ActionError) -> Self {
        Self::Action(error)
    }
}

impl<E> From<StateError<E>> for ActionFailure<E> {
    fn from(error: StateError<E>) -> Self {
        Self::State(error)
    }
}
