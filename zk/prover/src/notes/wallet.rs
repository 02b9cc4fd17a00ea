//! Wallet: finds its own notes and spends them.

use std::collections::{BTreeMap, BTreeSet};

use ark_bn254::Fr;
use ark_ff::AdditiveGroup;
use pyralog_primitives::zk::{
    CompactAction, FieldElement, Groth16Proof, ShieldedAction, ShieldedKind, ShieldedOutput,
    StatementId,
};
use pyralog_primitives::{Amount, GenesisHash, PublicKey};
use pyralog_zk::groth16::{NotCanonical, decode_field, encode_field};
use pyralog_zk::transfer::{
    NOTE_COUNT_MAX, Note, NoteHasher, NoteSpend, TREE_DEPTH, Transfer, TransferCircuit,
    TransferSecret, Units, external_data_hash,
};
use rand_core::CryptoRng;

use crate::notes::encrypted::{EncryptError, decrypt_note, encrypt_note};
use crate::notes::field::random_field_element;
use crate::notes::keys::{Keys, ShieldedAddress, WalletSeed};
use crate::notes::tree::{MerklePath, NoteTree};

/// Unspent note of the wallet.
#[derive(Clone, Copy)]
struct UnspentNote {
    note: Note,
    position: u64,
}

/// Keys of a wallet with its unspent notes.
pub struct Wallet {
    keys: Keys,
    hashes: NoteHasher,
    tree: NoteTree,
    /// Unspent notes by nullifier.
    unspent_notes: BTreeMap<FieldElement, UnspentNote>,
    /// Nullifiers of all notes ever found.
    known_nullifiers: BTreeSet<FieldElement>,
}

/// Parameters of a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Payment {
    /// Network of the transaction.
    pub network: GenesisHash,
    /// Key that signs the transaction.
    pub sender: PublicKey,
    /// Tokens that enter or leave the pool.
    pub kind: ShieldedKind,
    /// `fee_max` of the transaction. The spent notes pay it, except when shielding.
    pub fee: Amount,
    /// Deposit for the new state, paid like the fee.
    pub deposit: Amount,
    /// Address that receives a new note.
    pub to: ShieldedAddress,
    /// Amount of that note. The rest returns to the wallet as change.
    pub amount: Amount,
}

/// Transfer with its witness, ready for the prover.
#[derive(Clone, Debug)]
pub struct UnprovedTransfer {
    /// Public inputs.
    pub public: Transfer,
    /// Witness.
    pub secret: TransferSecret,
    kind: ShieldedKind,
    deposit: Amount,
    outputs: [ShieldedOutput; 2],
}

impl UnprovedTransfer {
    /// Returns the circuit to prove.
    pub fn circuit(&self) -> TransferCircuit {
        TransferCircuit::new(&self.public, &self.secret)
    }

    /// Returns the action with a proof of the circuit.
    pub fn to_action(&self, statement: StatementId, proof: Groth16Proof) -> ShieldedAction {
        ShieldedAction {
            statement,
            kind: self.kind,
            deposit: self.deposit,
            root: encode_field(self.public.root),
            nullifiers: self.public.nullifiers.map(encode_field),
            outputs: self.outputs,
            proof,
        }
    }
}

/// Error for a malformed action from the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScanError {
    /// A commitment is not a field element.
    #[error(transparent)]
    NotCanonical(#[from] NotCanonical),
    /// There are more notes than the tree can hold.
    #[error("the note tree is full")]
    TreeFull,
}

/// Reason why a wallet cannot create a transfer. The wallet owner must act.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SpendError {
    /// An amount does not fit a note.
    #[error("amount too large: a shielded transaction moves at most {} tokens", Units::new(u64::MAX).to_amount())]
    AmountOverflow,
    /// The balance is too low.
    #[error(
        "insufficient shielded balance: the wallet has {found} tokens, amount and fee are {needed}"
    )]
    InsufficientBalance {
        /// Amount plus fee.
        needed: Amount,
        /// Balance of the wallet.
        found: Amount,
    },
    /// The balance is spread over too many notes.
    #[error(
        "a transaction spends at most two notes: the two largest have {found} tokens, amount and \
         fee are {needed}; merge them first, by a transfer of {mergeable} tokens to your own address"
    )]
    FragmentedBalance {
        /// Amount plus fee.
        needed: Amount,
        /// Sum of the two largest notes.
        found: Amount,
        /// Amount left after merging them: `found` minus the fee.
        mergeable: Amount,
    },
    /// The address of the receiver is invalid.
    #[error(transparent)]
    Address(#[from] EncryptError),
}

impl Wallet {
    /// Creates a wallet that has scanned nothing.
    pub fn new(seed: &WalletSeed) -> Self {
        Self {
            keys: Keys::new(seed),
            hashes: NoteHasher::default(),
            tree: NoteTree::default(),
            unspent_notes: BTreeMap::new(),
            known_nullifiers: BTreeSet::new(),
        }
    }

    /// Returns the keys.
    pub const fn keys(&self) -> &Keys {
        &self.keys
    }

    /// Returns the total balance; spending it may take several transfers.
    pub fn balance(&self) -> Amount {
        Amount::new(sum(self.unspent_notes.values()))
    }

    /// Returns the number of unspent notes.
    pub fn note_count(&self) -> usize {
        self.unspent_notes.len()
    }

    /// Computes the root of the note tree after the scanned actions.
    pub fn root(&mut self) -> FieldElement {
        encode_field(self.tree.root())
    }

    /// Scans the next action of the chain: removes the notes that it spends, and adds the new notes
    /// of this wallet. The wallet must scan all actions, in order.
    pub fn scan(&mut self, action: &CompactAction) -> Result<(), ScanError> {
        if self.tree.count() >= NOTE_COUNT_MAX {
            return Err(ScanError::TreeFull);
        }
        let [first, second] = action.outputs.map(|output| decode_field(output.commitment));
        let commitments = [first?, second?];
        for nullifier in &action.nullifiers {
            self.unspent_notes.remove(nullifier);
        }
        for (output, commitment) in action.outputs.iter().zip(commitments) {
            let note = decrypt_note(self.keys.viewing_key(), output);
            let found = note.filter(|note| note.amount.get() > 0).and_then(|note| {
                let nullifier = self.hashes.nullifier(self.keys.spending_key(), commitment);
                let nullifier = encode_field(nullifier);
                // A sender may create the same note twice, even after the first is spent; only
                // one of them can be spent.
                let is_new = self.known_nullifiers.insert(nullifier);
                is_new.then_some((nullifier, note))
            });
            let position = self.tree.append(commitment, found.is_some());
            if let Some((nullifier, note)) = found {
                let unspent = UnspentNote { note, position };
                self.unspent_notes.insert(nullifier, unspent);
            }
        }
        Ok(())
    }

    /// Builds a transfer over the latest scanned root. The spent notes stay in the wallet until it
    /// scans the action.
    pub fn build_transfer(
        &mut self,
        payment: &Payment,
        rng: &mut impl CryptoRng,
    ) -> Result<UnprovedTransfer, SpendError> {
        let units = |amount: Option<Amount>| {
            let units = amount.and_then(Units::from_amount);
            units.ok_or(SpendError::AmountOverflow)
        };
        let costs = units(payment.fee.checked_add(payment.deposit))?.to_amount();
        let (value_in, value_out) = match payment.kind {
            ShieldedKind::Shield { amount } => (amount, Some(Amount::ZERO)),
            ShieldedKind::Transfer => (Amount::ZERO, Some(costs)),
            ShieldedKind::Unshield { amount, .. } => (Amount::ZERO, amount.checked_add(costs)),
        };
        let (value_in, value_out) = (units(Some(value_in))?, units(value_out)?);
        let amount = units(Some(payment.amount))?;
        let total_out = u128::from(amount.get()) + u128::from(value_out.get());
        let needed = total_out.saturating_sub(value_in.get().into());
        let selected = self.select_notes(needed, costs)?;
        let change = sum(&selected) + u128::from(value_in.get()) - total_out;
        let change = units(Some(Amount::new(change)))?;

        let mut selected = selected.into_iter();
        let spent = [(); 2].map(|()| match selected.next() {
            Some(owned) => self.spend_note(owned),
            None => dummy_note(random_field_element(rng)),
        });
        let own = *self.keys.viewing_key().address();
        let mut recipients = [(payment.to, amount), (own, change)];
        if rng.next_u32() & 1 == 1 {
            recipients.reverse();
        }
        let created = recipients.map(|(to, amount)| Note {
            owner: to.owner(),
            amount,
            blinding: random_field_element(rng),
        });
        let [first, second] = [0, 1].map(|index| {
            let Note {
                amount, blinding, ..
            } = created[index];
            encrypt_note(&recipients[index].0, amount, blinding, rng)
        });
        Ok(UnprovedTransfer {
            public: Transfer {
                root: self.tree.root(),
                nullifiers: spent.each_ref().map(|spent| self.nullifier(spent)),
                commitments: created.map(|note| self.hashes.commitment(&note)),
                value_in,
                value_out,
                external: external_data_hash(payment.network, &payment.sender),
            },
            secret: TransferSecret {
                spending_key: self.keys.spending_key(),
                spent,
                created,
            },
            kind: payment.kind,
            deposit: payment.deposit,
            outputs: [first?, second?],
        })
    }

    /// Selects the fewest notes that cover an amount, the largest first.
    fn select_notes(&self, needed: u128, fee: Amount) -> Result<Vec<UnspentNote>, SpendError> {
        let mut largest: Vec<UnspentNote> = self.unspent_notes.values().copied().collect();
        largest.sort_by_key(|owned| std::cmp::Reverse(owned.note.amount));
        largest.truncate(2);
        if let Some(count) = (0..=largest.len()).find(|count| sum(&largest[..*count]) >= needed) {
            largest.truncate(count);
            return Ok(largest);
        }
        let (needed, found) = (Amount::new(needed), self.balance());
        if found < needed {
            return Err(SpendError::InsufficientBalance { needed, found });
        }
        let found = Amount::new(sum(&largest));
        Err(SpendError::FragmentedBalance {
            needed,
            found,
            mergeable: found.checked_sub(fee).unwrap_or_default(),
        })
    }

    fn spend_note(&mut self, owned: UnspentNote) -> NoteSpend {
        let MerklePath { sides, siblings } = self.tree.path(owned.position);
        NoteSpend {
            amount: owned.note.amount,
            blinding: owned.note.blinding,
            sides,
            siblings,
        }
    }

    fn nullifier(&mut self, spent: &NoteSpend) -> Fr {
        let commitment = self.hashes.commitment(&Note {
            owner: self.keys.viewing_key().address().owner(),
            amount: spent.amount,
            blinding: spent.blinding,
        });
        self.hashes.nullifier(self.keys.spending_key(), commitment)
    }
}

fn sum<'a>(notes: impl IntoIterator<Item = &'a UnspentNote>) -> u128 {
    let amounts = notes.into_iter().map(|owned| owned.note.amount.get());
    amounts.map(u128::from).sum()
}

/// Returns a zero-value dummy note; its nullifier is indistinguishable from others.
fn dummy_note(blinding: Fr) -> NoteSpend {
    NoteSpend {
        amount: Units::new(0),
        blinding,
        sides: vec![false; TREE_DEPTH],
        siblings: vec![Fr::ZERO; TREE_DEPTH],
    }
}
