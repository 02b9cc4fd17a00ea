//! The interpreter of validators agrees with the SQL engine.

use pyralog_kit::scaled;
use pyralog_sql::catalog::SearchPath;
use pyralog_sql::shared::{SharedStorage, compile_expression, print_expression};
use pyralog_sql::{Environment, NoSystemRelations, Session};
use pyralog_tables::Step;
use pyralog_tables::form::{Expression, Scalar, Type};
use pyralog_types::{Datum, SqlError, SqlState, Timestamp};

use super::database::{COMPUTE_MAX, Database, OWNER, encode_row};
use super::generate::{ALL_TYPES, Generator};

struct Sender;

impl Session for Sender {
    fn transaction_time(&self) -> Timestamp {
        Timestamp::INFINITY
    }
}

fn compile(database: &Database, text: &str) -> Result<Expression, SqlError> {
    let catalog = database.0.catalog()?;
    let environment = Environment {
        catalog,
        search_path: &SearchPath::default(),
        storage: &SharedStorage::new(&database.0),
        session: &Sender,
        system: &NoSystemRelations,
    };
    compile_expression(
        text,
        catalog.table(database.id("t")).unwrap(),
        None,
        &environment,
    )
}

/// Reports whether an error is caused by a value. `NaN` as an integer has another class.
pub(super) fn is_data_exception(error: &SqlError) -> bool {
    error.state().code().starts_with("22") || error.message().starts_with("cannot convert")
}

fn is_same(one: &Result<Datum, SqlError>, two: &Result<Datum, SqlError>) -> bool {
    match (one, two) {
        (Ok(one), Ok(two)) => one.is_identical(two),
        (Err(one), Err(two)) => one.state() == two.state(),
        _ => false,
    }
}

#[test]
fn random_expressions_have_the_results_of_the_sql_engine() {
    let mut database = Database::new(ALL_TYPES);
    let (mut random, catalog, table) = (
        Generator::new(&database),
        database.catalog().clone(),
        database.id("t"),
    );
    let (mut count, mut differences) = (0, Vec::new());
    while count < scaled(10_000, 100_000) {
        let row = random.row(&catalog, table);
        database
            .apply(
                OWNER,
                &database.commit(vec![Step::Rows(vec![database.put(table, &row, 1)])]),
            )
            .1
            .unwrap();
        let evaluate = |expression: &Expression| {
            catalog
                .evaluate(table, expression, &encode_row(&row), COMPUTE_MAX)
                .1
        };
        for depth in (1..=5).cycle().take(20) {
            let types = [
                Type::BOOL,
                Scalar::Text.into(),
                random.any_type(),
                random.any_type(),
            ];
            let result_type = random.pick(&types);
            let original = random.expression(&catalog, table, result_type, depth);
            let direct = evaluate(&original);
            // Invalid patterns have no compiled form, and only validators limit the digits of numbers.
            if catalog.expression_type(table, &original).is_err()
                || direct
                    .as_ref()
                    .is_err_and(|error| error.state() == SqlState::PROGRAM_LIMIT)
            {
                continue;
            }
            count += 1;
            let text = print_expression(&original, table, &catalog).unwrap();
            let expected = database
                .query(&format!("select {text} from t"))
                .map(|rows| rows[0][0].clone());
            let found = compile(&database, &text).and_then(|compiled| evaluate(&compiled));
            // The engine folds constants first, so it can meet other data exceptions than the original does.
            let has_exception = [&direct, &expected]
                .iter()
                .any(|result| result.as_ref().is_err_and(is_data_exception));
            if !(is_same(&found, &expected) && (has_exception || is_same(&direct, &expected))) {
                let [expected, found, direct] = [expected, found, direct]
                    .map(|result| result.map_err(|error| error.to_string()));
                differences.push(format!(
                    "{text}\n  engine {expected:?}\n  compiled {found:?}\n  original {direct:?}"
                ));
            }
        }
    }
    differences.sort_by_key(String::len);
    assert!(
        differences.is_empty(),
        "{} differ\n{}",
        differences.len(),
        differences[..differences.len().min(40)].join("\n")
    );
}
