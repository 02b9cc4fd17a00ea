//! Items of `FROM`.

use pg_raw_parse::list::NodeList;
use pg_raw_parse::{Node as Raw, nodes, raw};
use pyralog_types::{Name, SqlError, SqlState};

use super::{Lowerer, cast, map_list, name, names, optional_name, unexpected};
use crate::ast::{
    Alias, AsOf, FromFunction, FromItem, FromSource, Join, JoinCondition, JoinType, Position,
    QueryBody, TypeName,
};

impl Lowerer<'_> {
    pub(super) fn table_references(&self, list: &NodeList) -> Result<Vec<FromItem>, SqlError> {
        map_list(list, |item| self.table_reference(item))
    }

    fn table_reference(&self, node: Raw<'_>) -> Result<FromItem, SqlError> {
        self.nested(|| match node {
            Raw::RangeVar(node) => Ok(FromItem {
                source: FromSource::Relation {
                    name: self.relation(Some(node))?,
                    as_of: self.take_as_of(node)?,
                },
                alias: alias(node.alias())?,
                position: self.position(node.location),
            }),
            Raw::RangeSubselect(node) => self.derived_table(node),
            Raw::RangeFunction(node) => self.table_functions(node),
            Raw::JoinExpr(node) => self.join(node),
            Raw::RangeTableSample(node) => Err(self.unsupported("TABLESAMPLE", node.location)),
            Raw::RangeTableFunc(node) => Err(self.unsupported("XMLTABLE", node.location)),
            _ => Err(unexpected()),
        })
    }

    pub(super) fn take_as_of(
        &self,
        table: &nodes::RangeVar,
    ) -> Result<Option<Box<AsOf>>, SqlError> {
        let take = |location| self.extensions.borrow_mut().points.remove(&location);
        let Some(clause) = self.location(table.location).and_then(take) else {
            return Ok(None);
        };
        let point = self.parse_fragment(&clause.expression, |statement| {
            let item = cast::<nodes::SelectStmt>(statement)?.target_list().first();
            self.expr(cast::<nodes::TypeCast>(item.ok_or_else(unexpected)?.val())?.arg())
        })?;
        Ok(Some(Box::new(AsOf {
            unit: clause.unit,
            point,
        })))
    }

    fn derived_table(&self, node: &nodes::RangeSubselect) -> Result<FromItem, SqlError> {
        let query = self.query(node.subquery())?;
        if node.alias().is_none() {
            let (subject, keyword) = match query.body {
                QueryBody::Values(_) => ("VALUES", "VALUES"),
                _ => ("subquery", "SELECT"),
            };
            return Err(SqlError::new(
                SqlState::SYNTAX_ERROR,
                format!("{subject} in FROM must have an alias"),
            )
            .with_hint(format!("For example, FROM ({keyword} ...) [AS] foo.")));
        }
        Ok(FromItem {
            source: FromSource::Subquery {
                query,
                is_lateral: node.lateral,
            },
            alias: alias(node.alias())?,
            position: Position::NONE,
        })
    }

    fn table_functions(&self, node: &nodes::RangeFunction) -> Result<FromItem, SqlError> {
        let mut functions = map_list(node.functions(), |pair| {
            let pair = pair.as_node_list().ok_or_else(unexpected)?;
            let columns = pair.get(1).and_then(|columns| columns.as_node_list());
            Ok(FromFunction {
                call: self.expr(pair.first().ok_or_else(unexpected)?)?,
                columns: map_list(columns.ok_or_else(unexpected)?, |column| {
                    self.function_column(column)
                })?,
            })
        })?;
        if let Some(first) = node.coldeflist().first() {
            let error = |message| Err(self.error(SqlState::SYNTAX_ERROR, message, first.location));
            let [function] = functions.as_mut_slice() else {
                return error(
                    "ROWS FROM() with multiple functions cannot have a column definition list",
                );
            };
            if !function.columns.is_empty() {
                return error(
                    "multiple column definition lists are not allowed for the same function",
                );
            }
            if node.ordinality {
                return error("WITH ORDINALITY cannot be used with a column definition list");
            }
            function.columns = map_list(node.coldeflist(), |column| self.function_column(column))?;
        }
        Ok(FromItem {
            position: functions.first().ok_or_else(unexpected)?.call.position,
            source: FromSource::Functions {
                functions,
                has_ordinality: node.ordinality,
                is_lateral: node.lateral,
            },
            alias: alias(node.alias())?,
        })
    }

    fn function_column(&self, node: Raw<'_>) -> Result<(Name, TypeName), SqlError> {
        let node = cast::<nodes::ColumnDef>(node)?;
        if let Some(clause) = node.coll_clause() {
            return Err(self.unsupported("COLLATE in a column definition list", clause.location));
        }
        Ok((name(node.colname())?, self.type_name(node.type_name())?))
    }

    fn join(&self, node: &nodes::JoinExpr) -> Result<FromItem, SqlError> {
        let join_type = match node.jointype {
            raw::JoinType::JOIN_INNER => JoinType::Inner,
            raw::JoinType::JOIN_LEFT => JoinType::Left,
            raw::JoinType::JOIN_RIGHT => JoinType::Right,
            raw::JoinType::JOIN_FULL => JoinType::Full,
            _ => return Err(unexpected()),
        };
        let left = self.table_reference(node.larg())?;
        let right = self.table_reference(node.rarg())?;
        let condition = match self.optional_expr(node.quals())? {
            Some(condition) => JoinCondition::On(condition),
            None if node.is_natural => JoinCondition::Natural,
            None if node.using_clause().is_empty() => JoinCondition::Cross,
            None => JoinCondition::Using {
                columns: names(node.using_clause())?,
                alias: optional_name(node.join_using_alias().and_then(nodes::Alias::aliasname))?,
            },
        };
        Ok(FromItem {
            source: FromSource::Join(Box::new(Join {
                join_type,
                left,
                right,
                condition,
            })),
            alias: alias(node.alias())?,
            position: Position::NONE,
        })
    }
}

fn alias(node: Option<&nodes::Alias>) -> Result<Option<Alias>, SqlError> {
    let Some(node) = node else { return Ok(None) };
    Ok(Some(Alias {
        name: name(node.aliasname())?,
        columns: names(node.colnames())?,
    }))
}
