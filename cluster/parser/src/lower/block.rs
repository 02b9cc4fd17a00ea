//! Parser of the PL/pgSQL in `DO`. It finds the ends of the SQL statements, and passes them to the grammar.

use std::iter::Peekable;

use pg_raw_parse::nodes;
use pyralog_types::{SqlError, SqlState};

use super::Lowerer;
use super::option::option_name;
use crate::ast::{
    DoBlock, DoStatement, ExceptionHandler, Node, SessionCommand, Syntax, WriteCommand,
};
use crate::scan::{Token, TokenKind, tokens};

/// Maximum number of blocks and `IF`s around a statement. Too low: valid blocks are refused. Too
/// high: the parser overflows the stack.
const BLOCK_NESTING_MAX: usize = 20;

/// Names of errors with their codes, as in the appendix of PostgreSQL's manual.
const CONDITIONS: &str = include_str!("conditions.txt");

/// Words that begin statements without a counterpart here.
const UNSUPPORTED: [&str; 18] = [
    "assert", "call", "case", "continue", "declare", "execute", "exit", "fetch", "for", "foreach",
    "get", "loop", "move", "open", "raise", "return", "while", "<<",
];

/// Parser of the code of a block.
struct BlockParser<'a, 'l, I: Iterator> {
    lowerer: &'a Lowerer<'l>,
    code: &'a str,
    tokens: Peekable<I>,
    depth: usize,
}

impl Lowerer<'_> {
    pub(super) fn do_block(&self, raw: &nodes::DoStmt) -> Result<DoBlock, SqlError> {
        let mut code = None;
        for option in self.distinct_options(raw.args())? {
            let value = self.option_text(option.arg())?;
            if option_name(option) == "as" {
                code = Some(value);
            } else if value != "plpgsql" {
                return Err(SqlError::unsupported(format!("DO in {value}")));
            }
        }
        let code =
            code.ok_or_else(|| SqlError::new(SqlState::SYNTAX_ERROR, "no inline code specified"))?;
        let mut parser = BlockParser {
            lowerer: self,
            code: &code,
            tokens: tokens(&code).peekable(),
            depth: 0,
        };
        let block = parser.block()?;
        parser.accept(";");
        match parser.tokens.peek() {
            None => Ok(block),
            Some(_) => Err(parser.error()),
        }
    }
}

impl<'a, I: Iterator<Item = Token<'a>>> BlockParser<'a, '_, I> {
    fn peek(&mut self, word: &str) -> bool {
        self.tokens.peek().is_some_and(|next| next.is(word))
    }

    fn accept(&mut self, word: &str) -> bool {
        self.tokens.next_if(|next| next.is(word)).is_some()
    }

    fn expect(&mut self, word: &str) -> Result<(), SqlError> {
        if self.accept(word) {
            Ok(())
        } else {
            Err(self.error())
        }
    }

    fn error(&mut self) -> SqlError {
        let message = match self.tokens.peek() {
            Some(next) => format!("syntax error at or near \"{}\"", next.text),
            None => "syntax error at end of input".to_owned(),
        };
        SqlError::new(SqlState::SYNTAX_ERROR, message)
    }

    fn block(&mut self) -> Result<DoBlock, SqlError> {
        if self.accept("declare") && !self.peek("begin") {
            return Err(SqlError::unsupported("DECLARE in DO"));
        }
        if self.peek("<<") || self.peek("#") {
            return Err(SqlError::unsupported("a label or compiler option in DO"));
        }
        self.expect("begin")?;
        let steps = self.steps()?;
        let mut handlers = Vec::new();
        if self.accept("exception") {
            self.expect("when")?;
            handlers.push(self.handler()?);
            while self.accept("when") {
                handlers.push(self.handler()?);
            }
        }
        self.expect("end")?;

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
        match self.tokens.next() {
            Some(token) if is_state => {
                let state = token
                    .text
                    .strip_prefix('\'')
                    .and_then(|text| text.strip_suffix('\''));
                let is_valid = |byte: u8| byte.is_ascii_digit() || byte.is_ascii_uppercase();
                match state {
                    Some(state) if state.len() == 5 && state.bytes().all(is_valid) => {
                        Ok(Some(state.to_owned()))
                    }
                    _ => Err(SqlError::new(
                        SqlState::SYNTAX_ERROR,
                        "invalid SQLSTATE code",
                    )),
                }
            }
            Some(token) if token.kind == TokenKind::Word => {
                let name = token.text.to_lowercase();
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
        self.depth += 1;
        if self.depth > BLOCK_NESTING_MAX {
            let message = format!("a block has at most {BLOCK_NESTING_MAX} levels");
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
        }
        let ends = ["end", "exception", "when", "elsif", "elseif", "else"];
        let mut steps = Vec::new();
        while !ends.iter().any(|end| self.peek(end)) {
            if self.accept("null") {
                self.expect(";")?;
            } else if self.accept("if") {
                steps.push(self.choice()?);
            } else if self.peek("begin") {
                steps.push(DoStatement::Block(self.block()?));
                self.expect(";")?;
            } else {
                steps.push(DoStatement::Run(self.statement()?));
            }
        }
        self.depth -= 1;
        Ok(steps)
    }

    /// Parses what follows `IF`.
    fn choice(&mut self) -> Result<DoStatement, SqlError> {
        let mut branches = Vec::new();
        loop {
            // The subquery has at most one value, and PL/pgSQL converts it by its text.
            let condition = format!(
                "SELECT (SELECT {})::text::boolean",
                self.text_until("then")?
            );
            branches.push((self.parse(&condition)?, self.steps()?));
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
        self.expect(";")?;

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
        if self.peek("do") {
            return Err(SqlError::unsupported("this command in DO"));
        }
        let is_query = ["select", "with", "("].iter().any(|word| self.peek(word));
        let text = self.text_until(";")?;
        let statement = if is_performed {
            self.parse(&format!("SELECT {text}"))?
        } else {
            self.parse(text)?
        };
        if let Some(name) = statement.standalone_name() {
            let message = format!("{name} cannot be executed from a function");
            return Err(SqlError::new(SqlState::ACTIVE_TRANSACTION, message));
        }
        match &statement.node {
            Node::Definition(_) if is_query || is_performed => {
                Err(SqlError::unsupported("SELECT INTO in DO"))
            }
            node if returns_rows(node) && !is_performed => {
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

    fn parse(&mut self, text: &str) -> Result<Syntax, SqlError> {
        let statements = self.lowerer.embedded_statements(text)?;
        let [statement] = <[_; 1]>::try_from(statements).map_err(|_| self.error())?;
        Ok(Syntax {
            text: None,
            ..statement
        })
    }

    /// Returns the text before the token that ends a part, and skips this token.
    fn text_until(&mut self, end: &str) -> Result<&'a str, SqlError> {
        let start = self.tokens.peek().map_or(0, |token| token.start);
        // `CASE` has a `THEN`, too.
        let mut depth = 0_usize;
        for token in self.tokens.by_ref() {
            if token.is(end) && (depth == 0 || end == ";") {
                return Ok(&self.code[start..token.start]);
            }
            if token.is("case") {
                depth += 1;
            } else if token.is("end") {
                depth = depth.saturating_sub(1);
            }
        }
        Err(self.error())
    }
}

fn returns_rows(node: &Node) -> bool {
    let Node::Write(write) = node else {
        return matches!(node, Node::Query(_));
    };
    match &write.command {
        WriteCommand::Insert(insert) => !insert.returning.is_empty(),
        WriteCommand::Update(update) => !update.returning.is_empty(),
        WriteCommand::Delete(delete) => !delete.returning.is_empty(),
        WriteCommand::Query(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse_statements;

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
            (&format!("BEGIN {}", "IF true THEN ".repeat(30)), "54000"),
            ("BEGIN VACUUM; END", "25001"),
        ] {
            assert_eq!(parse(code).unwrap_err().state().code(), state, "{code}");
        }
        assert!(parse("BEGIN END").is_ok());
    }
}
