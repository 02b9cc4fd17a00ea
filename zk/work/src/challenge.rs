//! Proof-of-work challenges that a server issues before it serves a costly request.
//!
//! ```text
//! client ── request for a challenge ──▶ Challenger::issue ──▶ Challenge
//! client: Search over challenge.puzzle(…)
//! client ── request, Solution ──▶ Challenger::accept ──▶ accepted once, or a SolutionError
//! ```
//!
//! The server is stateless with respect to challenges. The server nonce is a keyed hash
//! over all parameters of the challenge under a secret of the server. So the server
//! recognizes its own challenges, and nobody else can forge them.

use pyralog_primitives::{Domain, DurationMs, GenesisHash, Hash, TimestampMs, WorkNonce};

use crate::puzzle::{NotEnoughWork, Puzzle, RequestParts, Subject};
use crate::replay::{InsertResult, ReplayCache};
use crate::target::Target;

/// Maximum lifetime of a challenge. Too high: the server must store more solutions at a
/// time, and an attacker can stockpile work for a flood. Too low: a slow client never
/// finishes in time.
pub const LIFETIME_MAX: DurationMs = DurationMs::new(10 * 60 * 1000);

/// Maximum number of compressions that [`Challenger::accept`] performs for any input:
/// three to authenticate the challenge, three for the seed, one for the solution. Earlier
/// rejections cost less.
pub const CHECK_COMPRESSIONS: u32 = 7;

/// Secret key that authenticates a server's challenges. Draw it at startup and keep it
/// private.
pub struct ChallengerSecret([u8; 32]);

impl ChallengerSecret {
    /// Creates the secret from 32 random bytes.
    pub const fn new(seed: [u8; 32]) -> Self {
        Self(seed)
    }
}

/// Client identity: the hash of a peer id or an address, as the server sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientId(Hash);

impl ClientId {
    /// Creates a client identity from a hash.
    pub const fn new(hash: Hash) -> Self {
        Self(hash)
    }
}

/// Authentication code of a challenge; only the server can compute it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServerNonce(Hash);

impl ServerNonce {
    /// Creates a nonce from its received hash.
    pub const fn new(hash: Hash) -> Self {
        Self(hash)
    }

    /// Returns the hash.
    pub const fn get(self) -> Hash {
        self.0
    }
}

/// Proof-of-work challenge for one client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Challenge {
    /// Network of the challenge.
    pub network: GenesisHash,
    /// Authentication code over all other fields and the client.
    pub server_nonce: ServerNonce,
    /// Expiry: the server rejects solutions from this time on.
    pub expires: TimestampMs,
    /// Difficulty target.
    pub target: Target,
}

impl Challenge {
    /// Returns the puzzle of this client for this request.
    pub fn puzzle(&self, client: ClientId, subject: Subject) -> Puzzle {
        Puzzle::of_request(&RequestParts {
            network: self.network,
            server_nonce: &self.server_nonce.0,
            client: &client.0,
            target: self.target,
            subject,
        })
    }
}

/// Solution that a client sends with its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Solution {
    /// Challenge, unchanged.
    pub challenge: Challenge,
    /// Nonce that solves the puzzle.
    pub nonce: WorkNonce,
}

/// Reason why the server rejects a solution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SolutionError {
    /// The challenge has expired. The client must request a new one.
    #[error("the challenge expired at {expires}, the current time is {now}; request a new one")]
    Expired {
        /// Expiry of the challenge.
        expires: TimestampMs,
        /// Current time.
        now: TimestampMs,
    },
    /// This server did not issue the challenge to this client. The client is at fault,
    /// unless the server has restarted; the client may request a new challenge.
    #[error("unknown challenge: this server did not issue it to this client; request a new one")]
    NotIssued,
    /// The nonce does not meet the target.
    #[error(transparent)]
    NotEnoughWork(#[from] NotEnoughWork),
    /// The client already used the solution.
    #[error("the solution was already used; each counts once")]
    Replayed,
    /// The replay cache is full. The client can retry when other solutions have expired.
    #[error("the replay cache is full with {remembered} solutions; retry later")]
    CacheFull {
        /// Number of unexpired solutions in the cache.
        remembered: usize,
    },
}

/// Issues proof-of-work challenges and verifies their solutions.
pub struct Challenger {
    network: GenesisHash,
    secret: ChallengerSecret,
    lifetime: DurationMs,
    replays: ReplayCache,
}

impl Challenger {
    /// Creates a challenger. Its challenges expire after `lifetime` (at most
    /// [`LIFETIME_MAX`]), and its replay cache has a capacity of `remembered_max`
    /// solutions (at most [`REPLAY_COUNT_MAX`](crate::REPLAY_COUNT_MAX)).
    pub fn new(
        network: GenesisHash,
        secret: ChallengerSecret,
        lifetime: DurationMs,
        remembered_max: usize,
    ) -> Self {
        Self {
            network,
            secret,
            lifetime: lifetime.min(LIFETIME_MAX),
            replays: ReplayCache::new(remembered_max),
        }
    }

    /// Issues a challenge with this target to `client`. The expiry is based on the same
    /// time as in [`Self::accept`]: if the clock went back, the latest time ever seen.
    pub fn issue(&self, client: ClientId, target: Target, now: TimestampMs) -> Challenge {
        let now = self.replays.latest_time(now);
        let expires = TimestampMs::new(now.get().saturating_add(self.lifetime.get()));
        Challenge {
            network: self.network,
            server_nonce: self.nonce(client, expires, target),
            expires,
            target,
        }
    }

    /// Verifies a solution of `client` for `subject` and accepts it once.
    pub fn accept(
        &mut self,
        client: ClientId,
        subject: Subject,
        solution: &Solution,
        now: TimestampMs,
    ) -> Result<(), SolutionError> {
        let challenge = &solution.challenge;
        let (now, expires) = (self.replays.advance(now), challenge.expires);
        if expires <= now {
            return Err(SolutionError::Expired { expires, now });
        }
        let own = self.nonce(client, expires, challenge.target);
        if challenge.network != self.network || !constant_time_eq(challenge.server_nonce, own) {
            return Err(SolutionError::NotIssued);
        }
        let puzzle = challenge.puzzle(client, subject);
        puzzle.check(solution.nonce)?;
        match self.replays.insert(expires, puzzle.seed()) {
            InsertResult::Inserted => Ok(()),
            InsertResult::Duplicate => Err(SolutionError::Replayed),
            InsertResult::Full => {
                let remembered = self.replays.len();
                Err(SolutionError::CacheFull { remembered })
            }
        }
    }

    fn nonce(&self, client: ClientId, expires: TimestampMs, target: Target) -> ServerNonce {
        let mut hasher = Domain::WorkChallenge.hasher();
        hasher
            .update(&self.secret.0)
            .update(self.network.get().as_bytes())
            .update(client.0.as_bytes())
            .update(&expires.get().to_le_bytes())
            .update(&target.to_bytes());
        ServerNonce(hasher.finish())
    }
}

/// Compares in constant time; otherwise a client could forge a nonce byte by byte.
fn constant_time_eq(one: ServerNonce, other: ServerNonce) -> bool {
    let pairs = one.0.as_bytes().iter().zip(other.0.as_bytes());
    let difference = pairs.fold(0, |found, (one, other)| found | (one ^ other));
    std::hint::black_box(difference) == 0
}

#[cfg(test)]
mod tests;
