//! SQL of the changes of a definition: removals with the old names, renames, and then the rest with the new names.

use pyralog_parser::{parse_query, quote_identifier};
use pyralog_tables::form::{
    Change, Constraint, Object, ObjectId, ObjectKey, Part, Rule, Sequence, View, is_invisible,
};
use pyralog_types::SqlError;

use super::{Names, clause, list, quote};
use crate::catalog::{Name, Privileges, ViewOptions};

struct Printer<'a> {
    old: Names<'a>,
    new: Names<'a>,
    lines: Vec<String>,
}

pub(super) fn print_changes(
    changes: &[Change],
    old: Names<'_>,
    new: Names<'_>,
) -> Result<Vec<String>, SqlError> {
    let mut printer = Printer {
        old,
        new,
        lines: Vec::new(),
    };
    let mut changes: Vec<_> = changes
        .iter()
        .map(|change| {
            (
                change.key,
                old.0.objects().get(&change.key),
                change.object.as_ref(),
            )
        })
        .collect();
    changes.sort_by_key(|(_, old, new)| old.or(*new).map(rank));
    for &(key, old, new) in changes.iter().rev() {
        if let Some(old) = old {
            printer.remove(key, old, new)?;
        }
    }
    for &(key, old, new) in &changes {
        if let (Part::Whole, Some(old), Some(new)) = (key.part, old, new)
            && !is_replaced(old, new)
        {
            printer.rename(key.id, old, new);
        }
    }
    for &(key, old, new) in &changes {
        if let Some(new) = new {
            printer.put(key, old, new)?;
        }
    }
    Ok(printer.lines)
}

/// Returns a number that is higher for objects that depend on others.
const fn rank(object: &Object) -> u8 {
    match object {
        Object::Role { .. } => 0,
        Object::Schema { .. } => 1,
        Object::Enum(..) | Object::Sequence(..) => 2,
        Object::Table(_) | Object::Column(_) | Object::DroppedColumn => 3,
        Object::Index(_) => 4,
        Object::Constraint(_) | Object::View(..) => 5,
        Object::Membership | Object::Grant(_) | Object::Comment(_) => 6,
    }
}

/// Reports whether a change prints as a removal and a creation.
fn is_replaced(old: &Object, new: &Object) -> bool {
    *new == Object::DroppedColumn || old.table().is_some() && !old.has_same_rule(new)
}

const fn granted(object: Option<&Object>) -> u16 {
    if let Some(Object::Grant(bits)) = object {
        *bits
    } else {
        0
    }
}

impl Names<'_> {
    /// Returns the kind and name of an object, such as `TABLE t`.
    fn subject(self, id: ObjectId) -> String {
        match self.0.object(id) {
            None => "DATABASE current_catalog".to_owned(),
            Some(Object::Constraint(constraint)) => format!(
                "CONSTRAINT {} ON {}",
                self.unqualified(id),
                self.object(constraint.table)
            ),
            Some(object) => format!("{} {}", object.kind().to_uppercase(), self.object(id)),
        }
    }

    fn comment(self, id: ObjectId, column: Option<u16>, text: &str) -> Result<String, SqlError> {
        let column = match (column, self.0.object(id)) {
            (None, _) => return Ok(format!("COMMENT ON {} IS {text}", self.subject(id))),
            (Some(position), Some(Object::View(_, view))) => {
                quote_identifier(&view.columns[usize::from(position)])
            }
            (Some(position), _) => self.columns(id, &[position])?,
        };
        Ok(format!(
            "COMMENT ON COLUMN {}.{column} IS {text}",
            self.object(id)
        ))
    }

    /// Returns `GRANT` or `REVOKE`, unless there are no privileges.
    fn grant(
        self,
        is_grant: bool,
        bits: u16,
        id: ObjectId,
        grantee: Option<ObjectId>,
    ) -> Option<String> {
        let (verb, preposition) = if is_grant {
            ("GRANT", "TO")
        } else {
            ("REVOKE", "FROM")
        };
        let subject = if let Some(Object::Table(_) | Object::View(..)) = self.0.object(id) {
            self.object(id)
        } else {
            self.subject(id)
        };
        let privileges = list(Privileges::from_bits(bits).names().map(str::to_owned));
        let grantee = grantee.map_or_else(|| "PUBLIC".to_owned(), |role| self.object(role));
        (bits != 0).then(|| format!("{verb} {privileges} ON {subject} {preposition} {grantee}"))
    }

    fn sequence_options(self, sequence: &Sequence) -> Result<String, SqlError> {
        let Sequence {
            value_type,
            start,
            increment,
            min,
            max,
            cache,
            is_cyclic,
            column,
        } = *sequence;
        let column = match column {
            Some((table, position)) => format!(
                "{}.{}",
                self.object(table),
                self.columns(table, &[position])?
            ),
            None => "NONE".to_owned(),
        };
        let (type_name, no) = (
            self.type_name(value_type.into())?,
            clause(!is_cyclic, "NO "),
        );
        Ok(format!(
            "AS {type_name} START {start} INCREMENT {increment} MINVALUE {min} MAXVALUE {max} CACHE {cache} {no}CYCLE OWNED BY {column}"
        ))
    }
}

impl Printer<'_> {
    fn remove(
        &mut self,
        key: ObjectKey,
        old: &Object,
        new: Option<&Object>,
    ) -> Result<(), SqlError> {
        let (names, id) = (self.old, key.id);
        let whole = old.table().or((key.part != Part::Whole).then_some(id));
        if whole
            .is_some_and(|whole| whole != ObjectId::DATABASE && self.new.0.object(whole).is_none())
        {
            return Ok(());
        }
        let line = match (key.part, old) {
            (Part::Grant(grantee), _) => {
                names.grant(false, granted(Some(old)) & !granted(new), id, grantee)
            }
            _ if new.is_some_and(|new| !is_replaced(old, new)) => None,
            (Part::Column(position), _) => Some(format!(
                "ALTER TABLE {} DROP {}",
                names.object(id),
                names.columns(id, &[position])?
            )),
            (Part::MemberOf(group), _) => Some(format!(
                "REVOKE {} FROM {}",
                names.object(group),
                names.object(id)
            )),
            (Part::Comment(column), _) => Some(names.comment(id, column, "NULL")?),
            (Part::Whole, Object::Constraint(constraint)) => Some(format!(
                "ALTER TABLE {} DROP CONSTRAINT {}",
                names.object(constraint.table),
                names.unqualified(id)
            )),
            (Part::Whole, _) => Some(format!("DROP {}", names.subject(id))),
        };
        self.lines.extend(line);
        Ok(())
    }

    fn rename(&mut self, id: ObjectId, old: &Object, new: &Object) {
        let (mut subject, name) = (self.old.subject(id), self.new.unqualified(id));
        // A schema has its new name by now, and an index has moved with its table.
        let header = match old {
            Object::Index(index) => self.new.0.object(index.table).and_then(Object::header),
            _ => old.header(),
        };
        if let Some(header) = header.filter(|header| self.new.0.object(header.schema).is_some()) {
            subject = format!(
                "{} {}.{}",
                old.kind().to_uppercase(),
                self.new.object(header.schema),
                self.old.unqualified(id)
            );
        }
        if let (Some(before), Some(after)) = (old.header(), new.header())
            && before.schema != after.schema
        {
            let schema = self.new.object(after.schema);
            self.lines
                .push(format!("ALTER {subject} SET SCHEMA {schema}"));
            subject = format!(
                "{} {schema}.{}",
                new.kind().to_uppercase(),
                self.old.unqualified(id)
            );
        }
        if old.name() != new.name() {
            self.lines.push(match new {
                Object::Constraint(constraint) => format!(
                    "ALTER TABLE {} RENAME CONSTRAINT {} TO {name}",
                    self.new.object(constraint.table),
                    self.old.unqualified(id)
                ),
                _ => format!("ALTER {subject} RENAME TO {name}"),
            });
        }
    }

    fn put(&mut self, key: ObjectKey, old: Option<&Object>, new: &Object) -> Result<(), SqlError> {
        let (names, id) = (self.new, key.id);
        let lines = match (key.part, old, new) {
            (Part::Whole, ..) => self.put_whole(id, old, new)?,
            (Part::Column(_), Some(Object::Column(old)), Object::Column(new)) => {
                let actions = names.alter_column(old, new, id)?;
                actions
                    .iter()
                    .map(|action| format!("ALTER TABLE {} {action}", names.object(id)))
                    .collect()
            }
            (Part::Column(_), None, Object::Column(new)) if self.old.0.object(id).is_some() => {
                names.add_column(new, id)?
            }
            (Part::Column(position), None, Object::DroppedColumn) => {
                let column = quote_identifier(&Object::dropped_name(position));
                vec![format!(
                    "ALTER TABLE {} ADD {column} text, DROP {column}",
                    names.object(id)
                )]
            }
            (Part::MemberOf(group), ..) => vec![format!(
                "GRANT {} TO {}",
                names.object(group),
                names.object(id)
            )],
            (Part::Grant(grantee), ..) => names
                .grant(true, granted(Some(new)) & !granted(old), id, grantee)
                .into_iter()
                .collect(),
            (Part::Comment(column), _, Object::Comment(text)) => {
                vec![names.comment(id, column, &quote(text))?]
            }
            // `CREATE TABLE` or `DROP` has the column.
            (Part::Column(_) | Part::Comment(_), ..) => Vec::new(),
        };
        self.lines.extend(lines);
        if let Some(owner) = new.owner()
            && owner != old.and_then(Object::owner).unwrap_or(ObjectId::SUPERUSER)
        {
            self.lines.push(format!(
                "ALTER {} OWNER TO {}",
                names.subject(id),
                names.object(owner)
            ));
        }
        Ok(())
    }

    /// Reports whether `CREATE TABLE` shows a constraint.
    fn is_inline(&self, id: ObjectId, constraint: &Constraint) -> bool {
        let has_index = matches!(constraint.rule, Rule::PrimaryKey(_) | Rule::Unique(_));
        !has_index && id > constraint.table && self.old.0.object(constraint.table).is_none()
    }

    /// Returns the statements that create an object, or change anything but its name and owner.
    fn put_whole(
        &self,
        id: ObjectId,
        old: Option<&Object>,
        new: &Object,
    ) -> Result<Vec<String>, SqlError> {
        let (names, subject) = (self.new, self.new.subject(id));
        let is_same = match (old, new) {
            (Some(Object::Role { can_login: old, .. }), Object::Role { can_login: new, .. }) => {
                old == new
            }
            (Some(Object::Sequence(_, old)), Object::Sequence(_, new)) => old == new,
            (Some(Object::View(_, old)), Object::View(_, new)) => old == new,
            (Some(Object::Enum(_, old)), Object::Enum(_, new)) => {
                return Ok(alter_labels(old, new)
                    .iter()
                    .map(|action| format!("ALTER {subject} {action}"))
                    .collect());
            }
            _ => old.is_some_and(|old| !is_replaced(old, new)),
        };
        let verb = if old.is_some() { "ALTER" } else { "CREATE" };
        Ok(vec![match new {
            _ if is_same => return Ok(Vec::new()),
            Object::Role { can_login, name: _ } => {
                format!("{verb} {subject} {}LOGIN", clause(!can_login, "NO"))
            }
            Object::Enum(_, labels) => format!(
                "CREATE {subject} AS ENUM ({})",
                list(labels.iter().map(|(label, _)| quote(label)))
            ),
            Object::Sequence(_, sequence) => {
                format!("{verb} {subject} {}", names.sequence_options(sequence)?)
            }
            Object::Table(_) => {
                let parts = names.0.objects().range(ObjectKey::new(id, Part::Whole)..);
                let columns = parts.filter_map(|(key, part)| match part {
                    Object::Column(column) if key.id == id => Some(names.column(column, id)),
                    Object::Constraint(constraint)
                        if constraint.table == id && self.is_inline(key.id, constraint) =>
                    {
                        Some(names.constraint(constraint))
                    }
                    _ => None,
                });
                format!(
                    "CREATE {subject} ({})",
                    list(columns.collect::<Result<Vec<_>, _>>()?)
                )
            }
            Object::Index(index) => names.create_index(index)?,
            Object::Constraint(constraint) if self.is_inline(id, constraint) => {
                return Ok(Vec::new());
            }
            Object::Constraint(constraint) => format!(
                "ALTER TABLE {} ADD {}",
                names.object(constraint.table),
                names.constraint(constraint)?
            ),
            Object::View(_, view) => {
                return Ok(create_view(
                    &format!("{}{subject}", clause(old.is_some(), "OR REPLACE ")),
                    view,
                ));
            }
            _ => format!("CREATE {subject}"),
        }])
    }
}

/// Returns the actions of `ALTER TYPE`. A label is identified by its position.
fn alter_labels(old: &[(String, u32)], new: &[(String, u32)]) -> Vec<String> {
    let find = |labels: &[(String, u32)], position| {
        labels
            .iter()
            .find(|(_, other)| *other == position)
            .map(|(label, _)| quote(label))
    };
    let dropped = old
        .iter()
        .filter(|(_, position)| find(new, *position).is_none());
    let mut actions: Vec<_> = dropped
        .map(|(label, _)| format!("DROP VALUE {}", quote(label)))
        .collect();
    for (index, (label, position)) in new.iter().enumerate().rev() {
        let label = quote(label);
        actions.push(match (find(old, *position), new.get(index + 1)) {
            (Some(before), _) if before == label => continue,
            (Some(before), _) => format!("RENAME VALUE {before} TO {label}"),
            (None, Some((next, _))) => format!("ADD VALUE {label} BEFORE {}", quote(next)),
            (None, None) => format!("ADD VALUE {label}"),
        });
    }
    actions
}

fn create_view(subject: &str, view: &View) -> Vec<String> {
    let View {
        columns,
        query,
        search_path,
        is_barrier,
        is_invoker,
    } = view;
    let names = |names: &[Name]| list(names.iter().map(|name| quote_identifier(name)));
    // The tree has no comments and no second statement.
    let parsed = parse_query(query)
        .ok()
        .map(|query| query.to_string())
        .filter(|text| !text.contains(is_invisible));
    let query = parsed.unwrap_or_else(|| format!("/* unusual text */ {}", quote(query)));
    let options = list(ViewOptions::new(*is_barrier, *is_invoker).texts());
    let create = format!(
        "CREATE {subject} ({}){} AS {query}",
        names(columns),
        clause(!options.is_empty(), &format!(" WITH ({options})"))
    );
    if *search_path == [Name::public()] {
        return vec![create];
    }
    vec![
        format!("SET search_path = {}", names(search_path)),
        create,
        "RESET search_path".to_owned(),
    ]
}
