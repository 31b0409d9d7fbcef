//! Deprecated names, kept for source compatibility. Each module is re-exported by the public module of the same name.

pub(crate) mod apply {
    use crate::apply::{FieldManager, FieldSet, PathElement, format_gvk, format_path};

    #[deprecated(note = "use `FieldManager`")]
    pub type Writer<'a> = FieldManager<'a>;

    #[deprecated(note = "use `format_path`")]
    pub fn show_path(path: &[&PathElement]) -> String {
        format_path(path)
    }

    #[deprecated(note = "use `format_gvk`")]
    pub fn show_kind(api_version: &str, kind: &str) -> String {
        format_gvk(api_version, kind)
    }

    impl FieldSet {
        #[deprecated(note = "use `from_dotted_paths`")]
        pub fn of_members<'a>(paths: impl IntoIterator<Item = &'a str>) -> Self {
            Self::from_dotted_paths(paths)
        }
    }
}

pub(crate) mod field {
    #[deprecated(note = "use `BadValue`")]
    pub type ShownValue = crate::field::BadValue;

    #[deprecated(note = "use `record_path`")]
    pub fn note(paths: &mut Vec<String>, path: impl FnOnce() -> String) {
        crate::field::record_path(paths, path);
    }
}

pub(crate) mod names {
    #[deprecated(note = "use `ErrorMessages`")]
    pub type Faults = crate::names::ErrorMessages;

    #[deprecated(note = "use `MAX_GENERATE_NAME_LENGTH`")]
    pub const GENERATE_NAME_KEPT: usize = crate::names::MAX_GENERATE_NAME_LENGTH;
}

pub(crate) mod schema {
    use crate::json::{Map, Value};
    use crate::schema::{Schema, convert_integral_floats, normalise_keeping_floats};

    #[deprecated(note = "use `normalise_keeping_floats`")]
    pub fn normalise_but_floats(object: &mut Map) {
        normalise_keeping_floats(object);
    }

    #[deprecated(note = "use `convert_integral_floats`")]
    pub fn settle_floats(value: &mut Value) -> bool {
        convert_integral_floats(value)
    }

    impl Schema {
        #[deprecated(note = "use `field`")]
        pub fn member(&self, name: &str) -> Option<&Schema> {
            self.field(name)
        }
    }
}
