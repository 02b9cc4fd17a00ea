//! Cache for fixtures that take seconds to compute, such as proofs.

use std::fs::{self, File};
use std::io;
use std::path::Path;

/// Returns the bytes of `compute`, which runs once for each build of the test binary. Other tests wait for it.
///
/// The bytes must depend on the code alone: not on files, other programs or the scale.
pub fn cached_fixture(name: &str, compute: impl FnOnce() -> Vec<u8>) -> Vec<u8> {
    std::env::current_exe()
        .and_then(|binary| load_or_compute(&binary, name, compute))
        .unwrap_or_else(|error| panic!("cannot cache the fixture `{name}`: {error}"))
}

fn load_or_compute(
    binary: &Path,
    name: &str,
    compute: impl FnOnce() -> Vec<u8>,
) -> io::Result<Vec<u8>> {
    let path = binary.with_extension(name);
    let lock = File::create(path.with_added_extension("lock"))?;
    lock.lock()?;
    let built = binary.metadata()?.modified()?;
    if path.exists() && path.metadata()?.modified()? == built {
        return fs::read(path);
    }
    let bytes = compute();
    fs::write(&path, &bytes)?;
    // The time of the binary marks the file as complete.
    File::open(path)?.set_modified(built)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn fixture_is_computed_once_for_each_build() {
        let directory = tempfile::tempdir().unwrap();
        let binary = directory.path().join("test");
        let load = |byte| load_or_compute(&binary, "key", || vec![byte]).unwrap();
        for build in [1, 2] {
            let time = UNIX_EPOCH + Duration::from_secs(build.into());
            File::create(&binary).unwrap().set_modified(time).unwrap();
            assert_eq!([load(build), load(9)], [[build]; 2]);
        }
    }
}
