//! Locking clauses: `FOR UPDATE` and similar ones.
//!
//! They are taken out of the tokens before the query is parsed, because `sqlparser` knows only some
//! of them. In subqueries they are reduced to what it knows.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_types::SqlError;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::parser::{Parser, parse_with};
use crate::catalog::Name;

/// Strength of a row lock, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub enum LockStrength {
    /// `FOR KEY SHARE`: the key must not change, as for a referenced row.
    KeyShare,
    /// `FOR SHARE`
    Share,
    /// `FOR NO KEY UPDATE`, and updates that leave the key as it is.
    NoKeyUpdate,
    /// `FOR UPDATE`, deletions, and updates of the key.
    Update,
}

/// Behaviour if another transaction has locked a row.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize,
)]
pub enum LockWait {
    /// Wait for it.
    #[default]
    Wait,
    /// `NOWAIT`: fail.
    Fail,
    /// `SKIP LOCKED`: leave the row out.
    Skip,
}

/// Locking clause of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LockingClause {
    pub(crate) strength: LockStrength,
    /// Relations to lock; all if empty.
    pub(crate) relations: Vec<Name>,
    pub(crate) wait: LockWait,
}

/// Takes the locking clauses of the outermost query out of the tokens of a statement.
pub(super) fn split_locking(
    tokens: Vec<TokenWithSpan>,
) -> Result<(Vec<TokenWithSpan>, Vec<LockingClause>), SqlError> {
    let word = |token: &TokenWithSpan| match &token.token {
        Token::Word(word) if word.quote_style.is_none() => word.value.to_lowercase(),
        _ => String::new(),
    };
    let is_space = |token: &TokenWithSpan| matches!(token.token, Token::Whitespace(_));
    let tokens: Vec<_> = tokens
        .into_iter()
        .filter(|token| !is_space(token))
        .collect();
    let mut clauses = Vec::new();
    let (mut rest, mut depth, mut index) = (Vec::with_capacity(tokens.len()), 0_usize, 0);
    while let Some(token) = tokens.get(index) {
        let words: Vec<_> = tokens[index..].iter().take(4).map(word).collect();
        let words: Vec<_> = words.iter().map(String::as_str).collect();
        let length = match words.as_slice() {
            ["for", "no", "key", "update"] => 4,
            ["for", "key", "share", ..] => 3,
            ["for", "update" | "share", ..] => 2,
            _ => 0,
        };
        match token.token {
            Token::LParen => depth += 1,
            Token::RParen => depth = depth.saturating_sub(1),
            _ => {}
        }
        if length == 0 {
            rest.push(token.clone());
            index += 1;
            continue;
        }
        let last = index + length - 1;
        if depth > 0 {
            rest.extend([token.clone(), tokens[last].clone()]);
            index = last + 1;
            continue;
        }
        // The clause ends before the next one, or before LIMIT.
        let is_end = |token: &TokenWithSpan| {
            matches!(word(token).as_str(), "for" | "limit" | "offset" | "fetch")
        };
        let length = tokens[last..].iter().position(is_end);
        let end = length.map_or(tokens.len(), |length| last + length);
        let clause = tokens[index..end].to_vec();
        clauses.push(parse_with(clause, |parser| {
            let clause = parser.locking_clause()?;
            parser.expect_end()?;
            Ok::<_, SqlError>(clause)
        })?);
        index = end;
    }
    Ok((rest, clauses))
}

impl Parser<'_> {
    fn locking_clause(&mut self) -> Result<LockingClause, SqlError> {
        let strength = self.accept_one(&[
            ("for update", LockStrength::Update),
            ("for no key update", LockStrength::NoKeyUpdate),
            ("for share", LockStrength::Share),
            ("for key share", LockStrength::KeyShare),
        ]);
        let strength = strength.ok_or_else(|| self.error())?;
        let relations = if self.accept("of") {
            self.list(Self::name)?
        } else {
            Vec::new()
        };
        let wait = self.accept_one(&[("nowait", LockWait::Fail), ("skip locked", LockWait::Skip)]);
        Ok(LockingClause {
            strength,
            relations,
            wait: wait.unwrap_or_default(),
        })
    }
}
