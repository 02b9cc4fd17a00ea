//! Batch verification agrees with single verification on any mix of inputs.

use curve25519_dalek::constants::{ED25519_BASEPOINT_POINT, EIGHT_TORSION};
use curve25519_dalek::edwards::EdwardsPoint;
use curve25519_dalek::scalar::Scalar;
use pyralog_kit::scaled;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use sha2::{Digest, Sha512};

use super::*;
use crate::keys::{PublicKey, SecretKey, Signature};
use crate::sign_bytes::SignBytes;

/// Signature under test, with its signer and message.
struct Case {
    signer: PublicKey,
    signature: Signature,
    message: SignBytes,
}

impl Case {
    fn item(&self) -> BatchItem {
        BatchItem::new(self.signer, self.signature, &self.message)
    }

    fn is_valid_alone(&self) -> bool {
        self.signer.verify(&self.message, &self.signature).is_ok()
    }
}

struct Cases(ChaCha8Rng);

impl Cases {
    fn bytes<const N: usize>(&mut self) -> [u8; N] {
        let mut bytes = [0; N];
        self.0.fill_bytes(&mut bytes);
        bytes
    }

    fn random_below(&mut self, limit: usize) -> usize {
        self.0.next_u32() as usize % limit
    }

    fn message(&mut self) -> SignBytes {
        let length = self.random_below(200);
        let mut bytes = vec![0; length];
        self.0.fill_bytes(&mut bytes);
        SignBytes::from_test_vector(&bytes)
    }

    fn honest(&mut self) -> Case {
        // Few signers, so that some share a key, as with busy accounts.
        let key = SecretKey::from_seed(&[self.random_below(8) as u8; 32]);
        let message = self.message();
        Case {
            signer: key.public_key(),
            signature: key.sign(&message),
            message,
        }
    }

    /// Returns a case with one bit of key, signature or message flipped after signing.
    fn tampered(&mut self) -> Case {
        let mut case = self.honest();
        let flip = |bytes: &mut [u8], bit: usize| bytes[bit / 8] ^= 1 << (bit % 8);
        match self.random_below(3) {
            0 => {
                let mut bytes = *case.signer.as_bytes();
                flip(&mut bytes, self.random_below(256));
                case.signer = PublicKey::new(bytes);
            }
            1 => {
                let mut bytes = *case.signature.as_bytes();
                flip(&mut bytes, self.random_below(512));
                case.signature = Signature::new(bytes);
            }
            _ => case.message = self.message(),
        }
        case
    }

    fn torsion(&mut self) -> EdwardsPoint {
        EIGHT_TORSION[self.random_below(8)]
    }

    fn scalar(&mut self) -> Scalar {
        Scalar::from_bytes_mod_order_wide(&self.bytes())
    }

    /// Returns a signature that satisfies the cofactored equation: key and nonce may have
    /// any torsion component, and the secret may be zero, which leaves torsion only.
    fn torsioned(&mut self) -> Case {
        let secret = if self.random_below(4) == 0 {
            Scalar::ZERO
        } else {
            self.scalar()
        };
        let nonce = if self.random_below(4) == 0 {
            Scalar::ZERO
        } else {
            self.scalar()
        };
        let key = (secret * ED25519_BASEPOINT_POINT + self.torsion()).compress();
        let commitment = (nonce * ED25519_BASEPOINT_POINT + self.torsion()).compress();
        let message = self.message();
        let challenge = challenge(commitment.as_bytes(), key.as_bytes(), &message);
        let response = nonce + challenge * secret;
        Case {
            signer: PublicKey::new(key.to_bytes()),
            signature: signature(commitment.as_bytes(), &response.to_bytes()),
            message,
        }
    }

    /// Returns encodings with y at or above the field order, or the point x = 0 with a
    /// sign bit.
    fn non_canonical(&mut self) -> Case {
        let mut encoding = [0xff; 32];
        encoding[0] = 0xed + self.random_below(19) as u8;
        encoding[31] = if self.random_below(2) == 0 {
            0x7f
        } else {
            0xff
        };
        let mut case = self.torsioned();
        let mut response = [0; 32];
        if self.random_below(2) == 0 {
            response.copy_from_slice(&case.signature.as_bytes()[32..]);
        }
        let commitment: [u8; 32] = case.signature.as_bytes()[..32].try_into().unwrap();
        match self.random_below(2) {
            0 => case.signer = PublicKey::new(encoding),
            _ => case.signature = signature(&encoding, &response),
        }
        if self.random_below(2) == 0 {
            case.signature = signature(&commitment, &[0; 32]);
        }
        case
    }

    /// Returns a signature whose response is increased by the group order: the same
    /// number, not reduced.
    fn unreduced(&mut self) -> Case {
        const ORDER: [u8; 32] = [
            0xed, 0xd3, 0xf5, 0x5c, 0x1a, 0x63, 0x12, 0x58, 0xd6, 0x9c, 0xf7, 0xa2, 0xde, 0xf9,
            0xde, 0x14, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x10,
        ];
        let mut case = self.honest();
        let mut bytes = *case.signature.as_bytes();
        let mut carry = 0;
        for (byte, order) in bytes[32..].iter_mut().zip(ORDER) {
            let sum = u16::from(*byte) + u16::from(order) + carry;
            *byte = sum as u8;
            carry = sum >> 8;
        }
        case.signature = Signature::new(bytes);
        case
    }

    fn any(&mut self) -> Case {
        match self.random_below(12) {
            0..4 => self.honest(),
            4..6 => self.tampered(),
            6..9 => self.torsioned(),
            9 => self.non_canonical(),
            10 => self.unreduced(),
            _ => {
                let (signer, signature) = (self.bytes(), self.bytes());
                let message = self.message();
                Case {
                    signer: PublicKey::new(signer),
                    signature: Signature::new(signature),
                    message,
                }
            }
        }
    }
}

fn challenge(commitment: &[u8; 32], key: &[u8; 32], message: &SignBytes) -> Scalar {
    let hash = Sha512::new().chain_update(commitment).chain_update(key);
    Scalar::from_bytes_mod_order_wide(&hash.chain_update(message.as_bytes()).finalize().into())
}

fn signature(commitment: &[u8; 32], response: &[u8; 32]) -> Signature {
    Signature::new([*commitment, *response].concat().try_into().unwrap())
}

/// Compares batches of random size with single verification. Returns the number of valid
/// and invalid cases.
fn compare(seed: u64, cases_min: usize) -> (usize, usize) {
    let mut cases = Cases(ChaCha8Rng::seed_from_u64(seed));
    let (mut good, mut bad) = (0, 0);
    let mut keys = KeyCache::default();
    while good + bad < cases_min {
        let count = 1 + cases.random_below(40);
        // Some batches have no tampering and must pass as a whole.
        let clean = cases.random_below(3) == 0;
        let batch: Vec<Case> = (0..count)
            .map(|_| {
                if clean {
                    cases.torsioned()
                } else {
                    cases.any()
                }
            })
            .collect();
        let alone: Vec<bool> = batch.iter().map(Case::is_valid_alone).collect();
        let items: Vec<BatchItem> = batch.iter().map(Case::item).collect();
        let each_its_source: Vec<&[BatchItem]> = items.chunks(1).collect();
        // Check the equation directly: the fallback to single verification would mask a false rejection.
        assert_eq!(
            equation::is_batch_valid(&Vec::from_iter(&items), &mut keys),
            alone.iter().all(|good| *good),
            "seed {seed}"
        );
        let together = verify_sources_cached(&each_its_source, &mut keys).concat();
        let together: Vec<bool> = together
            .iter()
            .map(|v| *v == SignatureStatus::Valid)
            .collect();
        assert_eq!(together, alone, "seed {seed}");
        assert_eq!(
            verify_batch(&items).is_ok(),
            alone.iter().all(|good| *good),
            "seed {seed}"
        );
        good += alone.iter().filter(|good| **good).count();
        bad += alone.iter().filter(|good| !**good).count();
    }
    (good, bad)
}

#[test]
fn single_and_batch_verification_agree_on_adversarial_cases() {
    let cases_min = scaled(2_000, 10_000);
    let (good, bad) = compare(215, cases_min);
    println!("{good} valid and {bad} invalid signatures; single and batch verification agree");
    assert!(
        good > cases_min / 3 && bad > cases_min / 6,
        "{good} good, {bad} bad"
    );
}

fn honest_items(count: usize) -> Vec<BatchItem> {
    let mut cases = Cases(ChaCha8Rng::seed_from_u64(1));
    (0..count).map(|_| cases.honest().item()).collect()
}

fn forged_item() -> BatchItem {
    let mut case = Cases(ChaCha8Rng::seed_from_u64(2)).honest();
    case.message = SignBytes::from_test_vector(b"another message");
    case.item()
}

#[test]
fn invalid_signature_affects_only_its_source() {
    for forging in 0..5 {
        let mut sources: Vec<Vec<BatchItem>> = (0..5).map(|_| honest_items(9)).collect();
        sources[forging][4] = forged_item();
        let borrowed: Vec<&[BatchItem]> = sources.iter().map(Vec::as_slice).collect();
        for (source, verdicts) in verify_sources(&borrowed).iter().enumerate() {
            if source == forging {
                assert_eq!(verdicts[..4], [SignatureStatus::Valid; 4]);
                assert_eq!(verdicts[4], SignatureStatus::Invalid);
                assert_eq!(verdicts[5..], [SignatureStatus::Unverified; 4]);
            } else {
                assert_eq!(verdicts[..], [SignatureStatus::Valid; 9]);
            }
        }
    }
}

#[test]
fn source_larger_than_a_batch_is_unverified_after_its_first_invalid_signature() {
    let mut items = honest_items(BATCH_COUNT_MAX + 50);
    items[3] = forged_item();
    items[BATCH_COUNT_MAX + 10] = forged_item();
    let other = honest_items(5);
    let verdicts = verify_sources(&[&items, &other]);
    assert_eq!(verdicts[0][3], SignatureStatus::Invalid);
    assert!(
        verdicts[0][4..]
            .iter()
            .all(|verdict| *verdict == SignatureStatus::Unverified)
    );
    assert_eq!(verdicts[1], [SignatureStatus::Valid; 5]);
}

#[test]
fn invalid_signature_is_found_at_every_index() {
    for count in 1..20 {
        for forged in 0..count {
            let mut items = honest_items(count);
            items[forged] = forged_item();
            let each_its_source: Vec<&[BatchItem]> = items.chunks(1).collect();
            let verdicts = verify_sources(&each_its_source).concat();
            for (index, verdict) in verdicts.into_iter().enumerate() {
                let expected = if index == forged {
                    SignatureStatus::Invalid
                } else {
                    SignatureStatus::Valid
                };
                assert_eq!(verdict, expected, "{forged} of {count}");
            }
        }
    }
}

#[test]
fn empty_batches_and_sources_are_valid() {
    assert_eq!(verify_batch(&[]), Ok(()));
    assert_eq!(verify_sources(&[]), Vec::<Vec<SignatureStatus>>::new());
    let items = honest_items(3);
    let verdicts = verify_sources(&[&[], &items, &[]]);
    assert_eq!(verdicts, [vec![], vec![SignatureStatus::Valid; 3], vec![]]);
}

#[test]
fn statuses_are_exact_for_any_split_into_sources() {
    // Signing is slow, so a few items are reused many times.
    let (good, forged) = (honest_items(20), forged_item());
    let mut cases = Cases(ChaCha8Rng::seed_from_u64(7));
    for _ in 0..300 {
        let mut sources = Vec::new();
        for _ in 0..=cases.random_below(12) {
            let length = if cases.random_below(8) == 0 {
                cases.random_below(70)
            } else {
                cases.random_below(6)
            };
            let rate = [0, 0, 2, 10, 100][cases.random_below(5)];
            let item = |cases: &mut Cases| {
                let is_forged = rate > 0 && cases.random_below(rate) == 0;
                if is_forged {
                    forged.clone()
                } else {
                    good[cases.random_below(20)].clone()
                }
            };
            sources.push((0..length).map(|_| item(&mut cases)).collect::<Vec<_>>());
        }
        let borrowed: Vec<&[BatchItem]> = sources.iter().map(Vec::as_slice).collect();
        let expected: Vec<Vec<SignatureStatus>> =
            sources.iter().map(|source| expected(source)).collect();
        assert_eq!(verify_sources(&borrowed), expected);
    }
}

/// Returns the expected result: exact statuses up to the first invalid signature,
/// unverified after it.
fn expected(source: &[BatchItem]) -> Vec<SignatureStatus> {
    let mut forged_before = false;
    let mut verdict = |item: &BatchItem| {
        let verdict = match (forged_before, item.is_valid(&mut KeyCache::default())) {
            (true, _) => SignatureStatus::Unverified,
            (false, true) => SignatureStatus::Valid,
            (false, false) => SignatureStatus::Invalid,
        };
        forged_before |= verdict == SignatureStatus::Invalid;
        verdict
    };
    source.iter().map(&mut verdict).collect()
}

/// Returns the same signature with `by` added to its response.
fn with_response_moved(case: &Case, by: Scalar) -> Case {
    let bytes = case.signature.as_bytes();
    let response = Scalar::from_bytes_mod_order(bytes[32..].try_into().unwrap()) + by;
    Case {
        signer: case.signer,
        signature: signature(bytes[..32].try_into().unwrap(), &response.to_bytes()),
        message: case.message.clone(),
    }
}

#[test]
fn invalid_signatures_that_cancel_out_are_found() {
    let mut cases = Cases(ChaCha8Rng::seed_from_u64(8));
    let (one, other, third) = (cases.honest(), cases.honest(), cases.honest());
    let step = cases.scalar();
    let items = [
        with_response_moved(&one, step).item(),
        with_response_moved(&other, -step).item(),
        third.item(),
    ];
    let verdicts = verify_sources(&items.chunks(1).collect::<Vec<_>>()).concat();
    assert_eq!(
        verdicts,
        [
            SignatureStatus::Invalid,
            SignatureStatus::Invalid,
            SignatureStatus::Valid
        ]
    );
}

/// Returns the coefficient of a batch of one item.
fn coefficient(signer: PublicKey, signature: Signature, message: &SignBytes) -> Scalar {
    equation::coefficients(&[&BatchItem::new(signer, signature, message)])[0]
}

#[test]
fn coefficients_depend_on_every_part_of_every_item() {
    let case = Cases(ChaCha8Rng::seed_from_u64(9)).honest();
    let first = coefficient(case.signer, case.signature, &case.message);
    let other = SignBytes::from_test_vector(b"other");
    assert_ne!(
        first,
        coefficient(PublicKey::new([1; 32]), case.signature, &case.message)
    );
    assert_ne!(
        first,
        coefficient(case.signer, Signature::new([1; 64]), &case.message)
    );
    assert_ne!(first, coefficient(case.signer, case.signature, &other));
    let tampered = with_response_moved(&case, Scalar::ONE);
    assert_ne!(
        first,
        coefficient(case.signer, tampered.signature, &case.message)
    );
    let item = case.item();
    let both = equation::coefficients(&[&item, &item]);
    assert!(first != both[0] && both[0] != both[1]);
}
