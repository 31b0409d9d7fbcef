//! A list of validation errors with a size limit.

use std::ops::Deref;

use allotment_machinery::field::{FieldError, MAX_ERRORS};

/// Maximum number of stored errors: those that fit in a response, plus enough to show that there are many more. A rule
/// that compares two lists can report an error for every pair, and each error can quote several KiB.
const MAX_STORED: usize = 10 * MAX_ERRORS;

/// The first validation errors of an object, and the total count.
#[derive(Clone, Debug, Default)]
pub(crate) struct Errors {
    stored: Vec<FieldError>,
    total: usize,
}

impl Errors {
    /// Counts an error and stores it unless the list is full.
    pub(crate) fn push(&mut self, error: FieldError) {
        self.total += 1;
        if !self.is_full() {
            self.stored.push(error);
        }
    }

    /// Returns the number of errors found. This is a lower bound once the list is full.
    pub(crate) fn len(&self) -> usize {
        self.total
    }

    /// Returns whether the list is full, in which case callers can stop validating.
    pub(crate) fn is_full(&self) -> bool {
        self.stored.len() >= MAX_STORED
    }

    pub(crate) fn clear(&mut self) {
        *self = Errors::default();
    }

    /// Returns the stored errors.
    pub(crate) fn into_vec(self) -> Vec<FieldError> {
        self.stored
    }
}

impl Deref for Errors {
    type Target = [FieldError];

    fn deref(&self) -> &[FieldError] {
        &self.stored
    }
}

impl Extend<FieldError> for Errors {
    fn extend<T: IntoIterator<Item = FieldError>>(&mut self, errors: T) {
        for error in errors {
            self.push(error);
            if self.is_full() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use allotment_machinery::field::Path;

    use super::*;

    #[test]
    fn counts_errors_beyond_limit() {
        let error = |index: usize| FieldError::required(&Path::new("list").index(index), "");
        let (mut errors, mut consumed) = (Errors::default(), 0);
        errors.extend((0..usize::MAX).inspect(|_| consumed += 1).map(error));
        assert!(errors.is_full());
        let before = errors.len();
        errors.push(error(0));
        errors.extend([error(1)]);
        assert_eq!(
            (errors.len(), errors.iter().count()),
            (before + 2, MAX_STORED),
            "errors beyond the limit are still counted"
        );
        assert_eq!(errors.into_vec()[0].path, Path::new("list").index(0));
        assert_eq!(consumed, MAX_STORED);
    }
}
