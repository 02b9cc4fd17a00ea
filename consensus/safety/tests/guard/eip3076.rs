//! The block part of the 38 test cases of EIP-3076. `testdata/eip3076/README.md`
//! describes how they are mapped, and where this implementation differs.

use std::collections::BTreeMap;

use pyralog_consensus::{Position, Statement, Step};
use pyralog_primitives::{
    Address, BlockId, GenesisHash, Hash, Height, PublicKey, Round, Signature,
};
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::guard::{Guard, GuardError, Interchange, SignedPosition, SigningRoot};
use serde::Deserialize;

#[derive(Deserialize)]
struct Case {
    name: String,
    genesis: GenesisHash,
    steps: Vec<CaseStep>,
}

#[derive(Deserialize)]
struct CaseStep {
    should_succeed: bool,
    contains_slashable_data: bool,
    genesis: GenesisHash,
    data: Vec<KeyData>,
    blocks: Vec<SigningAttempt>,
    attestations: usize,
}

#[derive(Deserialize)]
struct KeyData {
    pubkey: String,
    signed_blocks: Vec<Block>,
    attestations: usize,
}

#[derive(Deserialize)]
struct Block {
    slot: Height,
    signing_root: Option<Hash>,
}

#[derive(Deserialize)]
struct SigningAttempt {
    pubkey: String,
    slot: Height,
    signing_root: Hash,
    minimal: bool,
    complete: bool,
}

fn cases() -> Vec<Case> {
    serde_json::from_str(include_str!("../../testdata/eip3076/cases.json")).unwrap()
}

/// Returns an address that stands for a BLS key.
fn address(pubkey: &str) -> Address {
    PublicKey::new(*blake3::hash(pubkey.as_bytes()).as_bytes()).address()
}

/// Returns a block of the case as a proposal.
fn proposal(slot: Height, root: Hash) -> Statement {
    Statement::Proposal {
        height: slot,
        round: Round::FIRST,
        value: BlockId::new(root),
        valid_round: None,
    }
}

fn flip_last_bit(root: Hash) -> Hash {
    let mut bytes = *root.as_bytes();
    bytes[31] ^= 1;
    Hash::new(bytes)
}

/// The guards of all keys of a case.
struct Guards {
    genesis: GenesisHash,
    guards: BTreeMap<String, Guard<MemoryDisk>>,
}

impl Guards {
    fn get(&mut self, pubkey: &str) -> &mut Guard<MemoryDisk> {
        let genesis = self.genesis;
        self.guards.entry(pubkey.to_owned()).or_insert_with(|| {
            let disk = MemoryDisk::new();
            let (mut guard, _) = Guard::open(disk, genesis, address(pubkey)).unwrap();
            guard.enable_signing();
            guard
        })
    }

    /// Imports an interchange. Returns whether every guard accepted it.
    fn import(&mut self, step: &CaseStep) -> bool {
        let nobody = KeyData {
            pubkey: "nobody".to_owned(),
            signed_blocks: Vec::new(),
            attestations: 0,
        };
        let all = step.data.iter().chain([&nobody]);
        all.into_iter().all(|data| {
            let signed = data.signed_blocks.iter().map(|block| SignedPosition {
                height: block.slot,
                round: Round::FIRST,
                step: Step::Proposal,
                signing_root: block.signing_root.map(|root| {
                    SigningRoot::of_message(&proposal(block.slot, root).sign_bytes(step.genesis))
                }),
            });
            let signed = signed.collect();
            let interchange = Interchange::new(step.genesis, address(&data.pubkey), signed);
            let guard = self.get(&data.pubkey);
            let imported = guard.import(&interchange.unwrap());
            let highest = data.signed_blocks.iter().map(|block| block.slot).max();
            imported.is_ok() && guard.watermark().map(|position| position.height) >= highest
        })
    }

    fn sign(&mut self, check: &SigningAttempt, root: Hash) -> Result<Signature, GuardError> {
        let statement = proposal(check.slot, root);
        let bytes = statement.sign_bytes(self.genesis);
        let position: Position = statement.position();
        // A placeholder is enough: the test only compares whether there is a signature.
        let signature = Signature::new([root.as_bytes()[31]; 64]);
        self.get(&check.pubkey)
            .sign(position, &bytes, |_| signature)
    }
}

/// Runs a case and returns the checks whose result differs from the minimal strategy.
fn run(case: &Case) -> Vec<(String, u64)> {
    let mut guards = Guards {
        genesis: case.genesis,
        guards: BTreeMap::new(),
    };
    let mut different = Vec::new();
    for step in &case.steps {
        let name = &case.name;
        assert_eq!(guards.import(step), step.should_succeed, "{name}");
        if !step.should_succeed {
            break;
        }
        for check in &step.blocks {
            let slot = check.slot.get();
            let signed = guards.sign(check, check.signing_root).is_ok();
            if signed != check.minimal {
                different.push((name.clone(), slot));
            }
            assert!(check.complete || !signed, "{name}: slashable at {slot}");
            // With one bit changed it is another block, which must not be signed at a
            // position that is signed by now.
            let other = guards.sign(check, flip_last_bit(check.signing_root));
            assert!(other.is_err(), "{name}: a second block at {slot}");
        }
    }
    different
}

#[test]
fn guard_matches_the_minimal_strategy_except_for_repeated_signatures() {
    let cases = cases();
    assert_eq!(cases.len(), 38);
    let different: Vec<_> = cases.iter().flat_map(run).collect();
    let resign = ("single_validator_resign_block".to_owned(), 17);
    assert_eq!(different, [resign]);
}

/// The part of a case that concerns blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum CaseKind {
    Checks,
    Imports,
    AttestationsOnly,
    Nothing,
}

#[test]
fn readme_table_matches_the_cases() {
    let mut counts = BTreeMap::new();
    for case in cases() {
        let has_checks = case.steps.iter().any(|step| !step.blocks.is_empty());
        let data = || case.steps.iter().flat_map(|step| &step.data);
        let has_blocks = data().any(|data| !data.signed_blocks.is_empty());
        let has_attestations = data().any(|data| data.attestations > 0)
            || case.steps.iter().any(|step| step.attestations > 0);
        let applies = match (has_checks, has_blocks, has_attestations) {
            (true, ..) => CaseKind::Checks,
            (false, true, _) => CaseKind::Imports,
            (false, false, true) => CaseKind::AttestationsOnly,
            (false, false, false) => CaseKind::Nothing,
        };
        *counts.entry(applies).or_insert(0) += 1;
        if applies == CaseKind::Nothing {
            assert_eq!(case.name, "wrong_genesis_validators_root");
        }
    }
    let readme = include_str!("../../testdata/eip3076/README.md");
    for (applies, words) in [
        (CaseKind::Checks, "with checks of blocks"),
        (CaseKind::Imports, "that import blocks and check none"),
        (CaseKind::AttestationsOnly, "with attestations only"),
    ] {
        let row = format!("| {} {words} |", counts[&applies]);
        assert!(readme.contains(&row), "{row}");
    }
}

#[test]
fn slashable_interchange_is_imported_and_its_conflicts_reported() {
    let cases = cases();
    let case = cases
        .iter()
        .find(|case| case.name == "single_validator_slashable_blocks")
        .unwrap();
    let step = &case.steps[0];
    assert!(step.contains_slashable_data);
    let data = &step.data[0];
    let signed = data.signed_blocks.iter().map(|block| SignedPosition {
        height: block.slot,
        round: Round::FIRST,
        step: Step::Proposal,
        signing_root: block.signing_root.map(SigningRoot::new),
    });
    let address = address(&data.pubkey);
    let interchange = Interchange::new(case.genesis, address, signed.collect()).unwrap();
    let (mut guard, _) = Guard::open(MemoryDisk::new(), case.genesis, address).unwrap();
    let imported = guard.import(&interchange).unwrap();
    assert_eq!(imported.conflicts, [guard.watermark().unwrap()]);
}
