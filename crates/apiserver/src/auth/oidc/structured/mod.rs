//! Reads the issuers of an AuthenticationConfiguration (docs/operations/authentication.md#differences-from-kube-apiserver).

mod entry;
mod expression;
mod node;

use allotment_machinery::yaml;

use super::OidcConfig;
use entry::Reader;
use expression::{Expression, Rule};
use node::Node;

const API_VERSIONS: [&str; 3] = ["v1", "v1beta1", "v1alpha1"];
const MAX_ISSUERS: usize = 64;
/// Issuers from which anyone can get a token for any audience or client.
const PUBLIC_ISSUERS: [&str; 6] = [
    "https://accounts.google.com",
    "https://agent.buildkite.com",
    "https://app.terraform.io",
    "https://codeberg.org/api/actions",
    "https://gitlab.com",
    "https://token.actions.githubusercontent.com",
];

/// The settings of an issuer that have no flag.
#[derive(Debug, Default)]
pub(super) struct Extras {
    pub(super) discovery_url: Option<String>,
    /// The audiences after the first.
    pub(super) audiences: Vec<String>,
    /// Each claim with its value.
    pub(super) required_claims: Vec<(String, String)>,
    pub(super) claim_rules: Vec<Rule>,
    pub(super) user_rules: Vec<Rule>,
    pub(super) username: Option<Expression>,
    pub(super) groups: Option<Expression>,
    pub(super) uid_claim: String,
    pub(super) uid: Option<Expression>,
}

/// Returns whether anyone can get a token from the issuer.
pub(super) fn is_public(config: &OidcConfig) -> bool {
    PUBLIC_ISSUERS.contains(&config.issuer_url.trim_end_matches('/'))
}

pub(super) fn parse(text: &str) -> Result<Vec<(OidcConfig, Extras)>, String> {
    let document = parse_document(text)?;
    if let Some(key) = document.duplicates.first() {
        return Err(format!("{}: is repeated; merge the two", key.path));
    }

    let root = Node { value: &document.value, path: String::new() }.with_fields(&["apiVersion", "kind", "jwt"])?;
    let version = root.text("apiVersion")?.strip_prefix("apiserver.config.k8s.io/");
    if root.text("kind")? != "AuthenticationConfiguration" || !version.is_some_and(|it| API_VERSIONS.contains(&it)) {
        return Err("expected the kind AuthenticationConfiguration of apiserver.config.k8s.io/v1".to_owned());
    }
    let entries = root.items("jwt")?;
    if !(1..=MAX_ISSUERS).contains(&entries.len()) {
        return Err(format!("jwt: must have between 1 and {MAX_ISSUERS} issuers"));
    }

    let reader = Reader { has_several: entries.len() > 1 };
    let issuers = entries.iter().map(|entry| reader.read(entry)).collect::<Result<Vec<_>, _>>()?;
    check_separation(&issuers)?;
    Ok(issuers)
}

fn parse_document(text: &str) -> Result<yaml::Document, String> {
    let documents = yaml::parse_stream(text).map_err(|error| error.to_string())?;
    let [document] = <[_; 1]>::try_from(documents).map_err(|_| "expected a single document")?;
    Ok(document)
}

/// Fails if one issuer could name the users or groups of another.
fn check_separation(issuers: &[(OidcConfig, Extras)]) -> Result<(), String> {
    let overlaps = |left: &str, right: &str| left.starts_with(right) || right.starts_with(left);
    let has_groups = |config: &OidcConfig, extras: &Extras| !config.groups_claim.is_empty() || extras.groups.is_some();
    for (index, (config, extras)) in issuers.iter().enumerate() {
        for (earlier, (other, other_extras)) in issuers[..index].iter().enumerate() {
            if config.issuer_url == other.issuer_url {
                return Err(format!("jwt[{index}].issuer.url: repeats jwt[{earlier}]"));
            }
            if extras.discovery_url.is_some() && extras.discovery_url == other_extras.discovery_url {
                return Err(format!("jwt[{index}].issuer.discoveryURL: repeats jwt[{earlier}]"));
            }
            let both_have_groups = has_groups(config, extras) && has_groups(other, other_extras);
            let field = if overlaps(&config.username(""), &other.username("")) {
                "username"
            } else if both_have_groups && overlaps(&config.groups_prefix, &other.groups_prefix) {
                "groups"
            } else {
                continue;
            };
            return Err(format!(
                "jwt[{index}].claimMappings.{field}: the prefix overlaps with that of jwt[{earlier}], so one issuer could \
                 name the other's users; give each its own prefix, such as \"people:\" and \"ci:\""
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::claims;
    use super::*;

    const PEOPLE: &str = "{issuer: {url: 'https://id.example.com', audiences: [allot]}, claimMappings: {username: {claim: sub, prefix: 'people:'}}}";
    const CI: &str = "issuer: {url: 'https://token.actions.githubusercontent.com', audiences: [allot]}";

    fn parse_issuers(jwt: &str) -> Result<Vec<(OidcConfig, Extras)>, String> {
        parse(&format!("apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\njwt: [{jwt}]"))
    }

    #[test]
    fn rejects_files_that_would_admit_strangers() {
        let rule = "claimValidationRules: [{claim: repository_owner, requiredValue: acme}]";
        for (second, expected) in [
            (
                format!("{CI}, claimMappings: {{username: {{claim: sub, prefix: 'ci:'}}}}"),
                "jwt[1].claimValidationRules: anyone",
            ),
            (
                format!("{CI}, {rule}, claimMappings: {{username: {{claim: sub, prefix: 'people:ci:'}}}}"),
                "username: the prefix overlaps",
            ),
            (
                format!("{CI}, {rule}, claimMappings: {{username: {{expression: claims.sub}}}}"),
                "username.expression: has results that can lack a prefix",
            ),
            (format!("{CI}, {rule}, claimMappings: {{username: {{claim: sub}}}}"), "username.prefix: is required"),
            (format!("{CI}, claimValidationRule: []"), "jwt[1].claimValidationRule: is not supported"),
            (format!("{CI}, {rule}, claimMappings: {{username: {{expression: '1 +'}}}}"), "username.expression: "),
        ] {
            let error = parse_issuers(&format!("{PEOPLE}, {{{second}}}")).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn expressions_validate_and_map_claims_within_the_prefix() {
        let issuers = parse_issuers(&format!(
            r#"{PEOPLE}, {{{CI}, claimValidationRules: [{{expression: "claims.ref == 'main'", message: only main}}],
            claimMappings: {{username: {{expression: "'ci:' + claims.sub"}},
                groups: {{expression: "['ci:jobs']"}}}},
            userValidationRules: [{{expression: "user.username != 'ci:root'"}}]}}"#
        ));
        let (config, extras) = &issuers.unwrap()[1];
        let user = |rest: &str| {
            claims::user(config, extras, &yaml::parse(&format!("{{aud: allot, exp: 9, {rest}}}")).unwrap(), 0)
        };
        let job = user("sub: 'people:jane', ref: main").unwrap();
        assert_eq!(
            (job.name.as_str(), &job.groups[..]),
            ("ci:people:jane", &["ci:jobs", "system:authenticated"].map(String::from)[..])
        );
        assert_eq!(user("sub: a, ref: fork").unwrap_err(), "only main");
        assert_eq!(user("sub: root, ref: main").unwrap_err(), "the token fails jwt[1].userValidationRules[0]");
    }

    #[test]
    fn rejects_files_that_kube_apiserver_refuses() {
        let issuer = "issuer: {url: 'https://id.example.com', audiences: [allot]}";
        let by_sub = "claimMappings: {username: {claim: sub, prefix: ''}}";
        let rules = "claimValidationRules: [{claim: org, requiredValue: a}]";
        for (entry, mistake) in [
            (
                "claimMappings: {username: {expression: claims.email}}".to_owned(),
                "username.expression: uses claims.email",
            ),
            (
                format!("{rules}, {by_sub}, claimValidationRules: [{{expression: \"claims.ref == 'main'\"}}]"),
                "claimValidationRules: is repeated",
            ),
            (format!("{by_sub}, claimValidationRules: [{{expression: claims.staff}}]"), "must evaluate to bool"),
            (
                format!(
                    "{by_sub}, claimValidationRules: [{{claim: org, requiredValue: a}}, {{claim: org, requiredValue: b}}]"
                ),
                "has an earlier rule",
            ),
            (
                format!("{by_sub}, claimValidationRules: [{{expression: 'false', expression: 'true'}}]"),
                "expression: is repeated",
            ),
        ] {
            let error = parse_issuers(&format!("{{{issuer}, {entry}}}")).unwrap_err();
            assert!(error.contains(mistake), "{error}");
        }
    }
}
