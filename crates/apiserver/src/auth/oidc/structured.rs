//! Reads the issuers of an AuthenticationConfiguration, and evaluates its CEL expressions.

use allotment_cel::{Budget, Environment, Program};
use allotment_machinery::json::Value;
use allotment_machinery::yaml;

use super::OidcConfig;

const API_VERSIONS: [&str; 3] = ["v1", "v1beta1", "v1alpha1"];
/// kube-apiserver accepts all of these for an issuer of this file.
const ALGORITHMS: [&str; 8] = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384"];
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
    pub(super) claim_rules: Vec<Rule>,
    pub(super) user_rules: Vec<Rule>,
    pub(super) username: Option<Expression>,
    pub(super) groups: Option<Expression>,
    pub(super) uid_claim: String,
}

#[derive(Debug)]
pub(super) struct Expression {
    variable: &'static str,
    program: Program,
}

/// An expression that must be true, and the message for when it is not.
#[derive(Debug)]
pub(super) struct Rule(Expression, String);

/// An object of the file, with its path for messages.
struct Node<'a>(&'a Value, String);

/// Returns whether anyone can get a token from the issuer.
pub(super) fn is_public(config: &OidcConfig) -> bool {
    PUBLIC_ISSUERS.contains(&config.issuer_url.trim_end_matches('/'))
}

pub(super) fn parse(text: &str) -> Result<Vec<(OidcConfig, Extras)>, String> {
    let document = yaml::parse(text).map_err(|error| error.to_string())?;
    let root = Node(&document, String::new()).with_fields(&["apiVersion", "kind", "jwt"])?;
    let version = root.text("apiVersion")?.strip_prefix("apiserver.config.k8s.io/");
    if root.text("kind")? != "AuthenticationConfiguration" || !version.is_some_and(|it| API_VERSIONS.contains(&it)) {
        return Err("expected the kind AuthenticationConfiguration of apiserver.config.k8s.io/v1".to_owned());
    }
    let entries = root.items("jwt")?;
    if !(1..=MAX_ISSUERS).contains(&entries.len()) {
        return Err(format!("jwt: must have between 1 and {MAX_ISSUERS} issuers"));
    }
    let has_several = entries.len() > 1;
    let issuers = entries.into_iter().map(|entry| issuer(entry, has_several)).collect::<Result<Vec<_>, _>>()?;
    for (index, (config, extras)) in issuers.iter().enumerate() {
        for (earlier, (other, other_extras)) in issuers[..index].iter().enumerate() {
            let overlaps = |left: &str, right: &str| left.starts_with(right) || right.starts_with(left);
            let has_groups =
                |config: &OidcConfig, extras: &Extras| !config.groups_claim.is_empty() || extras.groups.is_some();
            let both_have_groups = has_groups(config, extras) && has_groups(other, other_extras);
            let field = match () {
                () if config.issuer_url == other.issuer_url => {
                    return Err(format!("jwt[{index}].issuer.url: repeats jwt[{earlier}]"));
                }
                () if overlaps(&config.username(""), &other.username("")) => "username",
                () if both_have_groups && overlaps(&config.groups_prefix, &other.groups_prefix) => "groups",
                () => continue,
            };
            return Err(format!(
                "jwt[{index}].claimMappings.{field}: the prefix overlaps with that of jwt[{earlier}], so one issuer could \
                 name the other's users; give each its own prefix, such as \"people:\" and \"ci:\""
            ));
        }
    }
    Ok(issuers)
}

fn issuer(entry: Node<'_>, has_several: bool) -> Result<(OidcConfig, Extras), String> {
    let entry = entry.with_fields(&["issuer", "claimValidationRules", "claimMappings", "userValidationRules"])?;
    let fields = ["url", "discoveryURL", "certificateAuthority", "audiences", "audienceMatchPolicy"];
    let issuer = entry.child("issuer").with_fields(&fields)?;
    let audiences = issuer.items("audiences")?.into_iter().filter_map(|it| it.0.as_str().map(str::to_owned));
    let mut extras = Extras { audiences: audiences.collect(), ..Extras::default() };
    if extras.audiences.is_empty() || (extras.audiences.len() > 1 && issuer.text("audienceMatchPolicy")? != "MatchAny")
    {
        return Err(issuer.error("audiences", "needs one entry, or several with audienceMatchPolicy: MatchAny"));
    }
    let mut config = OidcConfig::new(issuer.text("url")?, extras.audiences.remove(0));
    config.signing_algs = ALGORITHMS.map(str::to_owned).into();
    config.ca_pem = Some(issuer.text("certificateAuthority")?).filter(|pem| !pem.is_empty()).map(Vec::from);
    extras.discovery_url = Some(issuer.text("discoveryURL")?).filter(|url| !url.is_empty()).map(str::to_owned);
    if extras.discovery_url.as_ref().is_some_and(|url| !url.starts_with("https://")) {
        return Err(issuer.error("discoveryURL", "must start with https://"));
    }

    let mappings = entry.child("claimMappings").with_fields(&["username", "groups", "uid"])?;
    let (claim, prefix, expression) = mappings.child("username").mapping(has_several)?;
    if claim.is_empty() && expression.is_none() {
        return Err(mappings.error("username", "needs a claim or an expression"));
    }
    config.username_claim = if claim.is_empty() { config.username_claim } else { claim };
    (config.username_prefix, extras.username) = (if prefix.is_empty() { "-".to_owned() } else { prefix }, expression);
    (config.groups_claim, config.groups_prefix, extras.groups) = mappings.child("groups").mapping(has_several)?;
    extras.uid_claim = mappings.child("uid").with_fields(&["claim"])?.text("claim")?.to_owned();

    for rule in entry.items("claimValidationRules")? {
        if rule.text("claim")?.is_empty() {
            extras.claim_rules.push(rule.rule("claims")?);
        } else {
            let rule = rule.with_fields(&["claim", "requiredValue"])?;
            config.required_claims.insert(rule.text("claim")?.to_owned(), rule.text("requiredValue")?.to_owned());
        }
    }
    extras.user_rules =
        entry.items("userValidationRules")?.into_iter().map(|it| it.rule("user")).collect::<Result<_, _>>()?;
    if is_public(&config) && config.required_claims.is_empty() && extras.claim_rules.is_empty() {
        let cause = "anyone can get a token from this issuer; add a rule that names your organization, such as \
                     {claim: repository_owner, requiredValue: NAME}";
        return Err(entry.error("claimValidationRules", cause));
    }
    Ok((config, extras))
}

impl Expression {
    pub(super) fn evaluate(&self, value: &Value) -> Option<Value> {
        environment(self.variable).evaluate(&self.program, &[value], &mut Budget::default()).ok()
    }
}

impl Rule {
    pub(super) fn check(&self, value: &Value) -> Result<(), String> {
        if self.0.evaluate(value).and_then(|it| it.as_bool()) == Some(true) { Ok(()) } else { Err(self.1.clone()) }
    }
}

fn environment(variable: &'static str) -> Environment<'static> {
    Environment::default().with_dynamic(variable)
}

impl<'a> Node<'a> {
    fn path(&self, field: &str) -> String {
        if self.1.is_empty() { field.to_owned() } else { format!("{}.{field}", self.1) }
    }

    fn error(&self, field: &str, cause: &str) -> String {
        format!("{}: {cause}", self.path(field))
    }

    fn child(&self, field: &str) -> Node<'a> {
        Node(self.0.get(field).unwrap_or(&Value::Null), self.path(field))
    }

    fn with_fields(self, known: &[&str]) -> Result<Self, String> {
        match self.0.as_object().into_iter().flat_map(|map| map.iter()).find(|(name, _)| !known.contains(&&**name)) {
            Some((name, _)) => Err(self.error(name, &format!("is not supported; use only {}", known.join(", ")))),
            None => Ok(self),
        }
    }

    fn text(&self, field: &str) -> Result<&'a str, String> {
        let value = self.child(field).0;
        value.as_str().or(value.is_null().then_some("")).ok_or_else(|| self.error(field, "must be a string; quote it"))
    }

    fn items(&self, field: &str) -> Result<Vec<Node<'a>>, String> {
        let Node(value, path) = self.child(field);
        let items =
            value.as_array().or(value.is_null().then_some(&[])).ok_or_else(|| format!("{path}: must be a list"))?;
        Ok(items.iter().enumerate().map(|(index, item)| Node(item, format!("{path}[{index}]"))).collect())
    }

    fn expression(&self, variable: &'static str) -> Result<Expression, String> {
        let program = environment(variable).compile(self.text("expression")?, &mut Budget::default());
        Ok(Expression { variable, program: program.map_err(|error| self.error("expression", &error.to_string()))? })
    }

    fn rule(self, variable: &'static str) -> Result<Rule, String> {
        let rule = self.with_fields(&["expression", "message"])?;
        let message = Some(rule.text("message")?).filter(|message| !message.is_empty()).map(str::to_owned);
        Ok(Rule(rule.expression(variable)?, message.unwrap_or_else(|| format!("the token fails {}", rule.1))))
    }

    /// Returns the claim, the prefix and the expression. Among several issuers, an expression's first string is the
    /// prefix that its results must have.
    fn mapping(self, has_several: bool) -> Result<(String, String, Option<Expression>), String> {
        let source = self.text("expression")?;
        if !source.is_empty() {
            let prefix = source.split(['\'', '"']).nth(1).filter(|_| has_several).unwrap_or_default().to_owned();
            return Ok((String::new(), prefix, Some(self.with_fields(&["expression"])?.expression("claims")?)));
        }
        let mapping = self.with_fields(&["claim", "prefix", "expression"])?;
        if !mapping.text("claim")?.is_empty() && mapping.child("prefix").0.is_null() {
            return Err(mapping.error("prefix", "is required with a claim; \"\" stands for none"));
        }
        Ok((mapping.text("claim")?.to_owned(), mapping.text("prefix")?.to_owned(), None))
    }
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
                "username: the prefix overlaps",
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
            claimMappings: {{username: {{expression: "true ? 'ci:' + claims.sub : claims.sub"}},
                groups: {{expression: "['ci:jobs', string(claims.sub)]"}}}},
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
}
