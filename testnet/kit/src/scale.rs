//! Size of randomized tests.

use std::env;

const VARIABLE: &str = "PYRALOG_TEST_SCALE";

/// Returns `PYRALOG_TEST_SCALE`: 0 in `make test`, 1 in `make test-long`, and more in soak tests.
pub fn scale() -> u64 {
    let text = env::var_os(VARIABLE).unwrap_or("0".into());
    let scale = text.to_str().and_then(|text| text.parse().ok());
    scale.unwrap_or_else(|| panic!("{VARIABLE} is `{}`; set a whole number", text.display()))
}

/// Returns a number of seeds, cases or seconds: `short` at scale 0, and otherwise `full` times the [`scale`].
pub fn scaled<T: TryInto<u64> + TryFrom<u64>>(short: T, full: T) -> T {
    size_at(scale(), short, full).unwrap_or_else(|| panic!("{VARIABLE} is too large for this test"))
}

fn size_at<T: TryInto<u64> + TryFrom<u64>>(scale: u64, short: T, full: T) -> Option<T> {
    if scale == 0 {
        return Some(short);
    }
    T::try_from(full.try_into().ok()?.checked_mul(scale)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scale_selects_the_short_size_or_multiplies_the_full_one() {
        let sizes = [0, 1, 5, 6].map(|scale| size_at(scale, 3_u8, 50));
        assert_eq!(sizes, [Some(3), Some(50), Some(250), None]);
    }
}
