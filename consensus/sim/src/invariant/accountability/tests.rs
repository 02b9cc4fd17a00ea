//! Hand-written statements, and the validators that they accuse.

use pyralog_primitives::validators::Validator;
use pyralog_primitives::{Hash, SecretKey};

use super::*;

const HEIGHT: Height = Height::new(7);

fn block(byte: u8) -> BlockId {
    BlockId::new(Hash::new([byte; 32]))
}

/// Validator set with signed statements.
struct Fixture {
    validators: ValidatorSet,
    statements: Statements,
}

impl Fixture {
    fn with_powers(powers: &[u64]) -> Self {
        let member = |(seed, power): (u8, &u64)| Validator {
            key: SecretKey::from_seed(&[seed; 32]).public_key(),
            power: VotingPower::new(*power),
        };
        let mut members: Vec<Validator> = (1..).zip(powers).map(member).collect();
        // Assign the powers in the order of addresses.
        members.sort_by_key(|member| member.key.address());
        for (member, power) in members.iter_mut().zip(powers) {
            member.power = VotingPower::new(*power);
        }
        Self {
            validators: ValidatorSet::new(members).unwrap(),
            statements: Statements::default(),
        }
    }

    fn address(&self, who: usize) -> Address {
        self.validators.iter().nth(who).unwrap().key.address()
    }

    fn add(&mut self, who: usize, statement: Statement) {
        self.statements.add(self.address(who), statement);
    }

    fn vote(&mut self, who: usize, kind: VoteKind, round: u32, value: Option<BlockId>) {
        self.add(
            who,
            Statement::Vote {
                kind,
                height: HEIGHT,
                round: Round::new(round),
                value,
            },
        );
    }

    fn prevote(&mut self, who: usize, round: u32, byte: u8) {
        self.vote(who, VoteKind::Prevote, round, Some(block(byte)));
    }

    fn precommit(&mut self, who: usize, round: u32, byte: u8) {
        self.vote(who, VoteKind::Precommit, round, Some(block(byte)));
    }

    fn view_change(&mut self, who: usize, round: u32, prepared: Option<(u32, u8)>) {
        let prepared = prepared.map(|(round, byte)| Prepared {
            round: Round::new(round),
            value: block(byte),
        });
        let round = Round::new(round);
        self.add(
            who,
            Statement::ViewChange {
                height: HEIGHT,
                round,
                prepared,
            },
        );
    }

    fn charges(&self, who: usize) -> Vec<ProvableFault> {
        provable_faults(&self.address(who), &self.statements, &self.validators)
    }

    fn accused(&self) -> Vec<usize> {
        let accused = accuse(&self.statements, &self.validators);
        let count = self.validators.count();
        (0..count)
            .filter(|who| accused.contains_key(&self.address(*who)))
            .collect()
    }

    fn check(&self, rounds: [u32; 2], faulty: &[usize]) -> Result<(), BrokenInvariant> {
        let faulty: Vec<Address> = faulty.iter().map(|who| self.address(*who)).collect();
        let accused = accuse(&self.statements, &self.validators);

        check_accountability(
            HEIGHT,
            rounds.map(Round::new),
            &faulty,
            &accused,
            &self.validators,
        )
    }
}

#[test]
fn two_statements_for_one_position_are_equivocation() {
    let proposal = |byte, valid_round| Statement::Proposal {
        height: HEIGHT,
        round: Round::new(2),
        value: block(byte),
        valid_round,
    };
    let mut table = Fixture::with_powers(&[1; 7]);
    table.prevote(0, 1, 1);
    table.prevote(0, 1, 2);
    table.precommit(1, 1, 1);
    table.vote(1, VoteKind::Precommit, 1, None);
    table.add(2, proposal(1, None));
    table.add(2, proposal(2, None));
    table.add(3, proposal(1, None));
    table.add(3, proposal(1, Some(Round::FIRST)));
    table.view_change(4, 3, None);
    table.view_change(4, 3, Some((1, 1)));
    // Repeated equal statements are allowed.
    for _ in 0..2 {
        table.add(5, proposal(1, None));
        table.prevote(5, 1, 1);
        table.precommit(5, 1, 1);
        table.vote(6, VoteKind::Prevote, 1, None);
        table.prevote(6, 2, 2);
    }
    assert_eq!(table.accused(), [0, 1, 2, 3, 4]);
    for who in 0..5 {
        assert_eq!(table.charges(who), [ProvableFault::Equivocation], "{who}");
    }
}

#[test]
fn prevote_against_a_lock_is_amnesia() {
    let mut table = Fixture::with_powers(&[1; 4]);
    table.precommit(0, 1, 1);
    table.prevote(0, 3, 2);
    // Prevotes for the same block, for another one earlier, and for nil are allowed.
    table.precommit(1, 1, 1);
    table.prevote(1, 0, 2);
    table.prevote(1, 2, 1);
    table.vote(1, VoteKind::Prevote, 3, None);
    assert_eq!(table.charges(0), [ProvableFault::Amnesia]);
    assert_eq!(table.accused(), [0]);
}

#[test]
fn quorum_of_prevotes_releases_a_lock() {
    // Validator 0 precommits in round 1 and prevotes another block in round 4. Each case has
    // the other validators that prevote, their round and block, and whether this releases the
    // lock.
    let cases = [
        (&[1, 2, 3][..], 1, 2, true),
        (&[1, 2, 3], 3, 2, true),
        (&[1, 2], 3, 2, false),
        (&[1, 2, 3], 3, 3, false),
        (&[1, 2, 3], 0, 2, false),
        (&[1, 2, 3], 4, 2, false),
        (&[1, 2, 3], 5, 2, false),
    ];
    for (who, round, byte, lets_go) in cases {
        let mut table = Fixture::with_powers(&[1; 4]);
        table.precommit(0, 1, 1);
        table.prevote(0, 4, 2);
        for other in who {
            table.prevote(*other, round, byte);
        }
        let is_accused = table.charges(0) == [ProvableFault::Amnesia];
        assert_eq!(is_accused, !lets_go, "{who:?} {round} {byte}");
    }
}

#[test]
fn quorum_of_view_changes_releases_a_lock() {
    for (count, round, lets_go) in [(3, 4, true), (2, 4, false), (3, 3, false), (3, 5, false)] {
        let mut table = Fixture::with_powers(&[1; 4]);
        table.precommit(0, 1, 1);
        table.prevote(0, 4, 2);
        for who in 1..=count {
            table.view_change(who, round, None);
        }
        assert_eq!(table.charges(0).is_empty(), lets_go, "{count} {round}");
    }
}

#[test]
fn view_change_without_the_precommitted_block_is_a_hidden_preparation() {
    let cases = [
        (None, true),
        (Some((0, 1)), true),
        (Some((1, 2)), true),
        (Some((1, 1)), false),
        (Some((2, 2)), false),
    ];
    for (prepared, hides) in cases {
        let mut table = Fixture::with_powers(&[1; 4]);
        table.precommit(0, 1, 1);
        table.view_change(0, 3, prepared);
        // An earlier view change is irrelevant.
        table.view_change(0, 1, None);
        let expected = if hides {
            vec![ProvableFault::HiddenPreparation]
        } else {
            Vec::new()
        };
        assert_eq!(table.charges(0), expected, "{prepared:?}");
    }
}

#[test]
fn quorums_are_counted_by_voting_power() {
    let mut table = Fixture::with_powers(&[5, 1, 1, 1]);
    table.precommit(1, 0, 1);
    table.prevote(1, 2, 2);
    for who in [2, 3] {
        table.prevote(who, 1, 2);
    }
    assert_eq!(table.accused(), [1], "two of eight release no lock");
    table.prevote(0, 1, 2);
    assert!(
        table.accused().is_empty(),
        "seven of eight release the lock"
    );
}

#[test]
fn accused_validators_are_counted_by_voting_power() {
    let mut table = Fixture::with_powers(&[3, 1, 1, 1, 1]);
    for who in [1, 2] {
        table.precommit(who, 0, 1);
        table.precommit(who, 0, 2);
    }
    assert!(table.check([0, 2], &[0, 1]).is_err(), "two of seven");
    let mut table = Fixture::with_powers(&[3, 1, 1, 1, 1]);
    table.precommit(0, 2, 1);
    table.precommit(0, 2, 2);
    assert_eq!(table.check([0, 2], &[0, 1]), Ok(()), "three of seven");
}

#[test]
fn accused_power_below_a_third_is_a_violation() {
    let mut table = Fixture::with_powers(&[1; 7]);
    table.prevote(0, 1, 1);
    table.prevote(0, 1, 2);
    table.precommit(1, 0, 1);
    table.prevote(1, 2, 2);
    // Two of seven validators are accused.
    let broken = table.check([0, 2], &[0, 1, 2]).unwrap_err();
    assert_eq!(broken.invariant, Invariant::Accountability);
    // With less than a third faulty, the disagreement itself is the violation. With more than
    // two thirds, accountability is not guaranteed.
    assert_eq!(table.check([0, 2], &[0, 1]), Ok(()));
    assert_eq!(table.check([0, 2], &[0, 1, 2, 3, 4]), Ok(()));
    table.view_change(2, 3, None);
    table.precommit(2, 0, 1);
    assert_eq!(table.check([0, 2], &[0, 1, 2]), Ok(()));
    // If both blocks are of one round, only equivocation counts.
    assert!(table.check([2, 2], &[0, 1, 2]).is_err());
}

#[test]
fn accusing_an_honest_validator_is_a_violation() {
    assert_eq!(check_honest_not_accused(3, HEIGHT, &[]), Ok(()));
    let broken = check_honest_not_accused(3, HEIGHT, &[ProvableFault::Amnesia]).unwrap_err();
    assert_eq!(broken.invariant, Invariant::FalseAccusation);
    assert!(
        broken
            .description
            .ends_with("honest validator 3 of amnesia")
    );
}
