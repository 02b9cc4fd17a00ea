//! Deterministic sample values of every encoded type.

use pyralog_primitives::action::{Action, Key, Name, Value, Writers};
use pyralog_primitives::auction::AuctionAction;
use pyralog_primitives::block::{Block, Header, Seal, evidence_root, tx_root};
use pyralog_primitives::certificate::{Certificate, Signers};
use pyralog_primitives::chain_proof::{ChainProof, Claim};
use pyralog_primitives::codec::{Bytes, Canonical, List, Version};
use pyralog_primitives::governance::{GovernanceAction, ProposalContent, Upgrade, VoteOption};
use pyralog_primitives::merkle::{
    ConsistencyProof, Extension, InclusionProof, MountainRange, Peaks,
};
use pyralog_primitives::receipt::{Attribute, Event, Outcome, Receipt};
use pyralog_primitives::rollup::{
    RollupAction, RollupBatch, RollupKey, RollupOperation, RollupProof, RollupTransaction,
};
use pyralog_primitives::staking::{Registration, StakingAction};
use pyralog_primitives::state::{
    AccountState, ChainState, JournalState, MissedBlocksState, NamespaceState, NotarizationState,
    OffenceState, StateKey,
};
use pyralog_primitives::state_proof::{FoundLeaf, StateProof};
use pyralog_primitives::storage::{Opening, StorageAction};
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::validator_set_proof::{ValidatorSetProof, ValidatorSetTransition};
use pyralog_primitives::validators::{Validator, ValidatorSet};
use pyralog_primitives::vote::{Evidence, SignedProposal, Vote, VoteKind, VotedValue};
use pyralog_primitives::zk::{
    FieldElement, Groth16Proof, NoteCiphertext, ProofWithInputs, Relation, ShieldedAction,
    ShieldedKind, ShieldedOutput, StatementId,
};
use pyralog_primitives::{
    Amount, BlockCount, BlockId, Compute, Domain, DurationMs, FailureCode, GenesisHash, Hash,
    Height, LeafCount, LeafIndex, Nonce, ParameterValue, ParametersHash, ProposalId,
    RollupAccountId, Round, SecretKey, SignBytes, Signature, StateRoot, TimestampMs, VotingPower,
    WorkNonce,
};

pub(crate) fn genesis() -> GenesisHash {
    GenesisHash::new(Domain::Genesis.hash(b"a network for tests"))
}

pub(crate) fn key(number: u8) -> SecretKey {
    SecretKey::from_seed(&[number; 32])
}

pub(crate) fn body() -> TransactionBody {
    let name = |text: &str| Name::new(text).unwrap();
    let key_a = Key::new(b"order/1".to_vec()).unwrap();
    let value = Value::new(b"{\"total\":3}".to_vec()).unwrap();
    let actions = vec![
        Action::Transfer {
            to: key(2).public_key().address(),
            amount: Amount::new(1_500_000_000),
        },
        Action::Put {
            namespace: name("com.example"),
            key: key_a.clone(),
            value: value.clone(),
        },
        Action::Delete {
            namespace: name("com.example"),
            key: key_a,
        },
        Action::Append {
            journal: name("audit"),
            entry: value,
        },
        Action::Notarize {
            digest: Domain::Header.hash(b"a document"),
        },
        Action::OpenJournal {
            journal: name("audit"),
            writers: Writers::Anyone,
        },
    ];
    TransactionBody {
        version: Version::V1,
        genesis: genesis(),
        sender: key(1).public_key(),
        nonce: Nonce::new(7),
        valid_until: Height::new(1000),
        fee_max: Amount::new(20_000),
        tip: Amount::new(10),
        compute_max: Compute::new(50_000),
        actions: List::new(actions).unwrap(),
        work: Some(WorkNonce::new(42)),
    }
}

/// Returns a transaction that opens a journal with a keeper and extends it.
pub(crate) fn keeper_body() -> TransactionBody {
    let journal = Name::new("com.example.orders").unwrap();
    let root = |_| Ok::<_, ()>(Domain::MerkleNode.hash(b"a subtree"));
    let entries = Extension::new(LeafCount::new(0), LeafCount::new(5), root);
    let actions = vec![
        Action::OpenJournal {
            journal: journal.clone(),
            writers: Writers::Keeper(key(1).public_key().address()),
        },
        Action::Extend {
            journal: journal.clone(),
            entries: entries.unwrap().unwrap(),
        },
        Action::SetKeeper {
            journal,
            keeper: key(2).public_key().address(),
        },
    ];
    TransactionBody {
        actions: List::new(actions).unwrap(),
        work: None,
        ..body()
    }
}

/// Returns a transaction with each action of a membership.
pub(crate) fn membership_body() -> TransactionBody {
    let [operator, validator] = [1, 11].map(|number| key(number).public_key().address());
    let registration = Registration::sign(genesis(), "Erin".parse().unwrap(), &key(11), operator);
    let (amount, commission) = (Amount::from_tokens(5), "2.5%".parse().unwrap());
    let staking = [
        StakingAction::CreateValidator {
            registration: Box::new(registration.clone()),
            commission,
            amount,
        },
        StakingAction::EditValidator {
            validator,
            name: None,
            commission: Some(commission),
        },
        StakingAction::Unjail { validator },
        StakingAction::Delegate { validator, amount },
        StakingAction::Undelegate {
            validator,
            amount: None,
        },
        StakingAction::Redelegate {
            source: validator,
            destination: operator,
            amount: Some(amount),
        },
        StakingAction::WithdrawRewards,
    ];
    let contents = [
        ProposalContent::Text,
        ProposalContent::SetParameter {
            name: Name::new("quorum").unwrap(),
            value: ParameterValue::new(4000),
        },
        ProposalContent::TreasurySpend {
            to: operator,
            amount,
        },
        ProposalContent::Upgrade(Upgrade {
            release: "1.4.0".parse().unwrap(),
            height: Height::new(900),
            rules_version: pyralog_primitives::RulesVersion::new(2),
        }),
        ProposalContent::CancelUpgrade,
        ProposalContent::AddMember {
            registration: registration.clone(),
            power: VotingPower::new(10),
        },
        ProposalContent::RemoveMember { validator },
        ProposalContent::ReplaceMember {
            validator,
            registration,
        },
    ];
    let proposals = contents.map(|content| GovernanceAction::SubmitProposal {
        title: "A".parse().unwrap(),
        content: Box::new(content),
    });
    let vote = GovernanceAction::Vote {
        proposal: ProposalId::new(3),
        option: VoteOption::Veto,
    };
    let governance = proposals.into_iter().chain([vote]).map(Action::Governance);
    let report = Action::ReportEvidence {
        evidence: Box::new(evidence()),
    };
    let actions = staking
        .into_iter()
        .map(Action::Staking)
        .chain(governance)
        .chain([report]);
    TransactionBody {
        actions: List::new(actions.collect()).unwrap(),
        work: None,
        ..body()
    }
}

/// Returns a body with every action that concerns proofs. It shows the format, and is not valid.
pub(crate) fn zk_body() -> TransactionBody {
    let (statement, amount) = (StatementId::new(7), Amount::new(8));
    let (element, proof) = (
        |byte| FieldElement::new([byte; 32]),
        Groth16Proof::new([6; 128]),
    );
    let to = key(2).public_key().address();
    let kinds = [
        ShieldedKind::Shield { amount },
        ShieldedKind::Transfer,
        ShieldedKind::Unshield { to, amount },
    ];
    let shielded = kinds.map(|kind| {
        Action::Shielded(Box::new(ShieldedAction {
            statement,
            kind,
            deposit: Amount::new(9),
            root: element(1),
            nullifiers: [2, 3].map(element),
            outputs: [4, 5].map(|byte| ShieldedOutput {
                commitment: element(byte),
                ciphertext: NoteCiphertext::new([byte; 88]),
            }),
            proof,
        }))
    });
    let proofs = [
        ProofWithInputs::Groth16 {
            inputs: List::new(vec![element(1)]).unwrap(),
            proof: Box::new(proof),
        },
        ProofWithInputs::Stark {
            inputs: Bytes::new(vec![1, 2]).unwrap(),
            proof: Bytes::new(vec![3]).unwrap(),
        },
    ];
    let key = || Bytes::new(vec![9]).unwrap();
    let relations = [
        Relation::ShieldedTransfer { key: key() },
        Relation::Groth16 { key: key() },
        Relation::MerkleInclusion,
        Relation::AppendBatch,
        Relation::HeaderLinkage,
    ];
    let proposals = relations.map(|relation| {
        Action::Governance(GovernanceAction::SubmitProposal {
            title: "title".parse().unwrap(),
            content: Box::new(ProposalContent::RegisterStatement {
                statement,
                relation,
            }),
        })
    });
    let verifications = proofs.map(|proof| Action::VerifyProof { statement, proof });
    TransactionBody {
        actions: List::new([&shielded[..], &verifications, &proposals].concat()).unwrap(),
        work: None,
        ..body()
    }
}

fn rollup_actions() -> [RollupAction; 6] {
    let (statement, amount, period) = (StatementId::new(7), Amount::new(8), DurationMs::new(9));
    let proof = Groth16Proof::new([6; 128]);
    let (from, to, hash) = (
        RollupAccountId::new(1),
        RollupAccountId::new(2),
        Hash::new([3; 32]),
    );
    let transaction = |to| {
        RollupOperation::Transaction(RollupTransaction {
            from,
            to,
            amount,
            fee: Amount::new(4),
            nonce: Nonce::new(5),
        })
    };
    let operations = vec![
        RollupOperation::Deposit { to, amount },
        RollupOperation::ForcedWithdrawal { from, amount },
        transaction(Some(to)),
        transaction(None),
    ];
    let operations = List::new(operations).unwrap();
    let batch = |proof| {
        RollupAction::SubmitBatch(RollupBatch {
            index: LeafIndex::new(1),
            operations: operations.clone(),
            root: hash,
            proof,
        })
    };
    let bytes = || Bytes::new(vec![2]).unwrap();
    [
        RollupAction::Create {
            statement,
            inclusion_delay: period,
            request_fee: amount,
        },
        RollupAction::Register {
            key: RollupKey::new([1; 32]),
        },
        RollupAction::Deposit { amount },
        RollupAction::ForceWithdrawal,
        batch(RollupProof::Snark(Box::new(proof))),
        batch(RollupProof::Stark {
            signatures: List::new(vec![Signature::new([1; 64])]).unwrap(),
            proof: bytes(),
        }),
    ]
}

/// Returns a body with every action of rollups, auctions, storage audits and verified logs. It shows the
/// format, and is not valid.
pub(crate) fn proof_applications_body() -> TransactionBody {
    let (statement, amount, period) = (StatementId::new(7), Amount::new(8), DurationMs::new(9));
    let (name, proof) = (|| Name::new("a").unwrap(), Groth16Proof::new([6; 128]));
    let (rollup, hash, bytes) = (rollup_actions(), Hash::new([3; 32]), || {
        Bytes::new(vec![2]).unwrap()
    });
    let auction = [
        AuctionAction::Open {
            statement,
            reserve: Amount::new(1),
            collateral: amount,
            bidding_period: period,
            reveal_period: DurationMs::new(2),
        },
        AuctionAction::Bid {
            commitment: FieldElement::new([1; 32]),
            proof,
        },
        AuctionAction::Reveal { amount, proof },
        AuctionAction::Concede {
            bound: amount,
            proof,
        },
        AuctionAction::Settle,
    ];
    let inclusion = InclusionProof {
        count: LeafCount::new(2),
        index: LeafIndex::new(1),
        path: List::new(vec![hash]).unwrap(),
    };
    let openings = List::new(vec![Opening {
        entry: Bytes::new(vec![1]).unwrap(),
        proof: inclusion,
    }])
    .unwrap();
    let storage = [
        StorageAction::Challenge { salt: hash },
        StorageAction::Respond {
            auditor: key(2).public_key().address(),
            openings,
        },
    ];
    let relations = [
        Relation::SnarkRollup {
            key: Bytes::new(vec![9]).unwrap(),
        },
        Relation::StarkRollup,
    ];

    let mut actions = Vec::new();
    actions.extend(rollup.map(|action| Action::Rollup {
        rollup: name(),
        action: Box::new(action),
    }));
    actions.extend(auction.map(|action| Action::Auction {
        auction: name(),
        action: Box::new(action),
    }));
    actions.extend(storage.map(|action| Action::Storage {
        journal: name(),
        action: Box::new(action),
    }));
    let proof = ProofWithInputs::Stark {
        inputs: Bytes::new(vec![1]).unwrap(),
        proof: bytes(),
    };
    actions.push(Action::AppendBatch {
        log: name(),
        statement,
        proof,
    });
    actions.extend(relations.map(|relation| {
        Action::Governance(GovernanceAction::SubmitProposal {
            title: "title".parse().unwrap(),
            content: Box::new(ProposalContent::RegisterStatement {
                statement,
                relation,
            }),
        })
    }));
    TransactionBody {
        actions: List::new(actions).unwrap(),
        work: None,
        ..body()
    }
}

/// Returns a body with the actions for light clients and ABCI applications. It shows the format, and is not valid.
pub(crate) fn light_and_abci_body() -> TransactionBody {
    let canonical = block().header;
    let forged = Header {
        parent: canonical.id(),
        ..canonical.clone()
    };
    let evidence = Box::new(pyralog_primitives::light_client_attack::LightClientAttack {
        certificate: quorum_certificate(forged.height, forged.id()),
        validators: List::new(validators().iter().copied().collect()).unwrap(),
        forged,
        canonical,
        bonded_height: Height::new(40),
    });
    let transaction = Bytes::new(b"key=value".to_vec()).unwrap();
    let actions = vec![
        Action::ReportLightClientAttack { evidence },
        Action::Abci { transaction },
    ];
    TransactionBody {
        actions: List::new(actions).unwrap(),
        work: None,
        ..body()
    }
}

/// Returns a body with a command for a shared database.
pub(crate) fn sql_body() -> TransactionBody {
    let action = Action::Sql {
        database: "freight".parse().unwrap(),
        command: Bytes::new(vec![2; 33]).unwrap(),
    };
    TransactionBody {
        actions: List::new(vec![action]).unwrap(),
        work: None,
        ..body()
    }
}

/// Returns a light block in which one validator leaves, one joins and one changes its power. It shows the
/// format, and does not verify.
pub(crate) fn compact_light_block() -> pyralog_primitives::light_block::CompactLightBlock {
    let mut members: Vec<Validator> = validators().iter().copied().collect();
    members[0].key = key(9).public_key();
    members[1].power = VotingPower::new(7);
    let block = pyralog_primitives::light_block::LightBlock {
        header: chain_proof().header,
        certificate: chain_proof().certificate,
        validators: validators(),
        next_validators: ValidatorSet::new(members).unwrap(),
    };
    block.compact(Some(&validators()))
}

/// Returns a set proof with one transition. It shows the format, and does not verify.
pub(crate) fn validator_set_proof() -> ValidatorSetProof {
    let ChainProof {
        header,
        certificate,
        ..
    } = chain_proof();
    let transition = ValidatorSetTransition {
        header,
        certificate,
        validators: validators(),
        next_validators: solo_validator(),
    };
    ValidatorSetProof {
        transitions: List::new(vec![transition]).unwrap(),
        validators: solo_validator(),
    }
}

pub(crate) fn transaction() -> Transaction {
    body().sign(&key(1)).unwrap()
}

pub(crate) fn receipt() -> Receipt {
    let value = Bytes::new(vec![0, 1, 2]).unwrap();
    let attribute = Attribute {
        name: Name::new("amount").unwrap(),
        value,
    };
    let event = Event {
        name: Name::new("transfer").unwrap(),
        attributes: List::new(vec![attribute]).unwrap(),
    };
    Receipt {
        transaction: body().id(),
        fee_paid: Amount::new(12_345),
        compute_used: Compute::new(678),
        outcome: Outcome::Applied {
            events: List::new(vec![event]).unwrap(),
        },
    }
}

pub(crate) fn event() -> Event {
    let Outcome::Applied { events } = receipt().outcome else {
        panic!("the receipt is of a success");
    };
    events[0].clone()
}

pub(crate) fn failed_receipt() -> Receipt {
    let outcome = Outcome::Failed {
        action: 2,
        code: FailureCode::new(17),
    };
    Receipt {
        outcome,
        ..receipt()
    }
}

pub(crate) fn validators() -> ValidatorSet {
    let power = |number: u8| VotingPower::new(10 * u64::from(number));
    let member = |number| Validator {
        key: key(number).public_key(),
        power: power(number),
    };
    ValidatorSet::new((11..15).map(member).collect()).unwrap()
}

pub(crate) fn solo_validator() -> ValidatorSet {
    let member = Validator {
        key: key(11).public_key(),
        power: VotingPower::new(1),
    };
    ValidatorSet::new(vec![member]).unwrap()
}

pub(crate) fn vote(kind: VoteKind, value: VotedValue) -> Vote {
    let (height, round) = (Height::new(41), Round::new(1));
    let message = SignBytes::vote(genesis(), kind, height, round, value);
    let validator = key(12).public_key().address();
    Vote {
        kind,
        height,
        round,
        value,
        validator,
        signature: key(12).sign(&message),
    }
}

pub(crate) fn proposal(value: BlockId, valid_round: Option<Round>) -> SignedProposal {
    let (height, round) = (Height::new(41), Round::new(1));
    let message = SignBytes::proposal(genesis(), height, round, value, valid_round);
    SignedProposal {
        height,
        round,
        value,
        valid_round,
        validator: key(12).public_key().address(),
        signature: key(12).sign(&message),
    }
}

pub(crate) fn sample_proposal() -> SignedProposal {
    proposal(block().id(), Some(Round::FIRST))
}

/// Returns two conflicting precommits, in order.
pub(crate) fn double_vote() -> (Vote, Vote) {
    let other = BlockId::new(Domain::Header.hash(b"another block"));
    (
        vote(VoteKind::Precommit, None),
        vote(VoteKind::Precommit, Some(other)),
    )
}

pub(crate) fn evidence() -> Evidence {
    let (first, second) = double_vote();
    Evidence::double_vote(second, first)
}

pub(crate) fn double_proposal() -> Evidence {
    let other = BlockId::new(Domain::Header.hash(b"another block"));
    Evidence::double_proposal(proposal(other, None), proposal(block().id(), None))
}

pub(crate) fn quorum_certificate(height: Height, value: BlockId) -> Certificate {
    let round = Round::new(3);
    let message = SignBytes::vote(genesis(), VoteKind::Precommit, height, round, Some(value));
    let set = validators();
    let absent = key(11).public_key();
    let signers = Signers::of(&set, |member| member.key != absent);
    let secret = |member: &Validator| (11..15).map(key).find(|k| k.public_key() == member.key);
    let signatures = set
        .iter()
        .filter(|member| member.key != absent)
        .map(|member| secret(member).unwrap().sign(&message))
        .collect();
    Certificate::Quorum {
        height,
        round,
        value,
        signers,
        signatures: List::new(signatures).unwrap(),
    }
}

pub(crate) fn solo_certificate(height: Height, value: BlockId) -> Certificate {
    let message = SignBytes::vote(genesis(), VoteKind::Solo, height, Round::FIRST, Some(value));
    Certificate::Solo {
        height,
        value,
        signature: key(11).sign(&message),
    }
}

pub(crate) fn range() -> MountainRange {
    let mut range = MountainRange::new();
    for number in 0..11u8 {
        range.append(&[number; 20]);
    }
    range
}

pub(crate) fn inclusion_proof() -> InclusionProof {
    range().prove(LeafIndex::new(6)).unwrap()
}

pub(crate) fn consistency_proof() -> ConsistencyProof {
    range().prove_consistency(LeafCount::new(6)).unwrap()
}

/// Returns the proof of the only entry of a state tree: its leaf is the root.
pub(crate) fn state_proof() -> StateProof {
    StateProof {
        key: Bytes::new(b"account/alice".to_vec()).unwrap(),
        found: FoundLeaf::Value {
            value: Bytes::new(b"balance 7".to_vec()).unwrap(),
        },
        siblings: List::new(vec![Domain::StateNode.hash(b"a sibling")]).unwrap(),
    }
}

pub(crate) fn absence_proof() -> StateProof {
    let found = FoundLeaf::OtherKey {
        key: Domain::StateKey.hash(b"account/bob"),
        value: Domain::StateValue.hash(b"balance 8"),
    };
    StateProof {
        found,
        siblings: List::default(),
        ..state_proof()
    }
}

pub(crate) fn block() -> Block {
    let parent = BlockId::new(Domain::Header.hash(b"the parent"));
    let parent_certificate = quorum_certificate(Height::new(41), parent);
    let receipts = MountainRange::new().root();
    let header = Header {
        version: Version::V1,
        genesis: genesis(),
        height: Height::new(42),
        time: TimestampMs::new(1_800_000_000_000),
        parent,
        proposer: key(13).public_key().address(),
        tx_root: tx_root([transaction().signed_id()]),
        evidence_root: evidence_root(&[evidence()]),
        parent_certificate: parent_certificate.hash(),
        state_root: StateRoot::new(Domain::StateNode.hash(b"a state")),
        receipts_root: receipts,
        validators_root: validators().root(),
        next_validators_root: validators().root(),
        parameters: ParametersHash::new(Domain::Parameters.hash(b"parameters")),
        seal: Seal::Empty,
        era: pyralog_primitives::Era::new(0),
        first_round: Round::FIRST,
        attestations: Hash::ZERO,
    };
    Block {
        header,
        transactions: List::new(vec![transaction()]).unwrap(),
        evidence: List::new(vec![evidence()]).unwrap(),
        parent_certificate: Some(parent_certificate),
        attestations: None,
    }
}

/// Returns a proof that the block includes its transaction.
pub(crate) fn chain_proof() -> ChainProof {
    let mut transactions = MountainRange::new();
    let transaction = transaction().signed_id();
    transactions.append(transaction.get().as_bytes());
    let place = transactions.prove(LeafIndex::new(0)).unwrap();
    let header = block().header;
    let certificate = quorum_certificate(header.height, header.id());
    ChainProof::new(
        Claim::Transaction { transaction, place },
        header,
        certificate,
    )
}

pub(crate) fn state_keys() -> Vec<(&'static str, StateKey)> {
    let name = |text: &str| Name::new(text).unwrap();
    let (namespace, journal) = (name("com.example"), name("audit"));
    let address = key(2).public_key().address();
    let completed = peaks_and_last_nodes().1;
    vec![
        ("state_key_chain", StateKey::Chain),
        ("state_key_account", StateKey::Account { address }),
        (
            "state_key_namespace",
            StateKey::Namespace {
                namespace: namespace.clone(),
            },
        ),
        (
            "state_key_entry",
            StateKey::Entry {
                namespace,
                key: Key::new(b"order/1".to_vec()).unwrap(),
            },
        ),
        (
            "state_key_journal",
            StateKey::Journal {
                journal: journal.clone(),
            },
        ),
        (
            "state_key_journal_entry",
            StateKey::JournalEntry {
                journal: journal.clone(),
                index: LeafIndex::new(11),
            },
        ),
        (
            "state_key_journal_node",
            StateKey::JournalNode {
                journal,
                place: completed,
            },
        ),
        (
            "state_key_notarization",
            StateKey::Notarization {
                digest: Domain::Header.hash(b"a document"),
            },
        ),
        (
            "state_key_offence",
            StateKey::Offence {
                offence: evidence().offence(),
            },
        ),
        (
            "state_key_missed_blocks",
            StateKey::MissedBlocks { validator: address },
        ),
        (
            "state_key_verified_claim",
            StateKey::VerifiedClaim {
                digest: Domain::Claim.hash(b"a claim"),
            },
        ),
        (
            "state_key_verified_log",
            StateKey::VerifiedLog {
                log: Name::new("a").unwrap(),
            },
        ),
        ("state_key_app_hash", StateKey::AppHash),
        (
            "state_key_nullifier",
            StateKey::Nullifier {
                nullifier: FieldElement::new([2; 32]),
            },
        ),
    ]
}

fn peaks_and_last_nodes() -> (Peaks, pyralog_primitives::merkle::NodePosition) {
    let mut peaks = Peaks::default();
    let mut last = Vec::new();
    for number in 0..12u8 {
        last = peaks.append(&[number; 20]).unwrap();
    }
    (peaks, last.last().unwrap().0)
}

pub(crate) fn chain_state() -> ChainState {
    ChainState {
        base_fee: Amount::new(100),
        burned: Amount::new(1_234_567),
    }
}

pub(crate) fn account() -> AccountState {
    AccountState {
        balance: Amount::new(1_500_000_000),
        nonce: Nonce::new(7),
    }
}

pub(crate) fn namespace() -> NamespaceState {
    NamespaceState {
        owner: key(1).public_key().address(),
    }
}

pub(crate) fn journal() -> JournalState {
    JournalState {
        owner: key(1).public_key().address(),
        writers: Writers::Owner,
        entries: peaks_and_last_nodes().0,
    }
}

pub(crate) fn notarization() -> NotarizationState {
    NotarizationState {
        by: key(1).public_key().address(),
        height: Height::new(42),
        time: TimestampMs::new(1_800_000_000_000),
    }
}

pub(crate) fn offence() -> OffenceState {
    OffenceState {
        height: Height::new(42),
    }
}

pub(crate) fn missed_blocks() -> MissedBlocksState {
    MissedBlocksState {
        missed: BlockCount::new(9),
        missed_in_row: BlockCount::new(2),
    }
}

/// Returns a proof of the event of the only receipt.
pub(crate) fn event_proof() -> ChainProof {
    let only = |record: &[u8]| {
        let mut range = MountainRange::new();
        range.append(record);
        range
    };
    let events = only(&event().encode());
    let receipts = only(&receipt().summary().encode());
    let first = LeafIndex::new(0);
    let claim = Claim::Event {
        event: event(),
        event_place: events.prove(first).unwrap(),
        receipt: receipt().summary(),
        place: receipts.prove(first).unwrap(),
    };
    let mut header = block().header;
    header.receipts_root = receipts.root();
    let certificate = quorum_certificate(header.height, header.id());
    ChainProof::new(claim, header, certificate)
}

/// Returns a proof of a journal entry; the journal is the only entry of the state.
pub(crate) fn journal_proof() -> ChainProof {
    let key = StateKey::Journal {
        journal: Name::new("audit").unwrap(),
    };
    let proof = StateProof {
        key: Bytes::new(key.encode()).unwrap(),
        found: FoundLeaf::Value {
            value: Bytes::new(journal().encode()).unwrap(),
        },
        siblings: List::default(),
    };
    let value = Domain::StateValue.hash(&journal().encode());
    let root = pyralog_primitives::state_proof::hash_leaf(key.hash().as_bytes(), value.as_bytes());
    let mut range = range();
    range.append(&[11; 20]);
    let claim = Claim::JournalEntry {
        entry: Value::new(vec![6; 20]).unwrap(),
        place: range.prove(LeafIndex::new(6)).unwrap(),
        journal: proof,
    };
    let mut header = block().header;
    header.state_root = StateRoot::new(Hash::new(root));
    let certificate = quorum_certificate(header.height, header.id());
    ChainProof::new(claim, header, certificate)
}

/// Calls `$visit!(name, Type, value)` for every encoded type.
macro_rules! for_each_sample {
    ($visit:ident) => {
        $visit!("transaction_body", TransactionBody, samples::body());
        $visit!(
            "transaction_body_of_keeper",
            TransactionBody,
            samples::keeper_body()
        );
        $visit!(
            "transaction_body_of_membership",
            TransactionBody,
            samples::membership_body()
        );
        $visit!(
            "transaction_body_of_zk",
            TransactionBody,
            samples::zk_body()
        );
        $visit!(
            "transaction_body_of_proof_applications",
            TransactionBody,
            samples::proof_applications_body()
        );
        $visit!(
            "validator_set_proof",
            pyralog_primitives::validator_set_proof::ValidatorSetProof,
            samples::validator_set_proof()
        );
        $visit!(
            "transaction_body_of_light_and_abci",
            TransactionBody,
            samples::light_and_abci_body()
        );
        $visit!(
            "transaction_body_of_sql",
            TransactionBody,
            samples::sql_body()
        );
        $visit!(
            "compact_light_block",
            pyralog_primitives::light_block::CompactLightBlock,
            samples::compact_light_block()
        );
        $visit!("transaction", Transaction, samples::transaction());
        $visit!("receipt", Receipt, samples::receipt());
        $visit!("receipt_failed", Receipt, samples::failed_receipt());
        $visit!("validator_set", ValidatorSet, samples::validators());
        $visit!("vote", Vote, samples::vote(VoteKind::Prevote, None));
        $visit!(
            "signed_proposal",
            SignedProposal,
            samples::sample_proposal()
        );
        $visit!(
            "evidence_of_proposals",
            Evidence,
            samples::double_proposal()
        );
        $visit!("evidence", Evidence, samples::evidence());
        $visit!(
            "certificate_quorum",
            Certificate,
            samples::block().parent_certificate.unwrap()
        );
        $visit!(
            "certificate_solo",
            Certificate,
            samples::solo_certificate(Height::FIRST, samples::block().id())
        );
        $visit!("header", Header, samples::block().header);
        $visit!("block", Block, samples::block());
        $visit!(
            "inclusion_proof",
            InclusionProof,
            samples::inclusion_proof()
        );
        $visit!(
            "consistency_proof",
            ConsistencyProof,
            samples::consistency_proof()
        );
        $visit!("state_proof", StateProof, samples::state_proof());
        $visit!(
            "state_proof_of_absence",
            StateProof,
            samples::absence_proof()
        );
        $visit!("chain_proof", ChainProof, samples::chain_proof());
        $visit!("chain_proof_of_event", ChainProof, samples::event_proof());
        $visit!("chain_proof_of_entry", ChainProof, samples::journal_proof());
        $visit!("event", Event, samples::event());
        $visit!(
            "receipt_summary",
            ReceiptSummary,
            samples::receipt().summary()
        );
        $visit!("chain_state", ChainState, samples::chain_state());
        $visit!("account_state", AccountState, samples::account());
        $visit!("namespace_state", NamespaceState, samples::namespace());
        $visit!("journal_state", JournalState, samples::journal());
        $visit!(
            "notarization_state",
            NotarizationState,
            samples::notarization()
        );
        $visit!("offence_state", OffenceState, samples::offence());
        $visit!(
            "missed_blocks_state",
            MissedBlocksState,
            samples::missed_blocks()
        );
        for (_name, key) in samples::state_keys() {
            $visit!(_name, StateKey, key.clone());
        }
    };
}
pub(crate) use for_each_sample;

/// Encodes a sample and checks it against the maximum length of its type.
pub(crate) fn encoded<T: Canonical>(value: &T) -> Vec<u8> {
    let bytes = value.encode();
    assert!(bytes.len() <= T::ENCODED_BYTES_MAX);
    bytes
}
