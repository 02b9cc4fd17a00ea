//! Queries.

use std::collections::BTreeSet;

use pg_raw_parse::raw::{
    CTEMaterialize, GroupingSetKind, LimitOption, LockClauseStrength, LockWaitPolicy, SetOperation,
};
use pg_raw_parse::{Node as Raw, nodes};
use pyralog_types::{SqlError, SqlState};

use super::{Lowerer, cast, map_list, name, names, optional_name, unexpected};
use crate::ast::{
    Cte, GroupItem, LockStrength, LockWait, LockingClause, NamedWindow, NamedWrite, Node, Query,
    QueryBody, Select, SelectItem, SetOperator, With, Write, WriteCommand,
};

/// Returns the `INTO` of a statement, which stands in its first `SELECT`.
pub(super) fn into_clause(mut node: &nodes::SelectStmt) -> Option<&nodes::IntoClause> {
    while let Some(left) = node.larg() {
        node = left;
    }
    node.into_clause()
}

impl Lowerer<'_> {
    /// Converts a query that changes no rows.
    pub(super) fn query(&self, node: Raw<'_>) -> Result<Box<Query>, SqlError> {
        self.subquery(cast(node)?, false)
    }

    /// Converts a statement without its [`into_clause`].
    pub(super) fn select_into(&self, node: &nodes::SelectStmt) -> Result<Node, SqlError> {
        self.select_statement(node, true)
    }

    pub(super) fn select_statement(
        &self,
        node: &nodes::SelectStmt,
        can_have_into: bool,
    ) -> Result<Node, SqlError> {
        self.nested(|| {
            let mut writes = Vec::new();
            let with = self.with_clause(node.with_clause(), Some(&mut writes))?;
            if writes.is_empty() {
                return self.query_with(with, node, can_have_into).map(Node::Query);
            }
            let command = WriteCommand::Query(self.query_with(None, node, can_have_into)?);
            super::write::write_node(Write {
                with,
                writes,
                command,
            })
        })
    }

    fn subquery(
        &self,
        node: &nodes::SelectStmt,
        can_have_into: bool,
    ) -> Result<Box<Query>, SqlError> {
        self.nested(|| {
            self.query_with(
                self.with_clause(node.with_clause(), None)?,
                node,
                can_have_into,
            )
        })
    }

    fn query_with(
        &self,
        with: Option<With>,
        node: &nodes::SelectStmt,
        can_have_into: bool,
    ) -> Result<Box<Query>, SqlError> {
        Ok(Box::new(Query {
            with,
            body: self.query_body(node, can_have_into)?,
            order: map_list(node.sort_clause(), |key| self.sort_by(key))?,
            limit: self.optional_expr(node.limit_count())?,
            has_ties: node.limit_option == LimitOption::LIMIT_OPTION_WITH_TIES,
            offset: self.optional_expr(node.limit_offset())?,
            locking: map_list(node.locking_clause(), |clause| {
                self.locking_clause(cast(clause)?)
            })?,
        }))
    }

    fn query_body(
        &self,
        node: &nodes::SelectStmt,
        can_have_into: bool,
    ) -> Result<QueryBody, SqlError> {
        if let Some(into) = node.into_clause()
            && !can_have_into
        {
            let location = into.rel().map_or(-1, |table| table.location);
            return Err(self.error(
                SqlState::SYNTAX_ERROR,
                "SELECT ... INTO is not allowed here",
                location,
            ));
        }
        let operator = match node.op {
            SetOperation::SETOP_UNION => SetOperator::Union,
            SetOperation::SETOP_INTERSECT => SetOperator::Intersect,
            SetOperation::SETOP_EXCEPT => SetOperator::Except,
            _ if node.values_lists().is_empty() => return self.select(node).map(QueryBody::Select),
            _ => {
                let rows = map_list(node.values_lists(), |row| {
                    self.exprs(row.as_node_list().ok_or_else(unexpected)?)
                });
                return rows.map(QueryBody::Values);
            }
        };
        self.usage.set_operation_count.update(|count| count + 1);
        let left = self.subquery(node.larg().ok_or_else(unexpected)?, can_have_into)?;
        self.usage.set_operation_count.update(|count| count - 1);
        Ok(QueryBody::SetOperation {
            operator,
            is_all: node.all,
            left,
            right: self.query(node.rarg().into())?,
        })
    }

    fn select(&self, node: &nodes::SelectStmt) -> Result<Box<Select>, SqlError> {
        Ok(Box::new(Select {
            distinct: match node.distinct_clause().first() {
                None => None,
                Some(Raw::None) => Some(Vec::new()),
                Some(_) => Some(self.exprs(node.distinct_clause())?),
            },
            items: map_list(node.target_list(), |item| self.select_item(item))?,
            from: self.table_references(node.from_clause())?,
            condition: self.optional_expr(node.where_clause())?,
            group_by: map_list(node.group_clause(), |item| self.group_item(item))?,
            is_group_distinct: node.group_distinct,
            having: self.optional_expr(node.having_clause())?,
            windows: map_list(node.window_clause(), |window| {
                let window = cast::<nodes::WindowDef>(window)?;
                Ok(NamedWindow {
                    name: name(window.name())?,
                    window: self.window(window)?,
                })
            })?,
        }))
    }

    pub(super) fn select_item(&self, node: Raw<'_>) -> Result<SelectItem, SqlError> {
        let node = cast::<nodes::ResTarget>(node)?;
        Ok(SelectItem {
            expr: self.expr(node.val())?,
            alias: optional_name(node.name())?,
        })
    }

    fn group_item(&self, node: Raw<'_>) -> Result<GroupItem, SqlError> {
        let Raw::GroupingSet(set) = node else {
            return self.expr(node).map(GroupItem::Expr);
        };
        self.nested(|| match set.kind {
            GroupingSetKind::GROUPING_SET_EMPTY => Ok(GroupItem::Empty),
            GroupingSetKind::GROUPING_SET_ROLLUP => {
                self.exprs(set.content()).map(GroupItem::Rollup)
            }
            GroupingSetKind::GROUPING_SET_CUBE => self.exprs(set.content()).map(GroupItem::Cube),
            GroupingSetKind::GROUPING_SET_SETS => {
                map_list(set.content(), |item| self.group_item(item)).map(GroupItem::Sets)
            }
            _ => Err(unexpected()),
        })
    }

    /// Converts `WITH`. Queries that change rows go to `writes`, which only a statement has.
    pub(super) fn with_clause(
        &self,
        node: Option<&nodes::WithClause>,
        mut writes: Option<&mut Vec<NamedWrite>>,
    ) -> Result<Option<With>, SqlError> {
        let Some(node) = node else { return Ok(None) };
        let (mut ctes, mut seen) = (Vec::new(), BTreeSet::new());
        for cte in node.ctes() {
            let (name, columns) = (name(cte.ctename())?, names(cte.aliascolnames())?);
            if !seen.insert(cte.ctename()) {
                let message = format!("WITH query name \"{name}\" specified more than once");
                return Err(self.error(SqlState::DUPLICATE_ALIAS, message, cte.location));
            }
            if cte.search_clause().is_some() || cte.cycle_clause().is_some() {
                return Err(self.unsupported("WITH with SEARCH or CYCLE", cte.location));
            }
            if let Raw::SelectStmt(query) = cte.ctequery() {
                let is_materialized = match cte.ctematerialized {
                    CTEMaterialize::CTEMaterializeDefault => None,
                    choice => Some(choice == CTEMaterialize::CTEMaterializeAlways),
                };
                ctes.push(Cte {
                    name,
                    columns,
                    is_materialized,
                    query: self.subquery(query, false)?,
                    position: self.position(cte.location),
                });
            } else if let Some(writes) = &mut writes {
                let (command, with) = self.nested(|| self.write_command(cte.ctequery()))?;
                if let Some(with) = with {
                    return Err(self.unsupported(
                        "WITH before a data-modifying statement in WITH",
                        with.location,
                    ));
                }
                writes.push(NamedWrite {
                    name,
                    columns,
                    command,
                    query_count: ctes.len(),
                });
            } else {
                let message =
                    "WITH clause containing a data-modifying statement must be at the top level";
                return Err(self.error(SqlState::FEATURE_NOT_SUPPORTED, message, cte.location));
            }
        }
        Ok((node.recursive || !ctes.is_empty()).then_some(With {
            is_recursive: node.recursive,
            ctes,
        }))
    }

    fn locking_clause(&self, node: &nodes::LockingClause) -> Result<LockingClause, SqlError> {
        let strength = match node.strength {
            LockClauseStrength::LCS_FORKEYSHARE => LockStrength::KeyShare,
            LockClauseStrength::LCS_FORSHARE => LockStrength::Share,
            LockClauseStrength::LCS_FORNOKEYUPDATE => LockStrength::NoKeyUpdate,
            _ => LockStrength::Update,
        };
        let wait = match node.wait_policy {
            LockWaitPolicy::LockWaitSkip => LockWait::Skip,
            LockWaitPolicy::LockWaitError => LockWait::Fail,
            _ => LockWait::Wait,
        };
        let relations = map_list(node.locked_rels(), |relation| {
            let relation = cast::<nodes::RangeVar>(relation)?;
            if relation.schemaname().is_some() {
                let message = format!("{strength} must specify unqualified relation names");
                return Err(self.error(SqlState::SYNTAX_ERROR, message, relation.location));
            }
            Ok(self.located(name(relation.relname())?, relation.location))
        })?;
        Ok(LockingClause {
            strength,
            relations,
            wait,
        })
    }
}
