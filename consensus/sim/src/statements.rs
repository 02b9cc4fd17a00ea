//! Signed statements of validators, collected by height.

use std::collections::{BTreeMap, BTreeSet};

use pyralog_consensus::{Justification, Message, QuorumCertificate, Statement};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{Address, Height};

/// Signed statements of all validators at one height.
///
/// Invariant: each statement was signed by its validator, because only verified messages are
/// added.
#[derive(Debug, Default)]
pub(crate) struct Statements {
    by_signer: BTreeMap<Address, BTreeSet<Statement>>,
}

impl Statements {
    /// Adds a statement of a validator.
    pub(crate) fn add(&mut self, who: Address, statement: Statement) {
        self.by_signer.entry(who).or_default().insert(statement);
    }

    /// Adds all signed statements of a message. `validators` is the set of its height.
    pub(crate) fn add_message(&mut self, message: &Message, validators: &ValidatorSet) {
        match message {
            Message::Proposal(proposal) => {
                self.add(
                    proposal.signed_proposal.validator,
                    (&proposal.signed_proposal).into(),
                );
                if let Some(justification) = &proposal.justification {
                    self.add_justification(justification, validators);
                }
            }
            Message::Vote(vote) => self.add(vote.validator, vote.into()),
            Message::ViewChange {
                view_change: wish,
                quorum_certificate: proof,
            } => {
                self.add(wish.validator, wish.statement());
                if let Some(proof) = proof {
                    self.add_quorum(proof, validators);
                }
            }
            Message::LeaderVote(vote) => self.add(vote.validator, vote.statement()),
            Message::Polka(polka) => self.add_quorum(polka, validators),
            Message::RoundCertificate(over) => {
                for vote in over.votes.iter() {
                    self.add(vote.validator, vote.into());
                }
            }
        }
    }

    fn add_justification(&mut self, justification: &Justification, validators: &ValidatorSet) {
        for wish in justification.view_changes.iter() {
            self.add(wish.validator, wish.statement());
        }
        if let Some(proof) = &justification.prepared_proof {
            self.add_quorum(proof, validators);
        }
    }

    fn add_quorum(&mut self, quorum: &QuorumCertificate, validators: &ValidatorSet) {
        let statement = Statement::Vote {
            kind: quorum.kind,
            height: quorum.height,
            round: quorum.round,
            value: Some(quorum.value),
        };
        for (signer, _) in quorum.signatures(validators) {
            self.add(signer, statement);
        }
    }

    /// Adds the precommits of a valid certificate.
    pub(crate) fn add_certificate(
        &mut self,
        certificate: &Certificate,
        rule: FinalityRule,
        validators: &ValidatorSet,
    ) {
        let Certificate::Quorum {
            height,
            round,
            value,
            ..
        } = certificate
        else {
            return;
        };
        let statement = Statement::Vote {
            kind: VoteKind::Precommit,
            height: *height,
            round: *round,
            value: Some(*value),
        };
        for (key, _) in certificate
            .signatures(rule, validators)
            .into_iter()
            .flatten()
        {
            self.add(key.address(), statement);
        }
    }

    /// Returns all validators with statements.
    pub(crate) fn signers(&self) -> impl Iterator<Item = &Address> {
        self.by_signer.keys()
    }

    /// Returns all statements of a validator.
    pub(crate) fn signed_by<'a>(
        &'a self,
        who: &Address,
    ) -> impl Iterator<Item = &'a Statement> + Clone + use<'a> {
        self.by_signer.get(who).into_iter().flatten()
    }
}

/// Statements by height.
pub(crate) type StatementsByHeight = BTreeMap<Height, Statements>;
