//! Chains of signed headers, and providers that serve them.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::LazyLock;

use pyralog_light::{LightClient, Options, Provider, ProviderError, TrustLevel, TrustedState};
use pyralog_primitives::block::{Header, Seal};
use pyralog_primitives::certificate::{Certificate, Signers};
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::codec::{Canonical, List, Version};
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::light_block::{CompactLightBlock, LightBlock};
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::validators::{Validator, ValidatorSet};
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{
    Address, BlockId, CertificateHash, Domain, DurationMs, GenesisHash, Hash, Height,
    ParametersHash, Round, SecretKey, SignBytes, StateRoot, TimestampMs, VotingPower,
};

pub(crate) const GENESIS: GenesisHash = GenesisHash::new(Hash::new([7; 32]));
/// Milliseconds between blocks.
pub(crate) const INTERVAL: u64 = 1_000;

static KEYS: LazyLock<Vec<SecretKey>> = LazyLock::new(|| {
    let key =
        |number: u32| SecretKey::from_seed(Domain::Genesis.hash(&number.to_le_bytes()).as_bytes());
    (0..1_200).map(key).collect()
});

pub(crate) fn key(number: u64) -> &'static SecretKey {
    &KEYS[usize::try_from(number).unwrap()]
}

pub(crate) fn member(number: u64, power: u64) -> Validator {
    Validator {
        key: key(number).public_key(),
        power: VotingPower::new(power),
    }
}

/// Returns a set of validators with equal power.
pub(crate) fn set(numbers: Range<u64>) -> ValidatorSet {
    ValidatorSet::new(numbers.map(|number| member(number, 10)).collect()).unwrap()
}

/// Returns the options with a trusting period of this many blocks.
pub(crate) fn options(blocks: u64) -> Options {
    Options {
        finality: FinalityRule::Supermajority,
        trusting_period: Some(DurationMs::new(blocks * INTERVAL)),
        accepts_attestations: false,
        trust_level: TrustLevel::OneThird,
        clock_drift: DurationMs::new(INTERVAL),
        has_block_history: false,
    }
}

pub(crate) fn time_of(height: u64) -> TimestampMs {
    TimestampMs::new(height * INTERVAL)
}

pub(crate) fn header(
    height: u64,
    parent: BlockId,
    [validators_root, next_validators_root]: [MerkleRoot; 2],
) -> Header {
    Header {
        version: Version::V1,
        genesis: GENESIS,
        height: Height::new(height),
        time: time_of(height),
        parent,
        proposer: Address::new([0; 20]),
        tx_root: MerkleRoot::ZERO,
        evidence_root: MerkleRoot::ZERO,
        parent_certificate: CertificateHash::ZERO,
        state_root: StateRoot::ZERO,
        receipts_root: MerkleRoot::ZERO,
        validators_root,
        next_validators_root,
        parameters: ParametersHash::ZERO,
        seal: Seal::Empty,
        era: pyralog_primitives::Era::new(0),
        first_round: Round::FIRST,
        attestations: Hash::ZERO,
    }
}

/// Returns a certificate by the members for which `signs` returns `true`.
pub(crate) fn certify(
    header: &Header,
    round: u32,
    set: &ValidatorSet,
    mut signs: impl FnMut(&Validator) -> bool,
) -> Certificate {
    let (height, round, value) = (header.height, Round::new(round), header.id());
    let message = SignBytes::vote(
        header.genesis,
        VoteKind::Precommit,
        height,
        round,
        Some(value),
    );
    let mut signatures = Vec::new();
    let signers = Signers::of(set, |member| {
        let key = KEYS
            .iter()
            .find(|key| key.public_key() == member.key)
            .filter(|_| signs(member));
        signatures.extend(key.map(|key| key.sign(&message)));
        key.is_some()
    });
    Certificate::Quorum {
        height,
        round,
        value,
        signers,
        signatures: List::new(signatures).unwrap(),
    }
}

/// Returns a light block that the smallest quorum has signed.
pub(crate) fn sign(
    header: Header,
    round: u32,
    validators: ValidatorSet,
    next_validators: ValidatorSet,
) -> LightBlock {
    let mut power = 0;
    let certificate = certify(&header, round, &validators, |member| {
        let is_needed = !validators.is_quorum(VotingPower::new(power));
        power += member.power.get();
        is_needed
    });
    LightBlock {
        header,
        certificate,
        validators,
        next_validators,
    }
}

/// Linked headers, which are signed on demand.
pub(crate) struct Chain {
    /// Ids by height; zero for genesis.
    ids: Vec<BlockId>,
    /// Number of heights with the same validators.
    epoch_blocks: u64,
    set_of_epoch: fn(u64) -> ValidatorSet,
}

impl Chain {
    pub(crate) fn new(
        length: u64,
        epoch_blocks: u64,
        set_of_epoch: fn(u64) -> ValidatorSet,
    ) -> Rc<Self> {
        let roots: Vec<MerkleRoot> = (0..=(length + 1) / epoch_blocks)
            .map(|epoch| set_of_epoch(epoch).root())
            .collect();
        let root = |height: u64| roots[usize::try_from(height / epoch_blocks).unwrap()];
        let mut ids = vec![BlockId::ZERO];
        for height in 1..=length {
            ids.push(
                header(
                    height,
                    *ids.last().unwrap(),
                    [root(height), root(height + 1)],
                )
                .id(),
            );
        }
        Rc::new(Self {
            ids,
            epoch_blocks,
            set_of_epoch,
        })
    }

    pub(crate) fn set(&self, height: u64) -> ValidatorSet {
        (self.set_of_epoch)(height / self.epoch_blocks)
    }

    pub(crate) fn state(&self, height: u64) -> TrustedState {
        TrustedState {
            genesis: GENESIS,
            height: Height::new(height),
            block: self.ids[usize::try_from(height).unwrap()],
            time: time_of(height),
            next_validators: self.set(height + 1),
        }
    }

    pub(crate) fn block(&self, height: u64) -> LightBlock {
        let (validators, next) = (self.set(height), self.set(height + 1));
        sign(
            header(
                height,
                self.state(height - 1).block,
                [validators.root(), next.root()],
            ),
            0,
            validators,
            next,
        )
    }
}

/// Provider of a chain up to a height, with a forged block at its end or without.
#[derive(Clone)]
pub(crate) struct Node {
    chain: Rc<Chain>,
    head: u64,
    pub(crate) forged: Option<LightBlock>,
    /// Number and total size of the responses.
    pub(crate) sent: Rc<Cell<(usize, usize)>>,
}

impl Node {
    pub(crate) fn honest(chain: &Rc<Chain>, head: u64) -> Self {
        Self {
            chain: Rc::clone(chain),
            head,
            forged: None,
            sent: Rc::default(),
        }
    }

    pub(crate) fn malicious(chain: &Rc<Chain>, forged: LightBlock) -> Self {
        let head = forged.header.height.get();
        Self {
            forged: Some(forged),
            ..Self::honest(chain, head)
        }
    }

    /// Returns a client of this node that trusts a height.
    pub(crate) fn client(
        &self,
        trusted: u64,
        options: Options,
        witnesses: &[Self],
    ) -> LightClient<Self> {
        LightClient::new(
            self.chain.state(trusted),
            options,
            self.clone(),
            witnesses.to_vec(),
        )
    }
}

impl Provider for Node {
    fn light_block(
        &mut self,
        height: Option<Height>,
        base: Option<Height>,
    ) -> Result<CompactLightBlock, ProviderError> {
        let height = height.map_or(self.head, Height::get);
        if height > self.head {
            return Err(ProviderError::Behind);
        }
        let forged = self.forged.clone().filter(|_| height == self.head);
        let block = forged.unwrap_or_else(|| self.chain.block(height));
        let encoded = block
            .compact(base.map(|base| self.chain.set(base.get() + 1)).as_ref())
            .encode();
        self.sent
            .update(|(count, bytes)| (count + 1, bytes + encoded.len()));
        Ok(CompactLightBlock::decode(&encoded).unwrap())
    }

    fn history_proof(&mut self, _: Height) -> Result<ChainProof, ProviderError> {
        Err(ProviderError::Failed("this chain has no state".to_owned()))
    }
}
