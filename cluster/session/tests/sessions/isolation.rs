//! Concurrent transactions at each isolation level.
//!
//! | module | shows |
//! |---|---|
//! | [`interleaved`] | statements of interleaved sessions wait and answer as in `PostgreSQL` |
//! | [`histories`] | random transactions have only the anomalies that their level permits |
//! | [`money`] | no transfer is lost or invented, whatever happens to clients and server |

mod generate;
mod histories;
mod interleaved;
mod money;
mod players;
mod script;

const SERIALIZABLE: &str = "serializable";
/// Isolation levels, from the weakest to the strongest.
const LEVELS: [&str; 3] = ["read committed", "repeatable read", SERIALIZABLE];
