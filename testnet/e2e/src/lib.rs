//! Tests of the built programs, as users run them. They are in `tests`; `make t P=e2e` builds the programs first.
