//! Conceals prepared blocks.

use std::collections::BTreeMap;

use pyralog_consensus::{
    Justification, Message, Proposal, QuorumCertificate, Statement, ViewChange,
};
use pyralog_primitives::codec::List;
use pyralog_primitives::{Address, Height, Round};

use super::{Context, Envelope, Misconduct, Strategy};

/// Maximum number of rounds whose view changes are stored.
const ROUND_COUNT_MAX: usize = 4;

/// Omits its prepared block from view changes. As a proposer, justifies its proposal with the
/// view changes that have the earliest prepared blocks.
#[derive(Debug, Default)]
pub(super) struct HidePrepared {
    view_changes: BTreeMap<(Height, Round), BTreeMap<Address, ProvedViewChange>>,
}

type ProvedViewChange = (ViewChange, Option<QuorumCertificate>);

impl Strategy for HidePrepared {
    fn on_receive(&mut self, message: &Message) {
        if let Message::ViewChange {
            view_change: wish,
            quorum_certificate: proof,
        } = message
        {
            let round = self
                .view_changes
                .entry((wish.height, wish.round))
                .or_default();
            round.insert(wish.validator, (*wish, proof.clone()));
            if self.view_changes.len() > ROUND_COUNT_MAX {
                self.view_changes.pop_first();
            }
        }
    }

    fn on_send(&mut self, mut envelope: Envelope, context: &mut Context<'_>) -> Vec<Envelope> {
        match &mut envelope.message {
            Message::ViewChange {
                view_change: wish,
                quorum_certificate: proof,
            } => {
                if wish.prepared.is_some() {
                    context.record_fault(Misconduct::HiddenPreparation);
                }
                wish.prepared = None;
                *proof = None;
                sign_view_change(wish, context);
            }
            Message::Proposal(proposal) => {
                if let Some(block) = self.replace_justification(proposal, context) {
                    envelope.block = Some(block);
                }
            }
            Message::Vote(_)
            | Message::Polka(_)
            | Message::RoundCertificate(_)
            | Message::LeaderVote(_) => {}
        }
        vec![envelope]
    }
}

fn sign_view_change(wish: &mut ViewChange, context: &Context<'_>) {
    let statement = Statement::ViewChange {
        height: wish.height,
        round: wish.round,
        prepared: wish.prepared,
    };
    let bytes = statement.sign_bytes(context.genesis);
    wish.signature = context.keyring.sign(context.validator, &bytes);
}

impl HidePrepared {
    /// Replaces the justification of a proposal, if other view changes allow it to propose a new
    /// block.
    fn replace_justification(
        &self,
        proposal: &mut Proposal,
        context: &mut Context<'_>,
    ) -> Option<std::sync::Arc<crate::block::Block>> {
        let justification = proposal.justification.as_ref()?;
        let needed = justification.view_changes.len();
        let position = (
            proposal.signed_proposal.height,
            proposal.signed_proposal.round,
        );
        let mut known: BTreeMap<Address, ProvedViewChange> =
            self.view_changes.get(&position).cloned()?;
        let mut own = *justification
            .view_changes
            .iter()
            .find(|wish| wish.validator == context.address())?;
        own.prepared = None;
        sign_view_change(&mut own, context);
        known.insert(own.validator, (own, None));
        let mut picked: Vec<ProvedViewChange> = known.into_values().collect();
        picked.sort_by_key(|(wish, _)| wish.prepared);
        picked.truncate(needed);
        if picked.iter().any(|(wish, _)| wish.prepared.is_some()) {
            return None;
        }
        picked.sort_by_key(|(wish, _)| wish.validator);
        let wishes = picked.into_iter().map(|(wish, _)| wish).collect();
        proposal.justification = Some(Justification {
            view_changes: List::new(wishes).expect("one wish of each validator"),
            prepared_proof: None,
        });
        let block = crate::block::Block::new(crate::block::BlockContent {
            height: position.0,
            parent: context.tip,
            proposer: context.address(),
            salt: context.rng.next_u64(),
            has_transactions: false,
            is_executable: true,
        });
        let block = std::sync::Arc::new(block);
        context.created_blocks.push(std::sync::Arc::clone(&block));
        proposal.signed_proposal = context.repropose(&proposal.signed_proposal, block.id);
        context.record_fault(Misconduct::HiddenPreparation);
        Some(block)
    }
}
