//! Tests of the simulator, and of the engines in it.

mod chaos;
mod defective_engines;
mod flawed;
mod flawed_raft;
mod forks;
mod latency;
mod protocols;
mod repeat;
mod sets;
mod solo;
mod twins;
