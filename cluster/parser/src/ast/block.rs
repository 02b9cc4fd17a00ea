//! `DO`: blocks of statements in a small part of PL/pgSQL.
//!
//! Migration tools use such blocks for definitions that may exist already:
//!
//! ```sql
//! DO $$ BEGIN
//!   CREATE TYPE mood AS ENUM ('sad', 'ok');
//! EXCEPTION WHEN duplicate_object THEN NULL;
//! END $$
//! ```
//!
//! | part | supported |
//! |---|---|
//! | statements | all that are not commands of the session, and `PERFORM` |
//! | control | `IF`, nested blocks, `EXCEPTION` |
//!
//! There are no variables and loops, and no `EXECUTE` and `RAISE`.

use pyralog_types::SqlState;

use super::Syntax;

/// Statements between `BEGIN` and `END`, with handlers of their errors.
#[derive(Clone, Debug)]
pub struct DoBlock {
    /// Statements.
    pub steps: Vec<DoStatement>,
    /// Handlers of errors. The first one that names an error runs.
    pub handlers: Vec<ExceptionHandler>,
}

/// Statement of a block.
#[derive(Clone, Debug)]
pub enum DoStatement {
    /// SQL statement. The rows of `PERFORM` are ignored.
    Run(Syntax),
    /// `IF`
    If {
        /// Conditions as queries with one value, each with its statements.
        branches: Vec<(Syntax, Vec<Self>)>,
        /// Statements after `ELSE`.
        otherwise: Vec<Self>,
    },
    /// Nested block.
    Block(DoBlock),
}

/// `WHEN condition OR … THEN`
#[derive(Clone, Debug)]
pub struct ExceptionHandler {
    /// SQLSTATEs. One that ends in `000` means its class; `None` means `OTHERS`.
    pub(crate) conditions: Vec<Option<String>>,
    /// Statements.
    pub steps: Vec<DoStatement>,
}

impl ExceptionHandler {
    /// Reports whether the handler names an error.
    pub fn handles(&self, code: &str) -> bool {
        self.conditions.iter().any(|condition| match condition {
            None => code != SqlState::QUERY_CANCELED.code(),
            Some(state) => {
                state == code || state.ends_with("000") && state.get(..2) == code.get(..2)
            }
        })
    }
}
