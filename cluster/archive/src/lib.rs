//! Old history of a database as Parquet files in an object store.
