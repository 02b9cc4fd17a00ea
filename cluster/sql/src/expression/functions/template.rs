//! Syntax that the templates of numbers and of dates share.

use pyralog_types::{SqlError, SqlState};

/// Maximum length of a template. Too low: templates with long literals are refused. Too high: one
/// call takes much memory and cannot be canceled.
const TEMPLATE_BYTES_MAX: usize = 1 << 16;

pub(super) fn check_length(template: &str) -> Result<(), SqlError> {
    if template.len() > TEMPLATE_BYTES_MAX {
        let message = format!("format template is longer than {TEMPLATE_BYTES_MAX} bytes");
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
    }
    Ok(())
}

/// Removes a keyword from the start of a template, if it is there in upper or in lower case.
pub(super) fn strip_keyword<'text>(template: &'text str, keyword: &str) -> Option<&'text str> {
    let (start, rest) = template.split_at_checked(keyword.len())?;
    let lower = keyword.bytes().map(|byte| byte.to_ascii_lowercase());
    (start == keyword || lower.eq(start.bytes())).then_some(rest)
}

/// Passes the first character of a template to `push`, or all those in quotes. Returns the rest.
pub(super) fn strip_literal(template: &str, mut push: impl FnMut(char)) -> &str {
    let mut characters = template.chars();
    match characters.next() {
        Some('"') => loop {
            match characters.next() {
                None | Some('"') => break,
                Some('\\') => push(characters.next().unwrap_or('\\')),
                Some(next) => push(next),
            }
        },
        Some('\\') if characters.as_str().starts_with('"') => {
            characters.next();
            push('"');
        }
        Some(next) => push(next),
        None => {}
    }
    characters.as_str()
}
