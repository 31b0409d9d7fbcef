//! The former names of public items. Each is re-exported from the module that originally defined it.

use std::sync::Arc;

use allotment_machinery::field::FieldError;
use allotment_machinery::json::Map;
use allotment_machinery::schema::Interner;
use allotment_store::Entry;

use crate::crd::{kind_from_crd, mark_deletion_in_progress};
use crate::listener::ConnectionState;
use crate::registry::{Kind, RegisteredResource};
use crate::server::{AdmissionGuard, ApiServer};
use crate::status::ErrorSubject;
use crate::tls::Peer;

#[deprecated(note = "use `ErrorSubject`")]
pub type About<'a> = ErrorSubject<'a>;

#[deprecated(note = "use `AdmissionGuard`")]
pub type AdmissionTurn = AdmissionGuard;

#[deprecated(note = "use `RegisteredResource`")]
pub type Row = RegisteredResource;

#[deprecated(note = "use `ConnectionState`")]
pub type Visit = ConnectionState;

#[deprecated(note = "use `kind_from_crd`")]
pub fn kind_from_definition(
    crd: &Map,
    stored: Option<&Arc<Entry>>,
    interner: &Interner,
) -> Result<Kind, Vec<FieldError>> {
    kind_from_crd(crd, stored, interner)
}

#[deprecated(note = "use `mark_deletion_in_progress`")]
pub fn note_deletion(crd: &mut Map, now: &str) {
    mark_deletion_in_progress(crd, now);
}

impl ApiServer {
    #[deprecated(note = "use `fatal_error`")]
    pub async fn broken(&self) -> String {
        self.fatal_error().await
    }
}

impl ConnectionState {
    #[deprecated(note = "use `mark_authenticated`")]
    pub fn known(&self) {
        self.mark_authenticated();
    }
}

impl Kind {
    #[deprecated(note = "use `storage_group`")]
    pub fn shown_group(&self) -> &str {
        self.storage_group()
    }
}

impl Peer {
    #[deprecated(note = "use `from_connection`")]
    pub fn of(connection: &rustls::ServerConnection) -> Self {
        Peer::from_connection(connection)
    }
}
