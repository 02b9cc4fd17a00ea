//! Tables and queries of TPC-H at a small scale. The tests of clusters use them too.

use std::path::PathBuf;

use tpchgen::generators::{
    CustomerGenerator, LineItemGenerator, NationGenerator, OrderGenerator, PartGenerator,
    PartSuppGenerator, RegionGenerator, SupplierGenerator,
};

const SCALE: f64 = 0.01;

pub(crate) fn folder() -> PathBuf {
    let package = std::env::current_dir().unwrap();
    let mut folders = package
        .ancestors()
        .map(|dir| dir.join("cluster/query/testdata/tpch"));
    folders.find(|folder| folder.exists()).unwrap()
}

pub(crate) fn read(name: &str) -> String {
    std::fs::read_to_string(folder().join(name)).unwrap()
}

pub(crate) fn queries() -> Vec<String> {
    let content = read("queries.sql");
    let (_, queries) = content.split_once("\n\n").unwrap();
    let queries = queries.split(";\n").map(|query| query.trim().to_owned());
    queries.filter(|query| !query.is_empty()).collect()
}

/// Returns the tables with their lines, whose fields `|` separates.
pub(crate) fn tables() -> Vec<(&'static str, Vec<String>)> {
    macro_rules! lines {
        ($generator:ident) => {{
            let generator = $generator::new(SCALE, 1, 1);
            let lines = generator.iter().map(|line| line.to_string());
            lines
                .map(|line| line.trim_end_matches('|').to_owned())
                .collect()
        }};
    }
    vec![
        ("region", lines!(RegionGenerator)),
        ("nation", lines!(NationGenerator)),
        ("part", lines!(PartGenerator)),
        ("supplier", lines!(SupplierGenerator)),
        ("partsupp", lines!(PartSuppGenerator)),
        ("customer", lines!(CustomerGenerator)),
        ("orders", lines!(OrderGenerator)),
        ("lineitem", lines!(LineItemGenerator)),
    ]
}
