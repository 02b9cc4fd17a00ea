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

use pyralog_types::{SqlError, SqlState};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::parser::{Parser, is_word};
use super::{Node, SessionCommand, Syntax};

/// Maximum number of blocks and `IF`s around a statement. Too low: valid blocks are refused. Too
/// high: the parser overflows the stack.
const BLOCK_NESTING_MAX: usize = 20;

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
    conditions: Vec<Option<String>>,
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

/// Names of errors with their codes, as in the appendix of PostgreSQL's manual.
const CONDITIONS: &str = include_str!("conditions.txt");

/// Words that begin statements without a counterpart here.
const UNSUPPORTED: [&str; 16] = [
    "assert", "call", "case", "continue", "declare", "execute", "exit", "fetch", "for", "foreach",
    "get", "loop", "move", "open", "raise", "return",
];

/// Parser of the tokens of a block, without white space.
struct BlockParser {
    tokens: std::vec::IntoIter<TokenWithSpan>,
    depth: usize,
}

impl Parser<'_> {
    /// Parses what follows `DO`.
    pub(super) fn block(&mut self) -> Result<DoBlock, SqlError> {
        let mut code = None;
        while !self.is_at_end() {
            if self.accept("language") {
                let language = self.name()?;
                if &*language != "plpgsql" {
                    return Err(SqlError::unsupported(format!("DO in {language}")));
                }
            } else if code.is_none() {
                code = Some(self.string()?);
            } else {
                return Err(self.error());
            }
        }
        let code = code.ok_or_else(|| self.error())?;
        let mut tokens = crate::query::tokenize_stored(&code)?;
        tokens.retain(|token| !matches!(token.token, Token::Whitespace(_) | Token::EOF));
        let mut parser = BlockParser {
            tokens: tokens.into_iter(),
            depth: 0,
        };
        let block = parser.block()?;
        parser.accept_token(&Token::SemiColon);
        match parser.tokens.as_slice() {
            [] => Ok(block),
            _ => Err(parser.error()),
        }
    }
}

impl BlockParser {
    fn peek(&self, word: &str) -> bool {
        let next = self.tokens.as_slice().first();
        next.is_some_and(|next| is_word(&next.token, word))
    }

    fn accept(&mut self, word: &str) -> bool {
        let is_next = self.peek(word);
        if is_next {
            self.tokens.next();
        }
        is_next
    }

    fn accept_token(&mut self, token: &Token) -> bool {
        let is_next = self.tokens.as_slice().first().map(|next| &next.token) == Some(token);
        if is_next {
            self.tokens.next();
        }
        is_next
    }

    fn expect(&mut self, word: &str) -> Result<(), SqlError> {
        if self.accept(word) {
            Ok(())
        } else {
            Err(self.error())
        }
    }

    fn expect_end(&mut self) -> Result<(), SqlError> {
        if self.accept_token(&Token::SemiColon) {
            Ok(())
        } else {
            Err(self.error())
        }
    }

    fn error(&self) -> SqlError {
        let message = match self.tokens.as_slice().first() {
            Some(next) => format!("syntax error at or near \"{}\"", next.token),
            None => "syntax error at end of input".to_owned(),
        };
        SqlError::new(SqlState::SYNTAX_ERROR, message)
    }

    fn block(&mut self) -> Result<DoBlock, SqlError> {
        self.depth += 1;
        if self.depth > BLOCK_NESTING_MAX {
            let message = format!("a block has at most {BLOCK_NESTING_MAX} levels");
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
        }
        if self.peek("declare") {
            return Err(SqlError::unsupported("DECLARE in DO"));
        }
        self.expect("begin")?;
        let steps = self.steps()?;
        let mut handlers = Vec::new();
        if self.accept("exception") {
            while self.accept("when") {
                handlers.push(self.handler()?);
            }
        }
        self.expect("end")?;
        self.depth -= 1;
        Ok(DoBlock { steps, handlers })
    }

    fn handler(&mut self) -> Result<ExceptionHandler, SqlError> {
        let mut conditions = vec![self.condition()?];
        while self.accept("or") {
            conditions.push(self.condition()?);
        }
        self.expect("then")?;
        let steps = self.steps()?;
        Ok(ExceptionHandler { conditions, steps })
    }

    /// Parses the name of an error; `None` for `OTHERS`.
    fn condition(&mut self) -> Result<Option<String>, SqlError> {
        let is_state = self.accept("sqlstate");
        match self.tokens.next().map(|next| next.token) {
            Some(Token::SingleQuotedString(state)) if is_state && state.len() == 5 => {
                Ok(Some(state))
            }
            Some(Token::Word(word)) if !is_state => {
                let name = word.value.to_lowercase();
                if name == "others" {
                    return Ok(None);
                }
                let known = CONDITIONS.lines().filter_map(|line| line.split_once(' '));
                let found = known.into_iter().find(|(known, _)| *known == name);
                let found = found.ok_or_else(|| {
                    let message = format!("unrecognized exception condition \"{name}\"");
                    SqlError::new(SqlState::UNDEFINED_OBJECT, message)
                })?;
                Ok(Some(found.1.to_owned()))
            }
            _ => Err(self.error()),
        }
    }

    /// Parses statements up to the end of their part.
    fn steps(&mut self) -> Result<Vec<DoStatement>, SqlError> {
        let ends = ["end", "exception", "when", "elsif", "elseif", "else"];
        let mut steps = Vec::new();
        while !ends.iter().any(|end| self.peek(end)) {
            if self.accept("null") {
                self.expect_end()?;
            } else if self.accept("if") {
                steps.push(self.choice()?);
            } else if self.peek("begin") {
                steps.push(DoStatement::Block(self.block()?));
                self.expect_end()?;
            } else {
                steps.push(DoStatement::Run(self.statement()?));
            }
        }
        Ok(steps)
    }

    /// Parses what follows `IF`.
    fn choice(&mut self) -> Result<DoStatement, SqlError> {
        self.depth += 1;
        let mut branches = Vec::new();
        loop {
            let select = TokenWithSpan::wrap(Token::make_keyword("SELECT"));
            let mut condition = vec![select];
            condition.extend(self.take_until(|token| is_word(token, "then"))?);
            branches.push((Syntax::parse(condition)?, self.steps()?));
            if !self.accept("elsif") && !self.accept("elseif") {
                break;
            }
        }
        let otherwise = if self.accept("else") {
            self.steps()?
        } else {
            Vec::new()
        };
        self.expect("end")?;
        self.expect("if")?;
        self.expect_end()?;
        self.depth -= 1;
        Ok(DoStatement::If {
            branches,
            otherwise,
        })
    }

    fn statement(&mut self) -> Result<Syntax, SqlError> {
        if let Some(word) = UNSUPPORTED.iter().find(|word| self.peek(word)) {
            let statement = format!("{} in DO", word.to_uppercase());
            return Err(SqlError::unsupported(statement));
        }
        let is_performed = self.accept("perform");
        let mut tokens = Vec::new();
        if is_performed {
            tokens.push(TokenWithSpan::wrap(Token::make_keyword("SELECT")));
        }
        tokens.extend(self.take_until(|token| *token == Token::SemiColon)?);
        if tokens.is_empty() {
            return Err(self.error());
        }
        let statement = Syntax::parse(tokens)?;
        match &statement.node {
            Node::Query(_) if !is_performed => {
                let message = "query has no destination for result data";
                let hint = "If you want to discard the results of a SELECT, use PERFORM instead.";
                Err(SqlError::new(SqlState::SYNTAX_ERROR, message).with_hint(hint))
            }
            Node::Session(command) => Err(SqlError::unsupported(match &**command {
                SessionCommand::Commit(_) | SessionCommand::Rollback(_) => {
                    "the end of a transaction in DO"
                }
                _ => "this command in DO",
            })),
            _ => Ok(statement),
        }
    }

    /// Takes the tokens before one that ends a part, and this one.
    fn take_until(
        &mut self,
        is_end: impl Fn(&Token) -> bool,
    ) -> Result<Vec<TokenWithSpan>, SqlError> {
        // `CASE` has a `THEN`, too.
        let (mut tokens, mut case_depth) = (Vec::new(), 0_usize);
        for token in self.tokens.by_ref() {
            if case_depth == 0 && is_end(&token.token) {
                return Ok(tokens);
            }
            if is_word(&token.token, "case") {
                case_depth += 1;
            } else if is_word(&token.token, "end") {
                case_depth = case_depth.saturating_sub(1);
            }
            tokens.push(token);
        }
        Err(self.error())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::syntax::parse_statements;

    fn parse(code: &str) -> Result<DoBlock, SqlError> {
        let mut statements = parse_statements(&format!("DO $do$ {code} $do$"))?;
        match statements.pop().unwrap().node {
            Node::Session(command) => match *command {
                SessionCommand::Do(block) => Ok(block),
                other => panic!("{other:?}"),
            },
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn handlers_match_names_classes_and_others() {
        let block = parse(
            "BEGIN CREATE TABLE t (a int);
             EXCEPTION WHEN duplicate_table OR SQLSTATE '42710' THEN NULL;
             WHEN integrity_constraint_violation THEN NULL; WHEN OTHERS THEN NULL; END;",
        );
        let handlers = block.unwrap().handlers;
        let first = |code| handlers.iter().position(|handler| handler.handles(code));
        assert_eq!(
            ["42P07", "42710", "23505", "42601", "57014"].map(first),
            [Some(0), Some(0), Some(1), Some(2), None]
        );
    }

    #[test]
    fn conditions_end_at_their_own_then() {
        let block = parse(
            "BEGIN IF CASE WHEN true THEN false END THEN PERFORM 1; PERFORM 2;
             ELSIF true THEN NULL; ELSE PERFORM 3; END IF; END",
        );
        let steps = block.unwrap().steps;
        let [
            DoStatement::If {
                branches,
                otherwise,
            },
        ] = steps.as_slice()
        else {
            panic!("{steps:?}");
        };
        let lengths: Vec<_> = branches.iter().map(|(_, steps)| steps.len()).collect();
        assert_eq!((lengths, otherwise.len()), (vec![2, 0], 1));
    }

    #[test]
    fn wrong_and_unsupported_blocks_are_refused() {
        let nested = format!("{}{}", "BEGIN ".repeat(30), "END; ".repeat(30));
        for (code, state) in [
            ("BEGIN", "42601"),
            ("BEGIN END; x", "42601"),
            ("BEGIN SELECT 1; END", "42601"),
            ("BEGIN EXCEPTION WHEN nothing THEN NULL; END", "42704"),
            ("DECLARE i int; BEGIN END", "0A000"),
            ("BEGIN RAISE 'x'; END", "0A000"),
            ("BEGIN COMMIT; END", "0A000"),
            (&nested, "54000"),
        ] {
            assert_eq!(parse(code).unwrap_err().state().code(), state, "{code}");
        }
        assert!(parse("BEGIN END").is_ok());
    }
}
