//! Derives the kinds of an earlier Kubernetes version from the newest ones.

use std::sync::Arc;

use crate::builtin::types::schema::TypeSchema;
use crate::builtin::{Additions, Minor};
use crate::registry::{Kind, Published};

/// Returns `kind` without the versions, subresources and fields that arrived after `minor`.
///
/// A later kind stays registered without a served version. A CRD could otherwise take its name, and store objects that
/// the server reads as built-in ones.
pub(crate) fn kind_as_of(kind: &Kind, minor: Minor) -> Kind {
    let mut earlier = kind.clone();
    for version in &mut earlier.versions {
        let additions = Additions::of(&version.api_version(&kind.group));
        version.served &= !additions.is_later(&kind.plural, minor);
        version.subresources.others.retain(|it| !additions.is_later(&format!("{}/{}", kind.plural, it.name), minor));
        version.deprecation_warning.take_if(|warning| deprecated_in(warning) > Some(minor));
        if let Published::Message(name) = version.schema.published() {
            version.schema = Arc::new(TypeSchema::new(name, minor));
        }
    }
    earlier
}

/// Returns the version in a warning of the standard form, such as `v1 Endpoints is deprecated in v1.33+`.
fn deprecated_in(warning: &str) -> Option<Minor> {
    Some(Minor::closest(warning.split_once(" is deprecated in v")?.1.split_once('+')?.0))
}
