//! Authorization of simulations.

use pyralog_primitives::SignBytes;
use pyralog_primitives::action::Action;
use pyralog_primitives::transaction::TransactionBody;

/// Returns the message that the sender must sign to have a transaction simulated; `None` if anyone may simulate it.
///
/// SQL runs with the privileges of the sender. The message differs from that of the transaction, so the node cannot
/// submit what it has simulated.
pub fn simulation_consent(body: &TransactionBody) -> Option<SignBytes> {
    let has_sql = body
        .actions
        .iter()
        .any(|action| matches!(action, Action::Sql { .. }));
    has_sql.then(|| SignBytes::text(format!("simulate {}", body.id()).as_bytes()))
}
