//! Reads one entry of the list `jwt`.

use std::collections::BTreeSet;

use super::expression::{Expression, Rule, Variable};
use super::node::Node;
use super::{Extras, is_public};
use crate::auth::oidc::OidcConfig;

/// kube-apiserver accepts all of these for an issuer of this file.
const ALGORITHMS: [&str; 8] = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384"];
const MATCH_ANY: &str = "MatchAny";
/// The value of [`OidcConfig::username_prefix`] that stands for none.
const NO_PREFIX: &str = "-";
const REPEATED: &str = "repeats an earlier one; remove it";

/// A reader of the entries of one file.
pub(super) struct Reader {
    /// Whether the names of users and groups must differ from those of another issuer.
    pub(super) has_several: bool,
}

/// The source of the user name or of the groups.
#[derive(Default)]
struct Mapping {
    claim: String,
    /// The text that is put before the claim, or with which the expression's results must start.
    prefix: String,
    expression: Option<Expression>,
}

impl Reader {
    pub(super) fn read(&self, entry: &Node<'_>) -> Result<(OidcConfig, Extras), String> {
        let known = ["issuer", "claimMappings", "claimValidationRules", "userValidationRules"];
        let entry = object(entry.clone(), &known)?;
        let (mut config, mut extras) = read_issuer(entry.child("issuer"))?;
        read_claim_rules(&entry, &mut extras)?;
        let mut seen = BTreeSet::new();
        for rule in entry.items("userValidationRules")? {
            let rule = object(rule, &["expression", "message"])?;
            extras.user_rules.push(read_rule(&rule, Variable::User, &mut seen)?);
        }
        self.read_mappings(entry.child("claimMappings"), &mut config, &mut extras)?;
        if is_public(&config) && extras.required_claims.is_empty() && extras.claim_rules.is_empty() {
            let cause = "anyone can get a token from this issuer; add a rule that names your organization, such as \
                         {claim: repository_owner, requiredValue: NAME}";
            return Err(entry.child("claimValidationRules").describe(cause));
        }
        Ok((config, extras))
    }

    fn read_mappings(&self, all: Node<'_>, config: &mut OidcConfig, extras: &mut Extras) -> Result<(), String> {
        let all = object(all, &["username", "groups", "uid"])?;
        let field = all.child("username");
        let username = self.read_mapping(field.clone())?;
        if username.claim.is_empty() && username.expression.is_none() {
            return Err(field.describe("needs a claim or an expression"));
        }
        if username.prefix == NO_PREFIX && !username.claim.is_empty() {
            let cause = r#"would start each name in kube-apiserver; for no prefix, write """#;
            return Err(field.child("prefix").describe(cause));
        }
        if let Some(expression) = &username.expression {
            let mut checks = extras.claim_rules.iter().map(|rule| &rule.expression).chain([expression]);
            if expression.program.selects("email") && !checks.any(|it| it.program.selects("email_verified")) {
                let cause = "uses claims.email, but nothing checks that the address is verified; add the claim rule \
                             {expression: \"claims.?email_verified.orValue(true) == true\"}";
                return Err(field.child("expression").describe(cause));
            }
        }
        if !username.claim.is_empty() {
            config.username_claim = username.claim;
        }
        config.username_prefix = if username.prefix.is_empty() { NO_PREFIX.to_owned() } else { username.prefix };
        extras.username = username.expression;

        let groups = self.read_mapping(all.child("groups"))?;
        config.groups_claim = groups.claim;
        config.groups_prefix = groups.prefix;
        extras.groups = groups.expression;

        let uid = object(all.child("uid"), &["claim", "expression"])?;
        uid.text("claim")?.clone_into(&mut extras.uid_claim);
        if !uid.text("expression")?.is_empty() {
            require_empty(&uid, &["claim"], "an expression")?;
            extras.uid = Some(compile(&uid, Variable::Claims)?);
        }
        Ok(())
    }

    fn read_mapping(&self, mapping: Node<'_>) -> Result<Mapping, String> {
        let mapping = object(mapping, &["claim", "prefix", "expression"])?;
        let prefix = mapping.child("prefix");
        let source = mapping.text("expression")?;
        if source.is_empty() {
            let claim = mapping.text("claim")?.to_owned();
            if !claim.is_empty() && prefix.value.is_null() {
                return Err(prefix.describe(r#"is required with a claim; "" stands for none"#));
            }
            return Ok(Mapping { claim, prefix: mapping.text("prefix")?.to_owned(), expression: None });
        }
        require_empty(&mapping, &["claim"], "an expression")?;
        if !prefix.value.is_null() {
            return Err(prefix.describe("cannot be set with an expression; put the prefix into the expression"));
        }
        let expression = compile(&mapping, Variable::Claims)?;
        let prefix = if self.has_several { expression.program.constant_prefix() } else { "" };
        if self.has_several && prefix.is_empty() {
            let cause = "has results that can lack a prefix, so this issuer could name another's users; start each with \
                         a constant, as in `'people:' + claims.sub` or `dyn(claims.groups).map(it, 'people:' + it)`";
            return Err(mapping.child("expression").describe(cause));
        }
        Ok(Mapping { claim: String::new(), prefix: prefix.to_owned(), expression: Some(expression) })
    }
}

fn read_issuer(issuer: Node<'_>) -> Result<(OidcConfig, Extras), String> {
    let issuer = object(issuer, &["url", "discoveryURL", "certificateAuthority", "audiences", "audienceMatchPolicy"])?;
    let mut extras = Extras::default();
    for item in issuer.items("audiences")? {
        let Some(audience) = item.value.as_str().map(str::to_owned) else {
            return Err(item.describe("must be a string; quote it"));
        };
        if audience.is_empty() || extras.audiences.contains(&audience) {
            return Err(item.describe("is empty or repeats an earlier one; remove it"));
        }
        extras.audiences.push(audience);
    }
    let policy = issuer.text("audienceMatchPolicy")?;
    if extras.audiences.is_empty() || (extras.audiences.len() > 1 && policy != MATCH_ANY) {
        let cause = "needs one entry, or several with audienceMatchPolicy: MatchAny";
        return Err(issuer.child("audiences").describe(cause));
    }
    if !matches!(policy, "" | MATCH_ANY) {
        return Err(issuer.child("audienceMatchPolicy").describe("must be MatchAny, or absent"));
    }
    let mut config = OidcConfig::new(issuer.text("url")?, extras.audiences.remove(0));
    config.signing_algs = ALGORITHMS.map(str::to_owned).into();
    config.ca_pem = Some(issuer.text("certificateAuthority")?).filter(|pem| !pem.is_empty()).map(Vec::from);

    let discovery = issuer.text("discoveryURL")?;
    if discovery.is_empty() {
        return Ok((config, extras));
    }
    let field = issuer.child("discoveryURL");
    if !discovery.starts_with("https://") {
        return Err(field.describe("must start with https://"));
    }
    if discovery.trim_end_matches('/') == config.issuer_url.trim_end_matches('/') {
        return Err(field.describe("must differ from url; remove it"));
    }
    if discovery.contains(['?', '#']) {
        return Err(field.describe("must not contain a query or a fragment"));
    }
    extras.discovery_url = Some(discovery.to_owned());
    Ok((config, extras))
}

fn read_claim_rules(entry: &Node<'_>, extras: &mut Extras) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for rule in entry.items("claimValidationRules")? {
        let rule = object(rule, &["claim", "requiredValue", "expression", "message"])?;
        let claim = rule.text("claim")?;
        if claim.is_empty() {
            require_empty(&rule, &["requiredValue"], "an expression")?;
            extras.claim_rules.push(read_rule(&rule, Variable::Claims, &mut seen)?);
            continue;
        }
        require_empty(&rule, &["expression", "message"], "a claim")?;
        if extras.required_claims.iter().any(|(earlier, _)| earlier == claim) {
            let cause = "has an earlier rule, and a token must meet both; to allow several values, use an expression";
            return Err(rule.child("claim").describe(cause));
        }
        extras.required_claims.push((claim.to_owned(), rule.text("requiredValue")?.to_owned()));
    }
    Ok(())
}

/// `seen` has the expressions of the earlier rules in the list.
fn read_rule(rule: &Node<'_>, variable: Variable, seen: &mut BTreeSet<String>) -> Result<Rule, String> {
    let expression = compile(rule, variable)?;
    let source = rule.text("expression")?;
    let field = rule.child("expression");
    if let Some(cause) = variable.check_rule(source) {
        return Err(field.describe(&cause));
    }
    if !seen.insert(source.to_owned()) {
        return Err(field.describe(REPEATED));
    }
    let message = match rule.text("message")? {
        "" => format!("the token fails {}", rule.path),
        message => message.to_owned(),
    };
    Ok(Rule { expression, message })
}

/// Checks that a node is absent, or an object with only `known` fields.
fn object<'n>(node: Node<'n>, known: &[&str]) -> Result<Node<'n>, String> {
    if !node.value.is_null() && node.value.as_object().is_none() {
        return Err(node.describe(&format!("must be an object with the fields {}", known.join(", "))));
    }
    node.with_fields(known)
}

fn compile(holder: &Node<'_>, variable: Variable) -> Result<Expression, String> {
    let compiled = Expression::compile(holder.text("expression")?, variable);
    compiled.map_err(|error| holder.child("expression").describe(&error.to_string()))
}

fn require_empty(holder: &Node<'_>, fields: &[&str], alternative: &str) -> Result<(), String> {
    for field in fields {
        if !holder.text(field)?.is_empty() {
            return Err(holder.child(field).describe(&format!("cannot be set with {alternative}; remove it")));
        }
    }
    Ok(())
}
