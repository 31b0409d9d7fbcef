//! ServiceCIDRs and IPAddresses (`k8s.io/kubernetes/pkg/apis/networking/validation`). The allocation of cluster IPs
//! does not use them.

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::{Map, Value};
use allotment_machinery::names;
use allotment_machinery::object::metadata_str;

use crate::builtin::print::{cells, or_none};
use crate::builtin::rules::accessors::{object, object_at, string, strings};
use crate::builtin::rules::addresses::{validate_canonical_cidr, validate_canonical_ip};
use crate::builtin::rules::checks::{IMMUTABLE, validate_immutable_at, validate_optional_name, validate_required_name};
use crate::builtin::rules::{Errors, Rules};
use crate::registry::NameRule;

pub(crate) const SERVICE_CIDR: Rules = Rules {
    status_keeps_metadata: true,
    validate: validate_cidrs,
    validate_update: validate_cidrs_update,
    cells: Some(|range, now| vec![cells::name(range), Value::from(cidrs(range).join(",")), cells::age(range, now)]),
    ..Rules::new("networking/v1.ServiceCIDR")
};

pub(crate) const IP_ADDRESS: Rules = Rules {
    name_rule: NameRule::PathSegment,
    validate: validate_address,
    validate_update: |old, new, errors| validate_immutable_at(old, new, &["spec", "parentRef"], errors),
    cells: Some(|address, _| vec![cells::name(address), parent_cell(address)]),
    ..Rules::new("networking/v1.IPAddress")
};

fn cidrs(range: &Map) -> Vec<&str> {
    object(range, "spec").into_iter().flat_map(|spec| strings(spec, "cidrs")).collect()
}

fn to_value(cidrs: &[&str]) -> Value {
    Value::Array(cidrs.iter().copied().map(Value::from).collect())
}

fn validate_cidrs(range: &Map, errors: &mut Errors) {
    let (cidrs, path) = (cidrs(range), Path::new("spec").child("cidrs"));
    if cidrs.is_empty() {
        return errors.push(FieldError::required(&path, "at least one CIDR required"));
    }
    if cidrs.len() > 2 {
        return errors.push(FieldError::invalid(&path, &to_value(&cidrs), "may only hold up to 2 values"));
    }
    let parsed =
        cidrs.iter().enumerate().map(|(index, cidr)| validate_canonical_cidr(cidr, &path.index(index), errors));
    if let [Some(first), Some(second)] = parsed.collect::<Vec<_>>()[..]
        && first.is_ipv4() == second.is_ipv4()
    {
        let detail = "may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64";
        errors.push(FieldError::invalid(&path, &to_value(&cidrs), detail));
    }
}

/// Allows only the addition of a second IP family.
fn validate_cidrs_update(old: &Map, new: &Map, errors: &mut Errors) {
    let (old, new, path) = (cidrs(old), cidrs(new), Path::new("spec").child("cidrs"));
    if new.len() < old.len() {
        return errors.push(FieldError::invalid(&path, &to_value(&new), IMMUTABLE));
    }
    for (index, (old, new)) in old.into_iter().zip(new).enumerate() {
        if old != new {
            errors.push(FieldError::invalid(&path.index(index), new, IMMUTABLE));
        }
    }
}

fn validate_address(address: &Map, errors: &mut Errors) {
    if let Some(name) = metadata_str(address, "name").filter(|name| !name.is_empty()) {
        validate_canonical_ip(name, &Path::new("metadata").child("name"), errors);
    }
    let path = Path::new("spec").child("parentRef");
    let Some(parent) = object_at(address, &["spec", "parentRef"]) else {
        return errors.push(FieldError::required(&path, ""));
    };
    validate_optional_name(parent, "group", names::dns1123_subdomain, &path, errors);
    validate_required_name(parent, "resource", names::path_segment, &path, errors);
    validate_required_name(parent, "name", names::path_segment, &path, errors);
    validate_optional_name(parent, "namespace", names::path_segment, &path, errors);
}

/// Formats `RESOURCE[.GROUP][/NAMESPACE]/NAME`.
fn parent_cell(address: &Map) -> Value {
    let Some(parent) = object_at(address, &["spec", "parentRef"]) else { return or_none("") };
    let optional = |separator: char, field: &str| match string(parent, field) {
        "" => String::new(),
        value => format!("{separator}{value}"),
    };
    let resource = format!("{}{}", string(parent, "resource"), optional('.', "group")).to_lowercase();
    Value::from(format!("{resource}{}/{}", optional('/', "namespace"), string(parent, "name")))
}
