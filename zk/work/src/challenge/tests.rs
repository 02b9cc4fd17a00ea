use super::*;
use crate::search::{Progress, Search, StepCount};

const LIFETIME: DurationMs = DurationMs::new(1000);
const NOW: TimestampMs = TimestampMs::new(5_000);

fn hash(byte: u8) -> Hash {
    Hash::new([byte; 32])
}

fn client(byte: u8) -> ClientId {
    ClientId::new(hash(byte))
}

fn subject(byte: u8) -> Subject {
    Subject::new(hash(byte))
}

fn server(secret: u8, remembered_max: usize) -> Challenger {
    let secret = ChallengerSecret::new([secret; 32]);
    Challenger::new(GenesisHash::new(hash(1)), secret, LIFETIME, remembered_max)
}

fn target() -> Target {
    Target::from_zero_bits(6).unwrap()
}

fn solve(challenge: Challenge, client: ClientId, subject: Subject) -> Solution {
    let mut search = Search::new(challenge.puzzle(client, subject), WorkNonce::new(0));
    let Progress::Found(nonce) = search.run(StepCount::new(100)) else {
        panic!("1 in 64 attempts is a solution");
    };
    Solution { challenge, nonce }
}

fn issued_and_solved(server: &Challenger) -> Solution {
    let challenge = server.issue(client(2), target(), NOW);
    solve(challenge, client(2), subject(3))
}

#[test]
fn solution_is_accepted_once() {
    let mut server = server(9, 8);
    let solution = issued_and_solved(&server);
    let mut send = |now| server.accept(client(2), subject(3), &solution, now);
    assert_eq!(send(NOW), Ok(()));
    assert_eq!(send(NOW), Err(SolutionError::Replayed));
}

#[test]
fn second_nonce_for_same_request_is_a_replay() {
    let mut server = server(9, 8);
    let first = issued_and_solved(&server);
    let puzzle = first.challenge.puzzle(client(2), subject(3));
    let after = WorkNonce::new(first.nonce.get() + 1);
    let Progress::Found(nonce) = Search::new(puzzle, after).run(StepCount::new(100)) else {
        panic!("1 in 64 attempts is a solution");
    };
    let second = Solution { nonce, ..first };
    assert_eq!(server.accept(client(2), subject(3), &first, NOW), Ok(()));
    let refused = server.accept(client(2), subject(3), &second, NOW);
    assert_eq!(refused, Err(SolutionError::Replayed));
}

#[test]
fn expired_solution_is_rejected() {
    let mut server = server(9, 8);
    let solution = issued_and_solved(&server);
    let expires = TimestampMs::new(6_000);
    let refused = server.accept(client(2), subject(3), &solution, expires);
    assert_eq!(
        refused,
        Err(SolutionError::Expired {
            expires,
            now: expires
        })
    );
}

#[test]
fn clock_going_back_does_not_revive_expired_solutions() {
    let mut server = server(9, 8);
    let solution = issued_and_solved(&server);
    assert_eq!(server.accept(client(2), subject(3), &solution, NOW), Ok(()));
    let later = TimestampMs::new(7_000);
    let other = solve(
        server.issue(client(4), target(), later),
        client(4),
        subject(3),
    );
    assert_eq!(server.accept(client(4), subject(3), &other, later), Ok(()));
    let refused = server.accept(client(2), subject(3), &solution, NOW);
    assert!(matches!(refused, Err(SolutionError::Expired { .. })));
}

#[test]
fn challenge_issued_after_clock_went_back_is_solvable() {
    let mut server = server(9, 8);
    let solution = issued_and_solved(&server);
    let ahead = TimestampMs::new(60_000);
    let refused = server.accept(client(2), subject(3), &solution, ahead);
    assert!(matches!(refused, Err(SolutionError::Expired { .. })));
    let fresh = issued_and_solved(&server);
    let most = TimestampMs::new(ahead.get() + LIFETIME.get());
    assert_eq!(fresh.challenge.expires, most);
    assert_eq!(server.accept(client(2), subject(3), &fresh, NOW), Ok(()));
}

#[test]
fn challenge_of_another_client_or_server_is_rejected() {
    let mut own = server(9, 8);
    let solution = issued_and_solved(&own);
    let refused = own.accept(client(5), subject(3), &solution, NOW);
    assert_eq!(refused, Err(SolutionError::NotIssued));
    let refused = server(8, 8).accept(client(2), subject(3), &solution, NOW);
    assert_eq!(refused, Err(SolutionError::NotIssued));
}

#[test]
fn challenge_with_changed_target_or_expiry_is_rejected() {
    let mut server = server(9, 8);
    let given = server.issue(client(2), target(), NOW);
    let easier = Challenge {
        target: Target::EASIEST,
        ..given
    };
    let later = Challenge {
        expires: TimestampMs::new(60_000),
        ..given
    };
    let elsewhere = Challenge {
        network: GenesisHash::new(hash(7)),
        ..given
    };
    for changed in [easier, later, elsewhere] {
        let solution = solve(changed, client(2), subject(3));
        let refused = server.accept(client(2), subject(3), &solution, NOW);
        assert_eq!(refused, Err(SolutionError::NotIssued));
    }
}

#[test]
fn work_for_one_request_does_not_count_for_another() {
    let mut server = server(9, 8);
    let challenge = server.issue(client(2), target(), NOW);
    let solution = solve(challenge, client(2), subject(3));
    // One in 64 subjects accepts the nonce by chance; most must reject it.
    let refused = (10..30).filter(|byte| {
        let answer = server.accept(client(2), subject(*byte), &solution, NOW);
        matches!(answer, Err(SolutionError::NotEnoughWork(_)))
    });
    assert!(refused.count() > 15);
}

#[test]
fn full_replay_cache_rejects_instead_of_evicting() {
    let mut server = server(9, 1);
    let first = issued_and_solved(&server);
    assert_eq!(server.accept(client(2), subject(3), &first, NOW), Ok(()));
    let second = solve(first.challenge, client(2), subject(4));
    let refused = server.accept(client(2), subject(4), &second, NOW);
    assert_eq!(refused, Err(SolutionError::CacheFull { remembered: 1 }));
    let replayed = server.accept(client(2), subject(3), &first, NOW);
    assert_eq!(replayed, Err(SolutionError::Replayed));
    let later = TimestampMs::new(6_500);
    let third = solve(
        server.issue(client(2), target(), later),
        client(2),
        subject(4),
    );
    assert_eq!(server.accept(client(2), subject(4), &third, later), Ok(()));
}

#[test]
fn lifetime_is_capped_at_the_maximum() {
    let secret = ChallengerSecret::new([9; 32]);
    let forever = DurationMs::new(u64::MAX);
    let server = Challenger::new(GenesisHash::new(hash(1)), secret, forever, usize::MAX);
    let challenge = server.issue(client(2), target(), NOW);
    let last = TimestampMs::new(NOW.get() + LIFETIME_MAX.get());
    assert_eq!(challenge.expires, last);
}
