//! Does nothing. `--bin pyralog-deps` adds all dependencies to a build that names its targets.

fn main() {}
