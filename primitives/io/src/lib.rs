//! Access to files and sockets that all parts of Pyralog share.

pub mod exit;
pub mod file;
pub mod listener;
pub mod lock;
pub mod memory;
pub mod text;
