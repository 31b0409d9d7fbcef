//! Deprecated names, kept for source compatibility.

use crate::{Certificate, Claims};

impl Certificate {
    #[deprecated(note = "use `is_valid_at`")]
    pub fn holds_at(&self, now: i64) -> bool {
        self.is_valid_at(now)
    }

    #[deprecated(note = "use `is_ca`")]
    pub fn is_authority(&self) -> bool {
        self.is_ca()
    }
}

impl Claims {
    #[deprecated(note = "use `is_legacy`")]
    pub fn is_of_secret(&self) -> bool {
        self.is_legacy()
    }
}
