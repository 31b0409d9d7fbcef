//! Validates the claims of an ID token and maps them to a user.

use allotment_machinery::json;
use allotment_machinery::json::Value;

use super::OidcConfig;
use super::structured::Extras;
use crate::auth::{GROUP_AUTHENTICATED, UserInfo};

/// How far the issuer's clock may be ahead for the `nbf` claim, as in kube-apiserver. `exp` has no leeway.
const NOT_BEFORE_LEEWAY_SECS: i64 = 60;
/// The prefixes of the users and groups to which Kubernetes and kubeadm give privileges, and that of invited users.
const RESERVED_PREFIXES: [&str; 3] = ["system:", "kubeadm:", "invited:"];

/// Returns the user of a token whose issuer and signature have been verified. Errors quote no claim's value.
pub(super) fn user(config: &OidcConfig, extras: &Extras, claims: &Value, now: i64) -> Result<UserInfo, String> {
    validate(config, extras, claims, now)?;
    let name = username(config, extras, claims)?;
    // As in kube-apiserver, a token without `email_verified` is accepted.
    let checks_email = config.username_claim == "email";
    if checks_email && claims.get("email_verified").is_some_and(|verified| verified.as_bool() != Some(true)) {
        return Err("email not verified".to_owned());
    }
    if is_reserved(&name) {
        return Err("the user name has a reserved prefix".to_owned());
    }
    let uid = uid(extras, claims)?;
    let mut user = UserInfo { name, uid, groups: groups(config, extras, claims)?, ..UserInfo::default() };
    check_user(extras, &user)?;
    // Adding a user to a reserved group must not lock them out, unless a rule says so.
    user.groups.retain(|group| !is_reserved(group));
    user.add_group(GROUP_AUTHENTICATED);
    Ok(user)
}

fn username(config: &OidcConfig, extras: &Extras, claims: &Value) -> Result<String, String> {
    if let Some(expression) = &extras.username {
        let value = expression.evaluate(claims).unwrap_or_default();
        let name = value.as_str().unwrap_or_default();
        // The prefix keeps the users of different issuers apart, so an expression cannot leave it out.
        let prefix = config.username("");
        if name.len() <= prefix.len() || !name.starts_with(&prefix) {
            return Err("the expression yields no user name with the issuer's prefix".to_owned());
        }
        return Ok(name.to_owned());
    }
    let claim = config.username_claim.as_str();
    let value = claims.get(claim).and_then(Value::as_str).unwrap_or_default();
    if value.is_empty() {
        return Err(format!("the user name claim {claim:?} is missing or not a string"));
    }
    Ok(config.username(value))
}

fn check_user(extras: &Extras, user: &UserInfo) -> Result<(), String> {
    if extras.user_rules.is_empty() {
        return Ok(());
    }
    // A rule can read every field, also an empty one.
    let groups: Vec<Value> = user.groups.iter().map(|group| group.as_str().into()).collect();
    let user = json!({"username": (user.name.as_str()), "uid": (user.uid.as_str()), "groups": groups, "extra": {}});
    extras.user_rules.iter().try_for_each(|rule| rule.check(&user))
}

fn uid(extras: &Extras, claims: &Value) -> Result<String, String> {
    let value = match &extras.uid {
        Some(expression) => expression.evaluate(claims),
        None if extras.uid_claim.is_empty() => return Ok(String::new()),
        None => claims.get(&extras.uid_claim).cloned(),
    };
    let uid = value.as_ref().and_then(Value::as_str).ok_or("the token has no string for claimMappings.uid")?;
    Ok(uid.to_owned())
}

pub(super) fn is_reserved(name: &str) -> bool {
    RESERVED_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Reads a NumericDate, which may have a fraction.
pub(super) fn seconds(value: &Value) -> Option<i64> {
    match value {
        Value::Number(number) => Some(number.as_f64() as i64),
        _ => None,
    }
}

fn validate(config: &OidcConfig, extras: &Extras, claims: &Value, now: i64) -> Result<(), String> {
    let audiences = claims.get("aud").and_then(strings).unwrap_or_default();
    let mut accepted = extras.audiences.iter().chain([&config.client_id]);
    if !accepted.any(|audience| audiences.contains(&audience.as_str())) {
        return Err(format!("the token is not for the audience {:?}", config.client_id));
    }
    // `exp` is required and `nbf` is optional. A value that is no number fails both checks.
    if claims.get("exp").and_then(seconds).is_none_or(|expiry| expiry <= now) {
        return Err("the token has expired".to_owned());
    }
    if claims.get("nbf").is_some_and(|nbf| seconds(nbf).is_none_or(|start| start > now + NOT_BEFORE_LEEWAY_SECS)) {
        return Err("the token is not valid yet".to_owned());
    }
    for (claim, value) in
        config.required_claims.iter().chain(extras.required_claims.iter().map(|(claim, value)| (claim, value)))
    {
        if claims.get(claim).and_then(Value::as_str) != Some(value.as_str()) {
            return Err(format!("the required claim {claim:?} is missing or has another value"));
        }
    }
    extras.claim_rules.iter().try_for_each(|rule| rule.check(claims))
}

/// Returns the prefixed groups.
fn groups(config: &OidcConfig, extras: &Extras, claims: &Value) -> Result<Vec<String>, String> {
    if let Some(expression) = &extras.groups {
        let value = expression.evaluate(claims).ok_or("the expression for the groups fails")?;
        if value.is_null() {
            return Ok(Vec::new());
        }
        let mut names = strings(&value).ok_or("the expression for the groups yields no string or list of strings")?;
        names.retain(|name| !name.is_empty() && name.starts_with(&config.groups_prefix));
        return Ok(names.into_iter().map(str::to_owned).collect());
    }
    let claim = config.groups_claim.as_str();
    let Some(value) = claims.get(claim).filter(|value| !claim.is_empty() && !value.is_null()) else {
        return Ok(Vec::new());
    };
    let names =
        strings(value).ok_or_else(|| format!("the groups claim {claim:?} is not a string or a list of strings"))?;
    Ok(names.into_iter().map(|name| format!("{}{name}", config.groups_prefix)).collect())
}

/// Reads a string or a list of strings.
fn strings(value: &Value) -> Option<Vec<&str>> {
    value.as_array().unwrap_or(std::slice::from_ref(value)).iter().map(Value::as_str).collect()
}
