//! Converts between the `Extended` type of a kind and its released type, which cannot gain fields.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use serde::Serialize;
use serde::de::DeserializeOwned;

// These are not valid annotation keys. No stored object can have them, and an API server rejects a folded object.
pub(crate) const SPEC_KEY: &str = "folded:spec";
pub(crate) const STATUS_KEY: &str = "folded:status";

/// The later fields of a spec or a status. A folded object holds them in an annotation that exists only in memory.
pub trait Extensions: Default + PartialEq + Serialize + DeserializeOwned {
    /// The released type.
    type Object: Resource;
    /// The key of the annotation.
    const KEY: &'static str;

    /// Returns the fields of a folded object. They are unset if the object was read as the released type.
    fn of(object: &Self::Object) -> Self {
        Self::encoded(object).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// Returns the fields of a folded object as JSON, unless all are unset.
    fn encoded(object: &Self::Object) -> Option<&String> {
        object.meta().annotations.as_ref()?.get(Self::KEY)
    }

    /// Replaces the fields that an object holds.
    fn attach(&self, metadata: &mut ObjectMeta) {
        if *self != Self::default() {
            let text = serde_json::to_string(self).expect("API types serialize to JSON");
            metadata.annotations.get_or_insert_default().insert(Self::KEY.to_owned(), text);
        } else if let Some(annotations) = &mut metadata.annotations {
            annotations.remove(Self::KEY);
        }
    }
}

/// Removes the later fields from a folded object, and returns them.
pub(crate) fn detach<E: Extensions>(object: &mut E::Object) -> E {
    let extensions = E::of(object);
    object.meta_mut().annotations.take_if(|annotations| annotations.remove(E::KEY).is_some() && annotations.is_empty());
    extensions
}

/// Implements `fold`, `unfold` and [`Extensions`] for a kind. Omit `status` if the status has no extensions.
macro_rules! folding {
    (
        $extended:ident => $released:ident,
        spec: $spec:ident($base:ident, $spec_extensions:ident),
        $(status: $status:ident($status_extensions:ident),)?
    ) => {
        impl $extended {
            /// Converts the object to the released type, for a cache or a decision.
            /// [`Extensions::of`](crate::requests::Extensions::of) reads the later fields from the result.
            pub fn fold(self) -> $released {
                use $crate::folding::Extensions as _;
                let Self { mut metadata, spec, status } = self;
                spec.extensions.attach(&mut metadata);
                $(
                    let (status, extensions) = status.map(|$status { base, extensions }| (base, extensions)).unzip();
                    extensions.unwrap_or_default().attach(&mut metadata);
                )?
                $released { metadata, spec: spec.base, status }
            }

            /// Reverses [`Self::fold`].
            pub fn unfold(mut folded: $released) -> Self {
                let status = folded.status.take();
                $(
                    let extensions = $crate::folding::detach(&mut folded);
                    let status = status.map(|base| $status { base, extensions });
                )?
                let extensions = $crate::folding::detach(&mut folded);
                Self { metadata: folded.metadata, spec: $spec { base: folded.spec, extensions }, status }
            }
        }

        impl $spec {
            /// Returns a spec whose later fields are unset.
            pub fn from_base(base: $base) -> Self {
                Self { base, extensions: $spec_extensions::default() }
            }
        }

        impl $crate::folding::Extensions for $spec_extensions {
            type Object = $released;
            const KEY: &'static str = $crate::folding::SPEC_KEY;
        }

        $(impl $crate::folding::Extensions for $status_extensions {
            type Object = $released;
            const KEY: &'static str = $crate::folding::STATUS_KEY;
        })?
    };
}
pub(crate) use folding;
