//! Analysis and printing of queries.

use pyralog_types::SqlError;
use sqlparser::ast::{
    Distinct, Expr, GroupByExpr, Join as AstJoin, JoinConstraint, JoinOperator, LimitClause,
    ObjectName as AstName, OrderByKind, Query as AstQuery, Select as AstSelect, SelectItem,
    SetExpr, SetQuantifier, TableFactor, TableWithJoins, Value,
};

use super::analyze::Analyzer;
use super::node::{Body, Cte, From, Item, Join, Node, OrderKey, Query, Select};
use super::print::{INDENT, ITEM_INDENT, Printer, quoted};
use crate::catalog::ObjectName;
use crate::expression::bind::{
    Clause, Collected, ExpressionBinder, identifier, unsupported_syntax,
};
use crate::query::{Context, Level, Scope, output_name};
use crate::syntax::to_name;

/// Analyzes a subquery, which may use the columns in the scope of an expression.
pub(super) fn analyze_subquery(
    binder: &ExpressionBinder<'_>,
    query: &AstQuery,
) -> Result<Query, SqlError> {
    let level = Level::new(binder.scope);
    let context = Context {
        binder: binder.binder,
        outer: Some(&level),
        ctes: binder.scope.ctes,
    };
    analyze_query(&context, query)
}

/// Analyzes a query.
pub(super) fn analyze_query(context: &Context<'_>, query: &AstQuery) -> Result<Query, SqlError> {
    let Some(with) = &query.with else {
        return analyze_body(context, query);
    };
    let mut analyzed = None;
    context.bind_with(with, &mut |inner| {
        let mut found = analyze_body(inner, query)?;
        found.is_recursive = with.recursive;
        for cte in &with.cte_tables {
            let columns = cte.alias.columns.iter();
            found.ctes.push(Cte {
                name: quoted(&identifier(&cte.alias.name)),
                columns: columns
                    .map(|column| quoted(&identifier(&column.name)))
                    .collect(),
                query: analyze_query(inner, &cte.query)?,
            });
        }
        analyzed = Some(found);
        inner.bind_body(query)
    })?;
    analyzed.ok_or_else(|| unsupported_syntax("this WITH"))
}

fn analyze_body(context: &Context<'_>, query: &AstQuery) -> Result<Query, SqlError> {
    let order = match query.order_by.as_ref().map(|order| &order.kind) {
        None => &[][..],
        Some(OrderByKind::Expressions(order)) => order,
        Some(OrderByKind::All(_)) => return Err(unsupported_syntax("ORDER BY ALL")),
    };
    if query.fetch.is_some() {
        return Err(unsupported_syntax("FETCH"));
    }
    let (mut limit, mut offset) = (None, None);
    if let Some(LimitClause::LimitOffset {
        limit: count,
        offset: skipped,
        ..
    }) = &query.limit_clause
    {
        let scope = context.empty_scope();
        let mut collected = Collected::default();
        let mut analyzer = analyzer(context, &scope, &mut collected);
        let mut number = |expr: &Expr| {
            let value = analyzer.analyze(expr)?;
            analyzer.coerce(value, &crate::SqlType::Int8)
        };
        limit = count.as_ref().map(&mut number).transpose()?;
        let skipped = skipped.as_ref().map(|offset| &offset.value);
        offset = skipped.map(&mut number).transpose()?;
    }
    let (body, order) = match &*query.body {
        SetExpr::Select(select) => analyze_select(context, select, order)?,
        body => {
            // Only names of output columns are allowed.
            let order = order.iter().map(|key| {
                let is_descending = key.options.asc == Some(false);
                let Expr::Identifier(name) = &key.expr else {
                    return Err(unsupported_syntax("this ORDER BY"));
                };
                Ok(OrderKey {
                    value: Node::Name(quoted(&identifier(name))),
                    is_descending,
                    has_nulls_first: key.options.nulls_first.unwrap_or(is_descending),
                })
            });
            let order = order.collect::<Result<_, _>>()?;
            (analyze_set(context, body)?, order)
        }
    };
    Ok(Query {
        ctes: Vec::new(),
        is_recursive: false,
        body,
        order,
        offset,
        limit,
    })
}

fn analyze_set(context: &Context<'_>, body: &SetExpr) -> Result<Body, SqlError> {
    let operand = |body: &SetExpr| match body {
        SetExpr::Query(query) => analyze_query(context, query),
        body => Ok(Query {
            ctes: Vec::new(),
            is_recursive: false,
            body: analyze_set(context, body)?,
            order: Vec::new(),
            offset: None,
            limit: None,
        }),
    };
    match body {
        SetExpr::Select(select) => Ok(analyze_select(context, select, &[])?.0),
        SetExpr::SetOperation {
            op,
            set_quantifier,
            left,
            right,
        } => {
            let all = match set_quantifier {
                SetQuantifier::All => " ALL",
                _ => "",
            };
            let operands = Box::new([operand(left)?, operand(right)?]);
            Ok(Body::Set(format!("{op}{all}"), operands))
        }
        SetExpr::Values(values) => {
            let scope = context.empty_scope();
            let mut collected = Collected::default();
            let mut analyzer = analyzer(context, &scope, &mut collected);
            let rows = values.rows.iter().map(|row| {
                let fields = row.iter().map(|field| {
                    let field = analyzer.analyze(field)?;
                    analyzer.known(field)
                });
                fields.collect::<Result<Vec<_>, _>>()
            });
            Ok(Body::Values(rows.collect::<Result<_, _>>()?))
        }
        _ => Err(unsupported_syntax("this query")),
    }
}

fn analyzer<'b>(
    context: &Context<'b>,
    scope: &'b Scope<'b>,
    collected: &'b mut Collected,
) -> Analyzer<'b> {
    Analyzer {
        binder: ExpressionBinder {
            binder: context.binder,
            scope,
            clause: Clause::Select,
            collected,
            windows: &[],
        },
        has_prefix: true,
    }
}

#[expect(clippy::too_many_lines, reason = "one part for each clause")]
fn analyze_select(
    context: &Context<'_>,
    select: &AstSelect,
    order: &[sqlparser::ast::OrderByExpr],
) -> Result<(Body, Vec<OrderKey>), SqlError> {
    if !select.named_window.is_empty() {
        return Err(unsupported_syntax("a named window"));
    }
    let source = context.bind_from(&select.from)?;
    let scope = Scope {
        relations: &source.relations,
        columns: &source.columns,
        parent: context.outer,
        ctes: context.ctes,
    };
    let mut collected = Collected::default();
    let mut analyzer = analyzer(context, &scope, &mut collected);
    let mut items: Vec<Item> = Vec::new();
    for item in &select.projection {
        let (expr, alias) = match item {
            SelectItem::UnnamedExpr(expr) => (expr, None),
            SelectItem::ExprWithAlias { expr, alias } => (expr, Some(identifier(alias))),
            SelectItem::Wildcard(_) if !has_shared_columns(&select.from) => {
                for relation in &source.relations {
                    let columns = relation.columns.iter().filter(|column| !column.is_system);
                    items.extend(columns.map(|column| Item {
                        value: Node::Name(format!(
                            "{}.{}",
                            quoted(&relation.name),
                            quoted(&column.name)
                        )),
                        own_name: Some(column.name.to_string()),
                        name: column.name.to_string(),
                    }));
                }
                continue;
            }
            _ => return Err(unsupported_syntax("this item of SELECT")),
        };
        let value = analyzer.analyze(expr)?;
        let own_name = match expr {
            Expr::Identifier(name) => Some(identifier(name)),
            Expr::CompoundIdentifier(parts) => parts.last().map(identifier),
            _ => None,
        };
        items.push(Item {
            value: analyzer.known(value)?,
            own_name,
            name: alias.unwrap_or_else(|| output_name(expr)),
        });
    }
    // Numbers and names of output columns mean their expressions.
    let output = |expr: &Expr| match expr {
        Expr::Value(value) => match &value.value {
            Value::Number(digits, _) => {
                let number = digits.parse::<usize>().ok()?;
                Some(items.get(number.checked_sub(1)?)?.value.clone())
            }
            _ => None,
        },
        Expr::Identifier(name) => {
            let name = identifier(name);
            let found = items.iter().find(|item| item.name == name);
            found.map(|item| item.value.clone())
        }
        _ => None,
    };
    let GroupByExpr::Expressions(keys, modifiers) = &select.group_by else {
        return Err(unsupported_syntax("GROUP BY ALL"));
    };
    if !modifiers.is_empty() {
        return Err(unsupported_syntax("this GROUP BY"));
    }
    let mut group = Vec::new();
    for key in keys {
        let is_column = matches!(key, Expr::Identifier(_));
        let found = analyzer.analyze(key).map(|key| key.node);
        group.push(match (output(key), found) {
            (Some(output), _) if !is_column => output,
            (_, Ok(found)) => found,
            (Some(output), Err(_)) => output,
            (None, Err(error)) => return Err(error),
        });
    }
    let mut keys = Vec::new();
    for key in order {
        let is_descending = key.options.asc == Some(false);
        let value = match output(&key.expr) {
            Some(output) => output,
            None => analyzer.analyze(&key.expr)?.node,
        };
        keys.push(OrderKey {
            value,
            is_descending,
            has_nulls_first: key.options.nulls_first.unwrap_or(is_descending),
        });
    }
    let distinct = match &select.distinct {
        None | Some(Distinct::All) => None,
        Some(Distinct::Distinct) => Some(Vec::new()),
        Some(Distinct::On(exprs)) => {
            let exprs = exprs.iter().map(|expr| match output(expr) {
                Some(output) => Ok(output),
                None => analyzer.analyze(expr).map(|value| value.node),
            });
            Some(exprs.collect::<Result<_, _>>()?)
        }
    };
    let mut condition = |expr: &Expr| Ok::<_, SqlError>(analyzer.analyze(expr)?.node);
    let own_condition = select.selection.as_ref().map(&mut condition).transpose()?;
    let having = select.having.as_ref().map(&mut condition).transpose()?;
    let from = select.from.iter();
    let from = from.map(|item| analyze_item(context, &mut analyzer, item));
    let from = from.collect::<Result<_, _>>()?;
    let select = Select {
        distinct,
        items,
        from,
        condition: own_condition,
        group,
        having,
    };
    Ok((Body::Select(Box::new(select)), keys))
}

fn analyze_item(
    context: &Context<'_>,
    analyzer: &mut Analyzer<'_>,
    item: &TableWithJoins,
) -> Result<From, SqlError> {
    let mut left = analyze_factor(context, analyzer, &item.relation)?;
    for join in &item.joins {
        let (kind, constraint) = join_kind(join)?;
        let right = analyze_factor(context, analyzer, &join.relation)?;
        let (mut condition, mut using) = (None, Vec::new());
        match constraint {
            JoinConstraint::On(on) => condition = Some(analyzer.analyze(on)?.node),
            JoinConstraint::Using(names) => {
                let names = names.iter().filter_map(|name| name.0.last()?.as_ident());
                using = names.map(|name| quoted(&identifier(name))).collect();
            }
            JoinConstraint::None => {}
            JoinConstraint::Natural => return Err(unsupported_syntax("NATURAL")),
        }
        left = From::Join(Box::new(Join {
            left,
            right,
            kind,
            condition,
            using,
        }));
    }
    Ok(left)
}

/// Reports whether a join has columns that `*` contains once for both sides.
fn has_shared_columns(from: &[TableWithJoins]) -> bool {
    let mut joins = from.iter().flat_map(|item| &item.joins);
    joins.any(|join| {
        let kind = join_kind(join);
        kind.is_ok_and(|(_, constraint)| matches!(constraint, JoinConstraint::Using(_)))
    })
}

fn join_kind(join: &AstJoin) -> Result<(&'static str, &JoinConstraint), SqlError> {
    Ok(match &join.join_operator {
        JoinOperator::Join(constraint) | JoinOperator::Inner(constraint) => (" JOIN ", constraint),
        JoinOperator::CrossJoin(constraint) => (" CROSS JOIN ", constraint),
        JoinOperator::Left(constraint) | JoinOperator::LeftOuter(constraint) => {
            (" LEFT JOIN ", constraint)
        }
        JoinOperator::Right(constraint) | JoinOperator::RightOuter(constraint) => {
            (" RIGHT JOIN ", constraint)
        }
        JoinOperator::FullOuter(constraint) => (" FULL JOIN ", constraint),
        _ => return Err(unsupported_syntax("this kind of join")),
    })
}

fn analyze_factor(
    context: &Context<'_>,
    analyzer: &mut Analyzer<'_>,
    factor: &TableFactor,
) -> Result<From, SqlError> {
    match factor {
        TableFactor::Table {
            name,
            alias,
            args: None,
            version: None,
            ..
        } if alias.as_ref().is_none_or(|alias| alias.columns.is_empty()) => {
            let text = relation_text(context, name)?;
            let own = name.0.last().and_then(|part| part.as_ident());
            let own = own.map(identifier).unwrap_or_default();
            let alias = alias.as_ref().map(|alias| identifier(&alias.name));
            let alias = alias.filter(|alias| *alias != own);
            Ok(From::Relation(
                text,
                alias.map_or_else(String::new, |alias| quoted(&alias)),
            ))
        }
        TableFactor::Derived {
            lateral: false,
            subquery,
            alias: Some(alias),
            ..
        } if alias.columns.is_empty() => {
            let query = analyze_query(context, subquery)?;
            Ok(From::Subquery(
                query.into(),
                quoted(&identifier(&alias.name)),
            ))
        }
        TableFactor::NestedJoin {
            table_with_joins,
            alias: None,
        } => analyze_item(context, analyzer, table_with_joins),
        _ => Err(unsupported_syntax("this item of FROM")),
    }
}

/// Returns the name of a relation, with its schema if the session needs it.
fn relation_text(context: &Context<'_>, name: &AstName) -> Result<String, SqlError> {
    let environment = context.binder.environment;
    let mut parts = name.0.iter().rev().filter_map(|part| part.as_ident());
    let own = parts.next().map(to_name).transpose()?;
    let own = own.ok_or_else(|| unsupported_syntax("this relation"))?;
    let schema = parts.next().map(to_name).transpose()?;
    let path = environment.search_path;
    let found = environment.catalog.find_relation(
        &ObjectName {
            schema: schema.clone(),
            name: own.clone(),
        },
        path,
    );
    let Some(found) = found else {
        // A `WITH` query, or a relation of the system catalogue.
        let schema = schema.filter(|schema| **schema != *"pg_catalog");
        let schema = schema.map_or_else(String::new, |schema| format!("{}.", quoted(&schema)));
        return Ok(schema + &quoted(&own));
    };
    let plain = ObjectName {
        schema: None,
        name: own.clone(),
    };
    let printed_path = context.binder.printed_path.unwrap_or(path);
    if environment.catalog.find_relation_id(&plain, printed_path) == Some(found.id()) {
        return Ok(quoted(&own));
    }
    let schema = environment.catalog.schema(found.schema());
    let schema = schema.map_or_else(String::new, |schema| format!("{}.", quoted(&schema.name)));
    Ok(schema + &quoted(&own))
}

impl Printer {
    /// Prints a query that begins with an indentation.
    pub(super) fn query(&mut self, query: &Query, indent: i32) {
        let outer = std::mem::replace(&mut self.indent, indent);
        if !query.ctes.is_empty() {
            self.indent += INDENT;
            self.push(if query.is_recursive {
                " WITH RECURSIVE "
            } else {
                " WITH "
            });
            for (index, cte) in query.ctes.iter().enumerate() {
                if index > 0 {
                    self.push(", ");
                }
                self.push(&cte.name);
                if !cte.columns.is_empty() {
                    self.push(&format!("({})", cte.columns.join(", ")));
                }
                self.push(" AS (");
                self.line("", 0, 0, 0);
                self.query(&cte.query, self.indent);
                self.line("", 0, 0, 0);
                self.push(")");
            }
            self.indent -= INDENT;
            self.line("", 0, 0, 0);
        }
        self.body(&query.body);
        if !query.order.is_empty() {
            self.line(" ORDER BY ", -INDENT, INDENT, 1);
            self.order(&query.order);
        }
        for (word, count) in [(" OFFSET ", &query.offset), (" LIMIT ", &query.limit)] {
            if let Some(count) = count {
                self.line(word, -INDENT, INDENT, 0);
                self.expression(count, false);
            }
        }
        self.indent = outer;
    }

    fn body(&mut self, body: &Body) {
        match body {
            Body::Select(select) => self.select(select),
            Body::Values(rows) => {
                self.indent += INDENT;
                self.push(" VALUES ");
                for (index, row) in rows.iter().enumerate() {
                    if index > 0 {
                        self.push(", ");
                    }
                    self.push("(");
                    for (index, field) in row.iter().enumerate() {
                        if index > 0 {
                            self.push(",");
                        }
                        self.expression(field, false);
                    }
                    self.push(")");
                }
            }
            Body::Set(operator, operands) => self.set(operator, operands),
        }
    }

    fn set(&mut self, operator: &str, operands: &[Query; 2]) {
        let [left, right] = operands;
        let is_other = matches!(&left.body, Body::Set(own, _) if own != operator);
        let indent = if is_other { INDENT } else { 0 };
        if is_other {
            self.push("(");
            self.line("", indent, 0, 0);
        }
        self.operand_query(left);
        self.line(if is_other { ") " } else { "" }, -indent, 0, 0);
        self.push(&format!("{operator} "));
        let is_set = matches!(right.body, Body::Set(..));
        let indent = if is_set { INDENT } else { 0 };
        if is_set {
            self.push("(");
        }
        self.line("", indent, 0, 0);
        self.operand_query(right);
        self.indent -= indent;
        if is_set {
            self.line(")", 0, 0, 0);
        }
    }

    /// Prints an operand of `UNION` and similar.
    fn operand_query(&mut self, query: &Query) {
        let needs_parentheses = !query.ctes.is_empty()
            || !query.order.is_empty()
            || query.limit.is_some()
            || query.offset.is_some();
        if matches!(query.body, Body::Set(..)) && !needs_parentheses {
            self.body(&query.body);
            return;
        }
        if needs_parentheses {
            self.push("(");
        }
        self.query(query, self.indent);
        if needs_parentheses {
            self.push(")");
        }
    }

    fn select(&mut self, select: &Select) {
        self.indent += INDENT;
        self.push(" SELECT");
        match select.distinct.as_deref() {
            None => {}
            Some([]) => self.push(" DISTINCT"),
            Some(keys) => {
                self.push(" DISTINCT ON (");
                for (index, key) in keys.iter().enumerate() {
                    if index > 0 {
                        self.push(", ");
                    }
                    self.key(key);
                }
                self.push(")");
            }
        }
        for (index, item) in select.items.iter().enumerate() {
            let mut value = Printer {
                text: String::new(),
                ..*self
            };
            value.expression(&item.value, true);
            self.push(if index == 0 { " " } else { "," });
            // `CASE` begins a line itself.
            if index > 0 && !value.text.starts_with('\n') {
                self.line("", -INDENT, INDENT, ITEM_INDENT);
            }
            self.push(&value.text);
            if item.own_name.as_ref() != Some(&item.name) {
                self.push(&format!(" AS {}", quoted(&item.name)));
            }
        }
        for (index, item) in select.from.iter().enumerate() {
            if index == 0 {
                self.line(" FROM ", -INDENT, INDENT, 2);
            } else {
                self.push(", ");
                self.line("", -INDENT, INDENT, ITEM_INDENT);
            }
            self.from(item);
        }
        if let Some(condition) = &select.condition {
            self.line(" WHERE ", -INDENT, INDENT, 1);
            self.expression(condition, false);
        }
        if !select.group.is_empty() {
            self.line(" GROUP BY ", -INDENT, INDENT, 1);
            for (index, key) in select.group.iter().enumerate() {
                if index > 0 {
                    self.push(", ");
                }
                self.key(key);
            }
        }
        if let Some(having) = &select.having {
            self.line(" HAVING ", -INDENT, INDENT, 0);
            self.expression(having, false);
        }
    }

    fn from(&mut self, item: &From) {
        let alias = match item {
            From::Relation(name, alias) => {
                self.push(name);
                alias
            }
            From::Subquery(query, alias) => {
                self.push("(");
                self.query(query, self.indent);
                self.push(")");
                alias
            }
            From::Join(join) => {
                self.join(join);
                return;
            }
        };
        if !alias.is_empty() {
            self.push(&format!(" {alias}"));
        }
    }

    fn join(&mut self, join: &Join) {
        if !self.is_pretty {
            self.push("(");
        }
        self.from(&join.left);
        self.line(join.kind, -INDENT, INDENT, ITEM_INDENT);
        let is_nested = self.is_pretty && matches!(join.right, From::Join(_));
        if is_nested {
            self.push("(");
        }
        self.from(&join.right);
        if is_nested {
            self.push(")");
        }
        if !join.using.is_empty() {
            self.push(&format!(" USING ({})", join.using.join(", ")));
        }
        if let Some(condition) = &join.condition {
            self.push(" ON ");
            if !self.is_pretty {
                self.push("(");
            }
            self.expression(condition, false);
            if !self.is_pretty {
                self.push(")");
            }
        }
        if !self.is_pretty {
            self.push(")");
        }
    }
}
