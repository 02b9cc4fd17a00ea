//! Type checker of expressions. Only its result can be evaluated.

mod evaluate;

use pyralog_types::regex::{Flags, Regex};
use pyralog_types::{Datum, ObjectId, SqlError};

pub(crate) use self::evaluate::Input;
use crate::catalog::CompiledCatalog;
use crate::error::{check_limit, ensure, invalid, unsupported};
use crate::form::{Expression, Function, Node, Object, Scalar, Source, Type};
use crate::meter::{Meter, NODE_COST, STEP_COST};
use crate::value;

/// Maximum number of nodes of an expression. Too low: long conditions are refused. Too high: readers take long to bind
/// its SQL.
pub const NODE_COUNT_MAX: usize = 1_024;
/// Maximum depth of an expression. Too low: long sums are refused. Too high: the stack overflows.
const DEPTH_MAX: usize = 64;
/// Maximum of the bytes of a regular expression, and of the edges of its automaton. Too low: `.{1,255}` is refused. Too
/// high: compiling one takes long before it is charged.
const REGEX_SIZE_MAX: usize = 1_024;

/// Use of an expression, which decides what it may read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Usage {
    /// No columns. The sender evaluates it.
    Default,
    /// Columns and the time.
    Check,
    /// Columns.
    Index,
    /// Columns that are not generated.
    Generated,
}

/// Well-typed expression of bounded size.
#[derive(Debug)]
pub(crate) struct Program {
    term: Term,
    pub(crate) result_type: Type,
    depth: usize,
}

#[derive(Debug)]
enum Term {
    Constant(Datum),
    Column(usize),
    Cast(Box<Program>, Scalar),
    Call(Function, Vec<Program>),
    Match {
        subject: Box<Program>,
        regex: Box<Regex>,
        step_count: usize,
    },
    /// Value that the sender chooses.
    Volatile,
}

/// Names that an expression can use.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'a> {
    pub(crate) catalog: &'a CompiledCatalog,
    pub(crate) table: ObjectId,
    pub(crate) meter: &'a Meter,
}

impl Scope<'_> {
    /// Like [`Self::check`], for an expression that must have a type.
    pub(crate) fn check_as(
        self,
        expression: &Expression,
        usage: Usage,
        expected: Type,
    ) -> Result<Program, SqlError> {
        let program = self.check(expression, usage)?;
        ensure(
            program.result_type == expected.base(),
            "an expression must have the type of its use",
        )?;
        Ok(program)
    }

    pub(crate) fn check(self, expression: &Expression, usage: Usage) -> Result<Program, SqlError> {
        check_limit(
            "the size of an expression",
            expression.0.len(),
            NODE_COUNT_MAX,
        )?;
        let mut stack: Vec<Program> = Vec::new();
        for node in &expression.0 {
            self.meter.charge(2 * NODE_COST)?;
            let count = match node {
                Node::Call(_, count) => usize::from(*count),
                Node::Cast(_) => 1,
                _ => 0,
            };
            ensure(count <= stack.len(), "a node must have its operands")?;
            let operands: Vec<_> = stack.drain(stack.len() - count..).collect();
            let depth = 1 + operands
                .iter()
                .map(|operand| operand.depth)
                .max()
                .unwrap_or(0);
            check_limit("the depth of an expression", depth, DEPTH_MAX)?;
            let (term, result_type) = self.check_node(node, operands, usage)?;
            stack.push(Program {
                term,
                result_type: result_type.base(),
                depth,
            });
        }
        stack
            .pop()
            .filter(|_| stack.is_empty())
            .ok_or_else(|| invalid("an expression must have one root"))
    }

    fn check_node(
        self,
        node: &Node,
        mut operands: Vec<Program>,
        usage: Usage,
    ) -> Result<(Term, Type), SqlError> {
        Ok(match node {
            Node::Constant(value_type, cell) => {
                ensure(
                    *value_type == value_type.base(),
                    "a constant must have a base type",
                )?;
                let column_type = self.catalog.column_type(*value_type)?;
                let value = cell
                    .as_ref()
                    .map(|cell| value::decode(&column_type, cell, self.meter));
                (
                    Term::Constant(value.unwrap_or(Ok(Datum::Null))?),
                    *value_type,
                )
            }
            Node::Column(position) => {
                let column = self.catalog.public_column(self.table, *position)?;
                let is_circular = usage == Usage::Generated
                    && matches!(column.source, Some(Source::Generated(_)));
                ensure(
                    usage != Usage::Default && !is_circular,
                    "the expression must not read this column",
                )?;
                (Term::Column(usize::from(*position)), column.value_type)
            }
            Node::Cast(target) => {
                let (operand, target_type) = (operands.remove(0), Type::from(*target));
                self.catalog.column_type(target_type)?;
                ensure(
                    operand.result_type.can_cast(*target),
                    "a cast must be in the allowlist",
                )?;
                (Term::Cast(Box::new(operand), *target), target_type)
            }
            Node::NextValue(sequence) => {
                ensure(
                    matches!(self.catalog.object(*sequence), Some(Object::Sequence(..))),
                    "nextval needs a sequence",
                )?;
                (volatile("nextval", usage)?, Scalar::Int8.into())
            }
            Node::Call(function, _) => {
                let types: Vec<_> = operands.iter().map(|operand| operand.result_type).collect();
                let result_type = function
                    .result_type(&types)
                    .ok_or_else(|| invalid("a call must have a signature of the allowlist"))?;
                let term = match function {
                    Function::RandomUuid => volatile("gen_random_uuid", usage)?,
                    Function::Now if usage != Usage::Check => volatile("now", usage)?,
                    Function::Match | Function::MatchIgnoringCase => {
                        self.compile_regex(*function, operands)?
                    }
                    _ => Term::Call(*function, operands),
                };
                (term, result_type)
            }
        })
    }

    fn compile_regex(
        self,
        function: Function,
        mut operands: Vec<Program>,
    ) -> Result<Term, SqlError> {
        let Term::Constant(Datum::Text(pattern)) = operands.remove(1).term else {
            return Err(unsupported("a regular expression that is not a constant"));
        };
        self.meter.charge(3 * STEP_COST * pattern.len())?;
        let regex = Regex::compile(
            &pattern,
            Flags::of_operator(function == Function::MatchIgnoringCase),
            REGEX_SIZE_MAX,
        );
        self.meter
            .charge(4 * STEP_COST * regex.as_ref().map_or(REGEX_SIZE_MAX, Regex::edge_count))?;
        let regex = Box::new(regex?);
        Ok(Term::Match {
            subject: Box::new(operands.remove(0)),
            step_count: regex.step_count(),
            regex,
        })
    }
}

fn volatile(function: &str, usage: Usage) -> Result<Term, SqlError> {
    if usage == Usage::Default {
        return Ok(Term::Volatile);
    }
    Err(unsupported(format!("{function}() outside of a default")))
}
