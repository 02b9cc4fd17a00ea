//! Expressions and queries with everything that their text shows.

use crate::catalog::Name;
use crate::sql_type::SqlType;

/// Expression.
#[derive(Clone, Debug)]
pub(super) enum Node {
    /// Text that never needs parentheses, such as a column.
    Name(String),
    /// `relation.*`, with the name of its type.
    WholeRow(String, String),
    Constant(Constant),
    Cast(Box<Cast>),
    /// Operator with one or two operands.
    Operator(String, Vec<Node>),
    /// `AND` or `OR`.
    Logic(&'static str, Vec<Node>),
    Not(Box<Node>),
    /// `IS NULL` and similar tests.
    Test(Box<Node>, &'static str),
    Distinct(Box<[Node; 2]>),
    /// `operator ANY (array)`
    Quantified(Box<[Node; 2]>, String),
    Collate(Box<Node>, String),
    Case(Option<Box<Node>>, Vec<(Node, Node)>, Option<Box<Node>>),
    /// `ARRAY[…]`, with the type of an empty one.
    Array(Vec<Node>, Option<String>),
    Row(Vec<Node>),
    /// `<` or a similar operator between two row constructors.
    RowComparison(Box<[Node; 2]>, String),
    Field(Box<Node>, String),
    /// Argument behind `VARIADIC` or its name.
    Labeled(String, Box<Node>),
    Subscript(Box<Node>, Vec<Vec<Option<Node>>>),
    Call(Box<Call>),
    /// Function with words between the arguments, such as `EXTRACT(year FROM day)`.
    Syntax(Vec<Part>),
    /// `value AT TIME ZONE zone`
    AtTimeZone(Box<[Node; 2]>),
    Subquery(Box<Subquery>),
}

/// Part of a call with words between the arguments.
#[derive(Clone, Debug)]
pub(super) enum Part {
    Word(String),
    Argument(Node),
}

/// Literal.
#[derive(Clone, Debug)]
pub(super) struct Constant {
    /// Text of the value; `None` for NULL.
    pub(super) text: Option<String>,
    pub(super) sql_type: SqlType,
    pub(super) type_name: String,
}

#[derive(Clone, Debug)]
pub(super) struct Cast {
    pub(super) argument: Node,
    pub(super) type_name: String,
    /// Set if the statement does not have the cast.
    pub(super) is_implicit: bool,
    /// Set if a function converts the value.
    pub(super) is_function: bool,
    /// Set if the argument has the type already, and only its modifier changes.
    pub(super) is_same_type: bool,
}

/// Call of a function.
#[derive(Clone, Debug, Default)]
pub(super) struct Call {
    pub(super) name: String,
    pub(super) arguments: Vec<Node>,
    pub(super) is_distinct: bool,
    pub(super) order: Vec<OrderKey>,
    pub(super) within_group: Vec<OrderKey>,
    pub(super) filter: Option<Node>,
    pub(super) over: Option<Over>,
}

#[derive(Clone, Debug)]
pub(super) enum Over {
    Named(String),
    Window(Window),
}

#[derive(Clone, Debug)]
pub(super) struct Window {
    pub(super) base: Option<String>,
    pub(super) partition: Vec<Node>,
    pub(super) order: Vec<OrderKey>,
    pub(super) frame: Option<Node>,
}

#[derive(Clone, Debug)]
pub(super) struct OrderKey {
    pub(super) value: Node,
    pub(super) is_descending: bool,
    pub(super) has_nulls_first: bool,
}

/// Subquery in an expression.
#[derive(Clone, Debug)]
pub(super) struct Subquery {
    /// Words before the query, such as `EXISTS` or `=` with its left operand.
    pub(super) kind: SubqueryKind,
    pub(super) query: Query,
}

#[derive(Clone, Debug)]
pub(super) enum SubqueryKind {
    Value,
    Array,
    Exists,
    /// `IN`, `< ANY` and similar.
    Compared(Vec<Node>, String),
}

/// Query.
#[derive(Clone, Debug)]
pub(super) struct Query {
    pub(super) ctes: Vec<Cte>,
    pub(super) is_recursive: bool,
    pub(super) body: Body,
    pub(super) order: Vec<OrderKey>,
    pub(super) offset: Option<Node>,
    pub(super) limit: Option<Node>,
    pub(super) has_ties: bool,
    /// `FOR UPDATE` or a similar clause for each locked relation.
    pub(super) locks: Vec<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Cte {
    /// Name with the list of columns.
    pub(super) name: String,
    pub(super) is_materialized: Option<bool>,
    pub(super) query: Query,
}

#[derive(Clone, Debug)]
pub(super) enum Body {
    Select(Box<Select>),
    /// `UNION`, `INTERSECT` or `EXCEPT`, perhaps with `ALL`.
    Set(String, Box<[Query; 2]>),
    Values(Vec<Vec<Node>>),
}

#[derive(Clone, Debug)]
pub(super) struct Select {
    /// Expressions of `DISTINCT ON`; none for plain `DISTINCT`.
    pub(super) distinct: Option<Vec<Node>>,
    pub(super) items: Vec<Item>,
    pub(super) from: Vec<From>,
    pub(super) condition: Option<Node>,
    pub(super) is_group_distinct: bool,
    pub(super) group: Vec<Group>,
    pub(super) having: Option<Node>,
    pub(super) windows: Vec<(String, Window)>,
}

/// Item of `GROUP BY`.
#[derive(Clone, Debug)]
pub(super) enum Group {
    Key(Node),
    /// Items in parentheses behind a word such as `ROLLUP`, which may be empty.
    List(&'static str, Vec<Group>),
}

/// Output column.
#[derive(Clone, Debug)]
pub(super) struct Item {
    pub(super) value: Node,
    /// Name that the column has without `AS`.
    pub(super) own_name: Option<String>,
    pub(super) name: String,
}

/// Item of `FROM`.
#[derive(Clone, Debug)]
pub(super) struct From {
    pub(super) source: Source,
    pub(super) is_lateral: bool,
    /// Name with the list of columns.
    pub(super) alias: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) enum Source {
    Relation(String),
    Subquery(Box<Query>),
    /// Call, and whether it has `WITH ORDINALITY`.
    Function(Node, bool),
    Join(Box<Join>),
}

#[derive(Clone, Debug)]
pub(super) struct Join {
    pub(super) left: From,
    pub(super) right: From,
    /// `JOIN`, `LEFT JOIN` and so on.
    pub(super) kind: &'static str,
    pub(super) condition: Option<Node>,
    /// `USING (…)`, or `ON TRUE` for an outer join without a condition.
    pub(super) using: Option<String>,
}

impl Query {
    /// Gives the output columns the names of the view.
    pub(super) fn rename_columns(&mut self, names: &[Name]) {
        match &mut self.body {
            Body::Select(select) => {
                for (item, name) in select.items.iter_mut().zip(names) {
                    item.name = name.to_string();
                }
            }
            Body::Set(_, queries) => {
                for query in queries.iter_mut() {
                    query.rename_columns(names);
                }
            }
            Body::Values(_) => {}
        }
    }
}
