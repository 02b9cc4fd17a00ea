//! Versions of the execution rules.
//!
//! A change that gives any block another result needs a new version: a constant here, a condition on
//! [`Rules::is_active`], and a higher [`RULES_VERSION_MAX`]. The old behaviour stays, so that old blocks replay.

use pyralog_genesis::RULES_VERSION_MAX;
use pyralog_primitives::RulesVersion;

use crate::rules::Rules;

/// First version in which a transfer to the zero address fails. Before, its tokens were lost.
pub(crate) const REFUSE_ZERO_ADDRESS: RulesVersion = RulesVersion::new(2);

const _: () = assert!(REFUSE_ZERO_ADDRESS.get() == RULES_VERSION_MAX.get());
// All rules versions so far accept this compiled form, and no other.
const _: () = assert!(pyralog_tables::FORM_VERSION == 1);

impl Rules {
    /// Reports whether the next block follows a change of the rules.
    pub(crate) fn is_active(&self, change: RulesVersion) -> bool {
        self.config.parameters.rules_version >= change
    }
}
