//! Consensus protocol to simulate.

use pyralog_consensus::Engine;
use pyralog_primitives::Address;
use pyralog_primitives::finality::FinalityRule;

/// Factory of the engines of a network.
pub trait Protocol {
    /// Engine type.
    type Engine: Engine;

    /// Returns the name on the command line.
    fn name(&self) -> &'static str;

    /// Returns the rule that certificates must meet. [`FinalityRule::Majority`] tolerates
    /// crashes only, so [`Scenario::Chaos`](crate::Scenario::Chaos) has more of them and no
    /// Byzantine validators.
    fn finality_rule(&self) -> FinalityRule {
        FinalityRule::Supermajority
    }

    /// Creates the engine of a validator, or of a full node without an address.
    fn new_engine(&self, own: Option<Address>) -> Self::Engine;
}
