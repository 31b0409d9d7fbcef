//! Deprecated names, kept for source compatibility.

use std::sync::Arc;

use crate::{Revision, Store, Template};

#[deprecated(note = "use `empty_template`")]
pub fn nothing() -> Arc<Template> {
    super::empty_template()
}

#[deprecated(note = "use `create_tenant`")]
pub async fn begin(store: &dyn Store, tenant: &str) -> Revision {
    super::create_tenant(store, tenant).await
}
