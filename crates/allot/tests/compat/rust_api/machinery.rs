//! Public items of `allotment-machinery` 0.1.

items! { allotment_machinery: apply backoff duration field gotext json jsonpath metadata names object patch quantity
rbac schema seams selector time version yaml }
items! { allotment_machinery::apply: Applied Comparison Conflict Conflicts Duplicates ElementError FieldSet FieldsError
Managed ManagerId ManagerOperation Managers ManagersError PathElement ReplicasPaths SCALE_VERSION TypeErrors TypeRef
UpdateError Versions Writer disown_absent fields_of merge reconcile remove set_managers show_kind show_path validate
}
methods! { allotment_machinery::apply::Comparison: excluding is_same of }
fields! { allotment_machinery::apply::Comparison: added modified removed }
variants! { allotment_machinery::apply::ElementError: Malformed UnknownKind }
methods! { allotment_machinery::apply::PathElement: field key name parse text }
variants! { allotment_machinery::apply::PathElement: Field Index Key Value }
variants! { allotment_machinery::apply::FieldsError: Element NoObject }
fields! { allotment_machinery::apply::Managed: api_version fields time }
methods! { allotment_machinery::apply::ManagerId: applier updater }
fields! { allotment_machinery::apply::ManagerId: api_version name operation subresource }
variants! { allotment_machinery::apply::ManagerOperation: Apply Update }
methods! { allotment_machinery::apply::Managers: decode encode get insert is_empty iter remove }
variants! { allotment_machinery::apply::ManagersError: Fields FieldsType NoFieldsType NoObject NoVersion Operation }
methods! { allotment_machinery::apply::ReplicasPaths: add to_object to_scale }
methods! { allotment_machinery::apply::FieldSet: difference from_fields has intersection is_empty new of_path paths
recursive_difference to_fields to_json union }
fields! { allotment_machinery::apply::Applied: changed managers object }
methods! { allotment_machinery::apply::Writer: apply update }
fields! { allotment_machinery::apply::Writer: api_version manager now subresource versions }
methods! { allotment_machinery::apply::TypeRef: of of_resource }
methods! { allotment_machinery::apply::Conflict: field message }
fields! { allotment_machinery::apply::Conflict: manager path }
variants! { allotment_machinery::apply::UpdateError: Conflicts Failed }
variants! { allotment_machinery::apply::Duplicates: Allowed Refused }
items! { allotment_machinery::backoff: exponential }
items! { allotment_machinery::duration: Duration DurationError }
methods! { allotment_machinery::duration::Duration: as_nanos as_secs from_nanos from_secs is_negative to_std }
variants! { allotment_machinery::duration::DurationError: Invalid MissingUnit UnknownUnit }
items! { allotment_machinery::field: FieldError FieldErrorKind MAX_ERRORS Path ShownValue note }
methods! { allotment_machinery::field::Path: child index is_root key new root }
methods! { allotment_machinery::field::FieldError: body reason too_long too_many }
fields! { allotment_machinery::field::FieldError: detail kind path }
variants! { allotment_machinery::field::FieldErrorKind: Duplicate Forbidden Internal Invalid InvalidOmitted NotFound
NotSupported Required TooLong TooMany TypeInvalid }
items! { allotment_machinery::gotext: go_number go_plain go_quote go_syntax go_type }
items! { allotment_machinery::json: JsonError JsonErrorKind MAX_DEPTH Map Number Parsed Value parse parse_first
parse_with_duplicates write_compact write_string }
methods! { allotment_machinery::json::Map: contains_key get get_mut is_empty iter iter_mut keys len new object_mut
remove }
methods! { allotment_machinery::json::Number: as_f64 as_i64 as_str from_f64 is_integer parse }
fields! { allotment_machinery::json::JsonError: kind offset }
variants! { allotment_machinery::json::JsonErrorKind: NotUtf8 NumberRange TooDeep Trailing Unexpected UnexpectedEnd }
fields! { allotment_machinery::json::Parsed: duplicates value }
methods! { allotment_machinery::json::Value: as_array as_array_mut as_bool as_i64 as_object as_object_mut as_str at get
get_mut go_kind is_null to_vec type_name }
variants! { allotment_machinery::json::Value: Array Bool Null Number Object String }
items! { allotment_machinery::jsonpath: JsonPath JsonPathError MAX_LENGTH MAX_STEPS }
methods! { allotment_machinery::jsonpath::JsonPath: fields find first set }
fields! { allotment_machinery::jsonpath::JsonPathError: offset problem text }
items! { allotment_machinery::metadata: FIELD_MANAGER_MAX_LENGTH FINALIZER_FOREGROUND FINALIZER_ORPHAN
SUBRESOURCE_MAX_LENGTH TOTAL_ANNOTATION_SIZE_LIMIT validate_always validate_annotations validate_core_finalizers
validate_create validate_field_manager validate_labels validate_update }
items! { allotment_machinery::names: Faults GENERATED_SUFFIX_LENGTH GENERATE_NAME_KEPT LABEL_MAX_LENGTH NameRule
SUBDOMAIN_MAX_LENGTH annotation_key config_map_key dns1035_label dns1123_label dns1123_subdomain generated
label_value path_segment path_segment_prefix qualified_name }
methods! { allotment_machinery::names::NameRule: check check_generate_name }
variants! { allotment_machinery::names::NameRule: Dns1035Label Label PathSegment Subdomain }
items! { allotment_machinery::object: Encoded metadata_mut metadata_str stored_metadata type_prefix }
methods! { allotment_machinery::object::Encoded: at_revision of }
fields! { allotment_machinery::object::Encoded: bytes splice }
items! { allotment_machinery::patch: json merge strategic }
items! { allotment_machinery::patch::json: JsonPatch JsonPatchDecodeError JsonPatchError MAX_COPIED_BYTES MAX_OPERATIONS
Problem }
methods! { allotment_machinery::patch::json::JsonPatch: apply decode unknown }
variants! { allotment_machinery::patch::json::JsonPatchDecodeError: NotAList TooMany }
fields! { allotment_machinery::patch::json::JsonPatchError: index operation path problem }
variants! { allotment_machinery::patch::json::Problem: CopiesTooLarge Index Missing MissingParent Pointer TestFailed
TooDeep TooMuchWork UnknownOperation }
items! { allotment_machinery::patch::merge: apply diff }
items! { allotment_machinery::patch::strategic: PatchSchema StrategicError apply }
methods! { allotment_machinery::patch::strategic::StrategicError: status }
variants! { allotment_machinery::patch::strategic::StrategicError: BadElementOrder BadPrimitiveList BadRetainKeys
ListOfLists MergeDirective MixedElements NoMergeKey OrderMismatch Type UnknownDirective UnknownMergeKey }
items! { allotment_machinery::quantity: Format Quantity QuantityError }
methods! { allotment_machinery::quantity::Quantity: format from_units is_negative minus nanos plus rounded_up units }
variants! { allotment_machinery::quantity::Format: BinarySi DecimalExponent DecimalSi }
variants! { allotment_machinery::quantity::QuantityError: Format Numeric Suffix }
items! { allotment_machinery::rbac: ALL PolicyRule ResourceRequest compact escalation_message uncovered }
methods! { allotment_machinery::rbac::PolicyRule: allows allows_path break_down covers from_json list_from_json to_json
}
fields! { allotment_machinery::rbac::PolicyRule: api_groups non_resource_urls resource_names resources verbs }
fields! { allotment_machinery::rbac::ResourceRequest: api_group name resource subresource verb }
items! { allotment_machinery::schema: Additional Interner Junctors ListType MapType NamedSchema Patch Pattern Schema
SchemaRef Shape ValueRules apply_defaults canonical_number check_embedded_metadata fill_defaults
normalise_but_floats normalise_numbers parse_structural prune read_structural settle_floats unrecognized_formats
validate validate_parts validate_status validate_update }
methods! { allotment_machinery::schema::Interner: intern is_empty len new }
variants! { allotment_machinery::schema::Additional: Anything Unsaid Values }
fields! { allotment_machinery::schema::Junctors: all_of any_of not one_of }
variants! { allotment_machinery::schema::ListType: Atomic Map Set }
variants! { allotment_machinery::schema::MapType: Atomic Granular }
methods! { allotment_machinery::schema::NamedSchema: define get name new }
fields! { allotment_machinery::schema::Patch: merge_key strategies }
methods! { allotment_machinery::schema::Schema: anything format member of property rules with_format with_list_type
with_patch }
fields! { allotment_machinery::schema::Schema: additional default embedded items list_type map_type nullable patch
preserve_unknown properties required rules shape }
methods! { allotment_machinery::schema::SchemaRef: get }
variants! { allotment_machinery::schema::SchemaRef: Named Node }
methods! { allotment_machinery::schema::Shape: type_name }
variants! { allotment_machinery::schema::Shape: Any Array Boolean IntOrString Integer Number Object String }
fields! { allotment_machinery::schema::ValueRules: format junctors max_items max_length max_properties maximum min_items
min_length min_properties minimum multiple_of one_of_values pattern }
methods! { allotment_machinery::schema::Pattern: is_match new source }
items! { allotment_machinery::seams: Clock Entropy }
items! { allotment_machinery::selector: FieldSelector FieldSelectorError FieldTerm LabelSelector Operator Requirement
RequirementError SelectorObjectError SelectorParseError escape_value validate_object }
methods! { allotment_machinery::selector::FieldSelector: exact is_everything of_name terms }
variants! { allotment_machinery::selector::FieldSelectorError: Escape Term Unescaped }
fields! { allotment_machinery::selector::FieldTerm: field negated value }
methods! { allotment_machinery::selector::LabelSelector: everything exact from_object is_everything matches nothing of
required_keys requirements }
variants! { allotment_machinery::selector::Operator: DoesNotExist DoubleEquals Equals Exists GreaterThan In LessThan
NotEquals NotIn }
methods! { allotment_machinery::selector::Requirement: key matches new operator values }
fields! { allotment_machinery::selector::RequirementError: errors }
variants! { allotment_machinery::selector::SelectorObjectError: Operator Requirement }
variants! { allotment_machinery::selector::SelectorParseError: Expected InRequirement Requirement }
items! { allotment_machinery::time: TimeError format format_micro parse parse_micro }
variants! { allotment_machinery::time::TimeError: Shape Value }
items! { allotment_machinery::version: Version VersionError VersionRequest by_priority is_stable }
fields! { allotment_machinery::version::VersionError: expected text }
methods! { allotment_machinery::version::Version: is_pre_release new parse_short }
fields! { allotment_machinery::version::Version: build major minor patch pre_release }
methods! { allotment_machinery::version::VersionRequest: is_any is_full matches }
items! { allotment_machinery::yaml: Document DuplicateKey MAX_EXPANSION MAX_LENGTH YamlError parse parse_stream
to_string write }
fields! { allotment_machinery::yaml::Document: duplicates line number value }
fields! { allotment_machinery::yaml::DuplicateKey: key line path }
fields! { allotment_machinery::yaml::YamlError: line problem }
