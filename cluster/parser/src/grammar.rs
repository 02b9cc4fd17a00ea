//! Calls of PostgreSQL's parser.
//!
//! This module replaces `pg_raw_parse::parse`, which hides the position of an error, cannot parse the name of a
//! type, and takes one of the 1,024 thread-local keys of the process for each thread without returning it.
//!
//! All state of the parser is thread-local. Its errors, also for lack of memory, jump only within C.

#![expect(unsafe_code, reason = "the parser is written in C")]

use std::ffi::{CStr, CString, c_int, c_void};

use pg_raw_parse::list::{CastNodeList, NodeList};
use pg_raw_parse::{Node, raw};
use pyralog_types::{InputError, SqlError, SqlState};

use crate::{STEP_BYTES, too_deep};

/// Stack for one level of a tree. The parser does not recurse, but a few of its actions do. Too low: they
/// overflow the stack. Too high: long statements reserve much address space.
const LEVEL_BYTES: usize = 256;
/// Maximum length of a message, which can quote the rest of the text. Too low: messages are cut. Too high:
/// they fill logs.
const MESSAGE_BYTES_MAX: usize = 1_000;
/// PostgreSQL's number of the encoding.
const UTF8: c_int = 6;

/// Parts of messages with their states, which the library drops. The first match counts.
const STATES: &[(&str, SqlState)] = &[
    (" at or near ", SqlState::SYNTAX_ERROR),
    ("LIMIT #,#", SqlState::SYNTAX_ERROR),
    ("out of memory", SqlState::OUT_OF_MEMORY),
    ("invalid byte sequence", SqlState::ENCODING),
    ("frame ", SqlState::WINDOWING),
    ("role name", SqlState::RESERVED_NAME),
    ("precision for type", SqlState::INVALID_PARAMETER),
    ("column number", SqlState::INVALID_PARAMETER),
    ("partitioning strategy", SqlState::INVALID_PARAMETER),
    ("partition provided", SqlState::DUPLICATE_OBJECT),
    (" supported", SqlState::FEATURE_NOT_SUPPORTED),
    (" implemented", SqlState::FEATURE_NOT_SUPPORTED),
    ("constraints cannot be", SqlState::FEATURE_NOT_SUPPORTED),
    ("schema elements", SqlState::FEATURE_NOT_SUPPORTED),
    ("current database", SqlState::FEATURE_NOT_SUPPORTED),
    ("aggregate", SqlState::FEATURE_NOT_SUPPORTED),
];

unsafe extern "C" {
    fn MemoryContextInit();
    fn SetDatabaseEncoding(encoding: c_int);
    fn pg_query_exit();
    fn free(pointer: *mut c_void);
}

// `pg_raw_parse::normalize` refers to these two functions. The library's own would link its copy of xxHash, whose
// symbols collide with those of the copy in LZ4.
// SAFETY: nothing calls them, and the linker finds this crate before the library.
#[unsafe(no_mangle)]
extern "C" fn pg_query_normalize() {
    unreachable!("no statement is normalized");
}

#[unsafe(no_mangle)]
extern "C" fn pg_query_free_normalize_result() {
    unreachable!("no statement is normalized");
}

/// Start symbol of the grammar.
#[derive(Clone, Copy)]
pub(crate) enum Goal {
    Statements,
    TypeName,
}

/// Tree of the grammar, in an arena of its own. It stays on its thread.
pub(crate) struct RawTree {
    arena: raw::MemoryContext,
    /// List in the arena; null if it is empty.
    roots: *const NodeList,
}

/// Error without a position, and its offset in the parsed text.
pub(crate) struct GrammarError {
    pub(crate) error: SqlError,
    pub(crate) location: Option<usize>,
}

/// Owner of the parser's memory for one thread.
///
/// Other functions of `pg_raw_parse`, such as `make::owned`, would replace that memory and free their own.
struct ThreadState {
    memory: raw::MemoryContext,
}

thread_local! {
    // SAFETY: these functions only set thread-local state.
    static THREAD_STATE: Option<ThreadState> = unsafe {
        raw::get_top_memory_context().is_null().then(|| {
            MemoryContextInit();
            SetDatabaseEncoding(UTF8);
            ThreadState { memory: raw::get_top_memory_context() }
        })
    };
}

impl Drop for ThreadState {
    fn drop(&mut self) {
        // SAFETY: the thread ends, the memory is ours, and no tree outlives the call that parsed it.
        unsafe {
            if raw::get_top_memory_context() == self.memory {
                pg_query_exit();
            }
        }
    }
}

impl RawTree {
    /// Parses a text whose tree is at most this deep.
    pub(crate) fn parse(text: &str, goal: Goal, depth_max: usize) -> Result<Self, GrammarError> {
        let input = CString::new(text).map_err(|_| GrammarError {
            error: InputError::Nul.into(),
            location: None,
        })?;
        let mode = match goal {
            Goal::Statements => raw::PgQueryParseMode::PG_QUERY_PARSE_DEFAULT,
            Goal::TypeName => raw::PgQueryParseMode::PG_QUERY_PARSE_TYPE_NAME,
        };
        THREAD_STATE.with(|_| ());
        let stack_bytes = STEP_BYTES + depth_max.min(text.len()) * LEVEL_BYTES;
        // SAFETY: the thread is initialized, the name of the arena is static, and `input` outlives the call.
        // The caller of the parser owns `stderr_buffer`, which is null or comes from `malloc`.
        let (tree, error) = stacker::maybe_grow(stack_bytes, stack_bytes, || unsafe {
            let arena = raw::AllocSetContextCreateInternal(
                std::ptr::null_mut(),
                c"syntax".as_ptr(),
                raw::ALLOCSET_DEFAULT_MINSIZE as usize,
                raw::ALLOCSET_DEFAULT_INITSIZE as usize,
                raw::ALLOCSET_DEFAULT_MAXSIZE as usize,
            );
            let outer = raw::MemoryContextSwitchTo(arena);
            let result = raw::pg_query_raw_parse(input.as_ptr(), mode.cast_signed());
            raw::MemoryContextSwitchTo(outer);
            free(result.stderr_buffer.cast());
            (
                Self {
                    arena,
                    roots: result.tree.cast(),
                },
                result.error,
            )
        });
        if error.is_null() {
            return Ok(tree);
        }
        // SAFETY: the caller owns the error. Its strings are terminated, or null if memory ran out.
        unsafe {
            let [message, function] = [(*error).message, (*error).funcname].map(|string| {
                if string.is_null() {
                    c"out of memory"
                } else {
                    CStr::from_ptr(string)
                }
            });
            let failure = GrammarError {
                error: classify(&message.to_string_lossy(), function == c"core_yylex"),
                location: cursor_offset(text, (*error).cursorpos),
            };
            raw::pg_query_free_error(error);
            Err(failure)
        }
    }

    /// Returns the statements, or the name of the type.
    pub(crate) fn roots(&self) -> impl Iterator<Item = Node<'_>> {
        // SAFETY: `NodeList` has the layout of PostgreSQL's lists, and the arena lives as long as `self`.
        unsafe { self.roots.as_ref() }.into_iter().flatten()
    }
}

impl Drop for RawTree {
    fn drop(&mut self) {
        // SAFETY: the arena is not the current one, and all references into it borrow `self`.
        unsafe { raw::MemoryContextDelete(self.arena) }
    }
}

impl GrammarError {
    pub(crate) fn is_unexpected_token(&self) -> bool {
        self.error.message().starts_with("syntax error at ")
    }
}

/// Returns a list without its declared type, which is wrong for some fields.
pub(crate) fn untyped<T>(list: &CastNodeList<T>) -> &NodeList {
    // SAFETY: `CastNodeList` is a transparent wrapper of `NodeList`.
    unsafe { &*std::ptr::from_ref(list).cast() }
}

/// Returns the offset of a character whose number starts at 1.
fn cursor_offset(text: &str, cursor: c_int) -> Option<usize> {
    let index = usize::try_from(cursor).ok()?.checked_sub(1)?;
    Some(
        text.char_indices()
            .nth(index)
            .map_or(text.len(), |(offset, _)| offset),
    )
}

fn classify(message: &str, is_lexical: bool) -> SqlError {
    // The stack of the parser is full.
    if message.starts_with("memory exhausted") {
        return too_deep();
    }
    if is_lexical && message == "invalid Unicode escape" {
        return SqlError::new(SqlState::ESCAPE_SEQUENCE, message);
    }
    // Words of the client follow a quote or a colon.
    let fixed = message.split(['"', ':']).next().unwrap_or(message);
    let found = STATES.iter().find(|(part, _)| fixed.contains(part));
    let state = found.map_or(SqlState::SYNTAX_ERROR, |(_, state)| *state);
    SqlError::new(
        state,
        &message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)],
    )
}
