//! Observability of a node: logs, metrics, traces and health checks.
//!
//! The parts are independent: [`logs`] record events, one line each; [`metrics`]
//! export counts and durations to Prometheus; [`traces`] export single transactions and
//! statements to OpenTelemetry; [`health`] reports whether the node works,
//! for people, service managers and load balancers.
//!
//! This crate knows neither chain nor store. The node passes in what to show.
//!
//! Invariants:
//! - telemetry never stops the node: a log line that cannot be written is dropped, and a
//!   failed scrape affects only its client;
//! - external input never names a time series, starts a log line, or occupies a
//!   connection for longer than a defined time.

pub mod health;
pub mod logs;
pub mod metrics;
pub mod traces;
