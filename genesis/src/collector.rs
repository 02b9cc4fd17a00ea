//! Collects errors during validation.
//!
//! Invariant: in whatever order errors are reported, the collector retains the first
//! [`ERROR_COUNT_MAX`] of the document, and its memory is bounded.

use crate::errors::{ERROR_COUNT_MAX, FieldPath, GenesisError, GenesisErrors};
use crate::problem::Problem;
use crate::toml_text::Line;

/// Function that returns the line of a field.
type FindLine<'t> = Box<dyn Fn(&FieldPath) -> Option<Line> + 't>;

/// Collector of errors in any order.
pub(crate) struct ErrorCollector<'t> {
    locate: FindLine<'t>,
    errors: Vec<GenesisError>,
    omitted: usize,
    /// Last line without omitted errors; set once errors were omitted. Later lines may
    /// lack some.
    last_line: Option<Line>,
}

impl<'t> ErrorCollector<'t> {
    pub(crate) fn new(locate: impl Fn(&FieldPath) -> Option<Line> + 't) -> Self {
        Self {
            locate: Box::new(locate),
            errors: Vec::new(),
            omitted: 0,
            last_line: None,
        }
    }

    /// Creates a collector for data that is not text.
    pub(crate) fn without_lines() -> Self {
        Self::new(|_| None)
    }

    /// Sorts errors that already have lines. The list must not be empty.
    pub(crate) fn sort(found: Vec<GenesisError>) -> GenesisErrors {
        let mut collector = Self::without_lines();
        collector.errors = found;
        collector.truncate();
        GenesisErrors::new(collector.errors, collector.omitted)
    }

    pub(crate) fn report(&mut self, path: &FieldPath, problem: Problem) {
        let line = (self.locate)(path);
        if self.omitted > 0 && line >= self.last_line {
            self.omitted += 1;
            return;
        }
        self.errors.push(GenesisError {
            line,
            field: path.to_string(),
            problem,
        });
        if self.errors.len() >= 2 * ERROR_COUNT_MAX {
            self.truncate();
        }
    }

    /// Reports an error, or returns the value.
    pub(crate) fn check_result<T>(
        &mut self,
        path: &FieldPath,
        read: Result<T, Problem>,
    ) -> Option<T> {
        read.map_err(|problem| self.report(path, problem)).ok()
    }

    pub(crate) fn finish(mut self) -> Result<(), GenesisErrors> {
        self.truncate();
        if self.errors.is_empty() {
            Ok(())
        } else {
            Err(GenesisErrors::new(self.errors, self.omitted))
        }
    }

    fn truncate(&mut self) {
        self.errors.sort_by_key(|mistake| mistake.line);
        let more = self.errors.len().saturating_sub(ERROR_COUNT_MAX);
        if more > 0 {
            self.omitted += more;
            self.errors.truncate(ERROR_COUNT_MAX);
            self.last_line = self.errors.last().and_then(|mistake| mistake.line);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(mistakes: &GenesisErrors) -> Vec<u32> {
        let lines = mistakes.iter().filter_map(|mistake| mistake.line);
        lines.map(Line::get).collect()
    }

    fn collect(reported: impl Iterator<Item = u32>) -> GenesisErrors {
        let mut collector =
            ErrorCollector::new(|path: &FieldPath| path.to_string().parse().ok().map(Line::new));
        for line in reported {
            collector.report(&FieldPath::of(line.to_string()), Problem::Negative);
        }
        collector.finish().unwrap_err()
    }

    #[test]
    fn first_errors_are_retained_in_any_report_order() {
        let count = 5 * u32::try_from(ERROR_COUNT_MAX).unwrap();
        let first: Vec<u32> = (1..=count / 5).collect();
        for mistakes in [
            collect(1..=count),
            collect((1..=count).rev()),
            collect((0..count).map(|i| i * 7 % count + 1)),
        ] {
            assert_eq!(lines(&mistakes), first);
            assert_eq!(mistakes.omitted(), 4 * ERROR_COUNT_MAX);
        }
    }

    #[test]
    fn errors_of_one_line_keep_their_order() {
        let mut collector = ErrorCollector::new(|_: &FieldPath| Some(Line::new(1)));
        for key in ["b", "a", "c"] {
            collector.report(&FieldPath::of(key), Problem::Negative);
        }
        let mistakes = collector.finish().unwrap_err();
        let fields: Vec<&str> = mistakes.iter().map(|m| m.field.as_str()).collect();
        assert_eq!(fields, ["b", "a", "c"]);
    }
}
