//! Checks of agreement and accountability.

use std::collections::BTreeMap;

use pyralog_consensus::{Message, Statement};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::{Address, Height};

use super::World;
use crate::group::ProcessId;
use crate::invariant::{
    BrokenInvariant, ProvableFault, accuse, check_accountability, check_honest_not_accused,
    provable_faults,
};
use crate::outcome::{Accused, Disagreement};
use crate::process::Process;
use crate::protocol::Protocol;

impl<P: Protocol> World<'_, P> {
    /// Records a statement that an honest validator signed.
    pub(super) fn record_statement(&mut self, who: ProcessId, statement: Statement) {
        let process = &self.processes[who.get()];
        if process.is_honest() {
            let address = self.keyring.address(process.validator);
            let statements = self
                .statements_by_height
                .entry(statement.height())
                .or_default();
            statements.add(address, statement);
        }
    }

    /// Records a message with valid signatures that an honest validator received.
    pub(super) fn record_message(&mut self, message: &Message) {
        let height = message.height();
        let validators = self.validator_sets.at(height);
        let statements = self.statements_by_height.entry(height).or_default();
        statements.add_message(message, &validators);
    }

    /// Checks that the received statements do not accuse an honest validator that has just sent a
    /// statement.
    pub(super) fn check_not_accused(&mut self, who: ProcessId, height: Height) {
        let validator = self.processes[who.get()].validator;
        let address = self.keyring.address(validator);
        let validators = self.validator_sets.at(height);
        if let Some(statements) = self.statements_by_height.get(&height) {
            let charges = provable_faults(&address, statements, &validators);
            self.check(check_honest_not_accused(validator, height, &charges));
        }
    }

    /// Checks a block that an honest validator finalizes with a valid certificate.
    pub(super) fn check_agreement(&mut self, validator: usize, certificate: &Certificate) {
        let height = certificate.height();
        let validators = self.validator_sets.at(height);
        let statements = self.statements_by_height.entry(height).or_default();
        statements.add_certificate(certificate, self.protocol.finality_rule(), &validators);
        let (block, round) = (certificate.block_id(), certificate.round());
        let Err((first, broken)) = self
            .agreement_monitor
            .check(validator, height, round, block)
        else {
            return;
        };
        let accused = self.accused(height);
        self.check(self.check_honest_not_accused(height, &accused));
        let faulty: Vec<Address> = (0..self.options.validators)
            .filter(|validator| !self.is_honest(*validator))
            .map(|validator| self.keyring.address(validator))
            .collect();

        let named = check_accountability(height, [first, round], &faulty, &accused, &validators);
        self.check(named);
        self.check(Err(broken));
        let accused = accused.into_iter().filter_map(|(address, charges)| {
            let validator = self.keyring.find(&address)?;
            Some(Accused {
                validator,
                faults: charges,
            })
        });
        let mut accused: Vec<Accused> = accused.collect();
        accused.sort_by_key(|accused| accused.validator);
        self.disagreement.get_or_insert(Disagreement {
            height,
            rounds: [first, round],
            accused,
        });
    }

    /// Returns the validators that the received statements at a height accuse.
    fn accused(&mut self, height: Height) -> BTreeMap<Address, Vec<ProvableFault>> {
        let validators = self.validator_sets.at(height);
        let statements = self.statements_by_height.get(&height);
        statements.map_or_else(BTreeMap::new, |statements| accuse(statements, &validators))
    }

    /// Checks that no honest validator is accused at a height.
    fn check_honest_not_accused(
        &self,
        height: Height,
        accused: &BTreeMap<Address, Vec<ProvableFault>>,
    ) -> Result<(), BrokenInvariant> {
        let mut each = accused.iter().filter_map(|(address, charges)| {
            let validator = self.keyring.find(address)?;
            Some((validator, charges))
        });
        each.try_for_each(|(validator, charges)| {
            if self.is_honest(validator) {
                check_honest_not_accused(validator, height, charges)
            } else {
                Ok(())
            }
        })
    }

    /// Checks that no honest validator is accused at any height.
    pub(super) fn check_no_honest_accused(&mut self) {
        let heights: Vec<Height> = self.statements_by_height.keys().copied().collect();
        for height in heights {
            let accused = self.accused(height);
            self.check(self.check_honest_not_accused(height, &accused));
        }
    }

    /// Reports whether a validator is honest and has no twin.
    pub(super) fn is_honest(&self, validator: usize) -> bool {
        let processes = self.processes.get(..self.options.validators);
        let process = processes.and_then(|all| all.get(validator));
        process.is_some_and(Process::is_honest)
    }
}
