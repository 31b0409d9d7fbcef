//! Deprecated names, kept for source compatibility.

#[deprecated(note = "use `ObservedWrite`")]
pub type Seen<'a> = crate::ObservedWrite<'a>;
