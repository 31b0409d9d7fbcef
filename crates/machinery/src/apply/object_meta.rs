//! The ObjectMeta schema, for kinds whose own schema does not declare `metadata`.

use std::sync::LazyLock;

use crate::schema::{ListType, MapType, Schema, Shape};

static OBJECT_META: LazyLock<Schema> = LazyLock::new(|| {
    let string = || Schema::of(Shape::String);
    let time = || string().with_format("date-time");
    let number = || Schema::of(Shape::Integer);
    let owner = Schema {
        map_type: MapType::Atomic,
        ..Schema::object([
            ("apiVersion", string().into()),
            ("blockOwnerDeletion", Schema::of(Shape::Boolean).into()),
            ("controller", Schema::of(Shape::Boolean).into()),
            ("kind", string().into()),
            ("name", string().into()),
            ("uid", Schema { default: Some(Box::new("".into())), ..string() }.into()),
        ])
    };
    let owners = Schema::array(owner).with_list_type(ListType::Map(["uid".into()].into()));
    Schema::object([
        ("annotations", Schema::map(string()).into()),
        ("creationTimestamp", time().into()),
        ("deletionGracePeriodSeconds", number().into()),
        ("deletionTimestamp", time().into()),
        ("finalizers", Schema::array(string()).with_list_type(ListType::Set).into()),
        ("generateName", string().into()),
        ("generation", number().into()),
        ("labels", Schema::map(string()).into()),
        ("managedFields", Schema::array(Schema::map(Schema::anything())).into()),
        ("name", string().into()),
        ("namespace", string().into()),
        ("ownerReferences", owners.into()),
        ("resourceVersion", string().into()),
        ("selfLink", string().into()),
        ("uid", string().into()),
    ])
});

/// Returns the schema of `ObjectMeta` in `k8s.io/apimachinery/pkg/apis/meta/v1`.
pub(super) fn schema() -> &'static Schema {
    &OBJECT_META
}
