//! Greedy order of inner joins: the cheapest pair of relations is joined until one relation is left.
//!
//! Without statistics the tree is left-deep. It begins with the smallest relation, and each join adds one
//! input, which the row engine can then look up by a key or index.

use std::collections::BTreeMap;

use super::Estimate;

/// Relation in a group of inner joins. Its columns follow those of the input before it.
pub struct JoinInput {
    /// Rows after the relation's own conditions.
    pub estimate: Estimate,
    /// Number of columns.
    pub width: usize,
}

/// Returns the joins in their order, each as the numbers of its two sides. The inputs have the first
/// numbers, and the result of each join gets the next one. Each is chosen on demand, so the caller can cancel.
///
/// Each equality is the list of the columns that it uses. Cross joins are chosen only if no equality
/// connects a pair.
pub fn join_order(
    inputs: Vec<JoinInput>,
    equalities: Vec<Vec<usize>>,
) -> impl Iterator<Item = [usize; 2]> {
    let input_count = inputs.len();
    let is_left_deep = inputs.iter().any(|input| !input.estimate.is_sampled);
    // Relations that wait for a join, and the one that has each column.
    let (mut relations, mut owners) = (BTreeMap::new(), Vec::new());
    for (number, JoinInput { estimate, width }) in inputs.into_iter().enumerate() {
        let offset = owners.len();
        owners.resize(offset + width, number);
        relations.insert(number, estimate.map_columns(|column| Some(offset + column)));
    }
    let mut left_side = smallest(&relations, None).filter(|_| is_left_deep);
    (1..input_count).map(move |join_count| {
        let mut pairs = connected_pairs(&equalities, &owners, left_side);
        if pairs.is_empty() {
            let left = left_side.or_else(|| smallest(&relations, None));
            let pair = [left, smallest(&relations, left)];
            let pair = pair.map(|side| side.expect("two relations are left"));
            pairs.insert(pair, Vec::new());
        }
        let (_, pair, joined) = pairs
            .into_iter()
            .map(|(pair, columns)| {
                let [left, right] = pair.map(|side| &relations[&side]);
                let joined = left.join(right, &columns);
                // The smaller side is kept in memory.
                (joined.rows + left.rows.min(right.rows), pair, joined)
            })
            .min_by(|one, two| one.0.total_cmp(&two.0))
            .expect("there is at least the cross join");
        let number = input_count + join_count - 1;
        relations.retain(|side, _| !pair.contains(side));
        relations.insert(number, joined);
        for owner in owners.iter_mut().filter(|owner| pair.contains(owner)) {
            *owner = number;
        }
        left_side = is_left_deep.then_some(number);
        pair
    })
}

/// Returns the pairs of relations that equalities connect, with the columns of these equalities. If
/// there is a `left_side`, all pairs begin with it.
fn connected_pairs(
    equalities: &[Vec<usize>],
    owners: &[usize],
    left_side: Option<usize>,
) -> BTreeMap<[usize; 2], Vec<usize>> {
    let mut pairs = BTreeMap::<_, Vec<usize>>::new();
    for columns in equalities {
        let mut sides: Vec<_> = columns.iter().map(|column| owners[*column]).collect();
        sides.sort_by_key(|side| (Some(*side) != left_side, *side));
        sides.dedup();
        if let [left, right] = *sides
            && left_side.is_none_or(|required| required == left)
        {
            pairs.entry([left, right]).or_default().extend(columns);
        }
    }
    pairs
}

/// Returns the number of the relation with the fewest rows.
fn smallest(relations: &BTreeMap<usize, Estimate>, excluded: Option<usize>) -> Option<usize> {
    relations
        .iter()
        .filter(|(number, _)| Some(**number) != excluded)
        .min_by(|one, two| one.1.rows.total_cmp(&two.1.rows))
        .map(|(number, _)| *number)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Orders relations with two columns each, of which the first is the primary key.
    fn order(estimates: &[Estimate], equalities: &[Vec<usize>]) -> Vec<[usize; 2]> {
        let inputs = estimates.iter().map(|estimate| JoinInput {
            estimate: Estimate {
                unique_keys: vec![vec![0]],
                ..estimate.clone()
            },
            width: 2,
        });
        join_order(inputs.collect(), equalities.to_vec()).collect()
    }

    #[test]
    fn tree_is_bushy_only_with_statistics() {
        // The large tables 1 and 2 refer to the small ones, and have no key in common.
        let rows = [10.0, 1_000.0, 2_000.0, 20.0];
        let equalities = [vec![0, 3], vec![3, 5], vec![5, 6]];
        let bushy = order(&rows.map(Estimate::sampled), &equalities);
        assert_eq!(bushy, [[0, 1], [2, 3], [4, 5]]);
        let left_deep = order(&rows.map(Estimate::assumed), &equalities);
        assert_eq!(left_deep, [[0, 1], [4, 2], [5, 3]]);
    }

    #[test]
    fn cross_join_waits_for_connected_relations() {
        let estimates = [500.0, 5.0, 1.0].map(Estimate::assumed);
        assert_eq!(order(&estimates, &[vec![0, 5]]), [[2, 0], [3, 1]]);
    }
}
