//! Room on the stack for nested statements.
//!
//! Recursion follows the nesting of a statement, which has limits. Within them, a thread with a
//! small stack gets more.

use pyralog_types::SqlError;

use crate::session::Session;

/// Space that one nested step may take. Too low: deep statements overflow the stack. Too high:
/// shallow ones allocate a stack.
const STEP_BYTES: usize = 128 << 10;
/// Size of an additional stack. Only the used part takes memory.
const STACK_BYTES: usize = 4 << 20;
/// Space that one level of a plan takes in a recursive function. Too low and too high: as above.
const LEVEL_BYTES: usize = 32 << 10;

/// Runs one step of a recursion.
pub(crate) fn with_step<T>(step: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(STEP_BYTES, STACK_BYTES, step)
}

/// Runs a recursion of known depth.
pub(crate) fn with_depth<T>(depth: usize, run: impl FnOnce() -> T) -> T {
    let bytes = STEP_BYTES + depth * LEVEL_BYTES;
    stacker::maybe_grow(bytes, bytes + STEP_BYTES, run)
}

/// Like [`with_depth`], and reserves a large additional stack in the memory pool of the session.
pub(crate) fn with_reserved_depth<T>(
    depth: usize,
    session: &dyn Session,
    run: impl FnOnce() -> Result<T, SqlError>,
) -> Result<T, SqlError> {
    let bytes = STEP_BYTES + depth * LEVEL_BYTES;
    let is_large = bytes > STACK_BYTES && stacker::remaining_stack() < Some(bytes);
    let pool = if is_large {
        session.memory_pool()
    } else {
        None
    };
    let _memory = pool.map(|pool| pool.reserve(bytes)).transpose()?;
    with_depth(depth, run)
}
