//! Extracts filters on one relation from `OR` conditions on several, like PostgreSQL's `orclauses.c`.
//!
//! `a.x = 1 AND b.y = 2 OR a.x = 3 AND b.y = 4` implies `a.x = 1 OR a.x = 3`. A join gets fewer rows if
//! this is checked before.

use pyralog_sql::columnar::{Kind, Operation, Scalar};

use crate::expression::{can_fail, for_each_column};

fn bool(operation: Operation) -> Scalar {
    Scalar {
        kind: Kind::Bool,
        operation,
    }
}

/// Reports whether a condition refers to some of these columns, and to no others.
fn uses_only(condition: &Scalar, columns: &[usize]) -> bool {
    let (mut has_column, mut is_inside) = (false, true);
    for_each_column(&mut condition.clone(), &mut |column| {
        has_column = true;
        is_inside &= columns.contains(column);
    });
    has_column && is_inside
}

/// Returns the filter that a condition implies for a relation with these columns.
pub(crate) fn extract_filter(condition: &Scalar, columns: &[usize]) -> Option<Scalar> {
    let Operation::Or(branches) = &condition.operation else {
        return None;
    };
    let branches = branches.iter().map(|branch| {
        let parts = match &branch.operation {
            Operation::And(parts) => &**parts,
            _ => std::slice::from_ref(branch),
        };
        // The filter sees rows that the join would have dropped, so it must not fail.
        let usable = parts.iter();
        let usable = usable.filter(|part| uses_only(part, columns) && !can_fail(part));
        let usable: Vec<_> = usable.cloned().collect();
        (!usable.is_empty()).then(|| bool(Operation::And(usable)))
    });
    let branches = branches.collect::<Option<Vec<_>>>()?;
    Some(bool(Operation::Or(branches)))
}

#[cfg(test)]
mod tests {
    use pyralog_sql::expression::Comparison;
    use pyralog_types::Datum;

    use super::*;

    fn equals(column: usize, number: i32) -> Scalar {
        let kind = Kind::Int4;
        let constant = Operation::Constant(Datum::Int4(number));
        let sides = [Operation::Column(column), constant].map(|operation| Scalar {
            kind: kind.clone(),
            operation,
        });
        bool(Operation::Compare(Comparison::Equal, Box::new(sides)))
    }

    #[test]
    fn each_branch_must_have_a_condition_on_the_relation() {
        let branch = |one, two| bool(Operation::And(vec![equals(0, one), equals(1, two)]));
        let condition = bool(Operation::Or(vec![branch(1, 2), branch(3, 4)]));
        let implied = extract_filter(&condition, &[0]).expect("it implies something");
        let parts = [1, 3].map(|number| bool(Operation::And(vec![equals(0, number)])));
        let expected = bool(Operation::Or(parts.into()));
        assert_eq!(format!("{implied:?}"), format!("{expected:?}"));

        let partial = bool(Operation::Or(vec![branch(1, 2), equals(1, 4)]));
        assert!(extract_filter(&partial, &[0]).is_none());
        assert!(extract_filter(&partial, &[1]).is_some());
        assert!(extract_filter(&equals(0, 1), &[0]).is_none());
    }
}
