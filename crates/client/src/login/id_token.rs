//! Validates the ID tokens that the issuer returns (OpenID Connect Core, sections 3.1.3.7 and 12.2).

use allotment_fields::Fields as _;
use allotment_pki::jwk::decode_key;
use anyhow::{Context as _, anyhow, ensure};
use jiff::Timestamp;
use jsonwebtoken::Validation;
use jsonwebtoken::errors::ErrorKind;
use serde_json::Value;

/// The size above which a token and the other headers may not fit into a request to the platform's own API server.
const MAX_TOKEN_BYTES: usize = 120 * 1024;

/// A valid ID token.
pub struct IdToken {
    pub text: String,
    pub subject: String,
    /// The user and their session at the issuer. A revocation can end all logins of a client that have the same value.
    pub grant: String,
    pub expires: Timestamp,
}

/// The values that a token must have.
pub(super) struct Expected<'a> {
    pub(super) issuer: &'a str,
    pub(super) client_id: &'a str,
    /// The claim that ties the token to its request, and its value: `nonce` for a login, and `sub` for a renewal.
    pub(super) claim: (&'a str, &'a str),
}

impl IdToken {
    /// Validates a token against a JSON Web Key Set.
    pub(super) fn validate(text: &str, key_set: &Value, expected: &Expected<'_>) -> anyhow::Result<Self> {
        let claims = verified_claims(text, key_set, expected)?;
        let (name, value) = expected.claim;
        ensure!(claims[name] == value, "the claim {name} belongs to another login");
        let party = claims.field("azp");
        ensure!(party.is_null() || party.as_str() == Some(expected.client_id), "the claim azp names another client");
        let subject = claims.field("sub").as_str().context("the claim sub is not a string")?.to_owned();
        let seconds = claims.field("exp").as_f64().context("the claim exp is not a number")?;
        let expires = Timestamp::from_second(seconds as i64)?;
        let grant = format!("{subject} {}", claims.text("sid"));
        Ok(IdToken { text: text.to_owned(), subject, grant, expires })
    }
}

/// Returns the cause and the fix if an API server has probably rejected this token for its size.
pub fn size_problem(token: &str) -> Option<String> {
    let fix = "ask the issuer's administrator to put fewer groups in it";
    let size = token.len().div_ceil(1024);
    let limit = MAX_TOKEN_BYTES / 1024;
    (size > limit).then(|| format!("your ID token has {size} KiB, and the limit is {limit} KiB; {fix}"))
}

fn verified_claims(text: &str, key_set: &Value, expected: &Expected<'_>) -> anyhow::Result<Value> {
    let header = jsonwebtoken::decode_header(text)?;
    let mut validation = Validation::new(header.alg);
    validation.set_required_spec_claims(&["iss", "aud", "sub", "exp"]);
    validation.set_issuer(&[expected.issuer]);
    validation.set_audience(&[expected.client_id]);
    for jwk in key_set.list("keys") {
        // A token without a key ID is tried with every key.
        if header.kid.as_deref().is_some_and(|id| jwk.field("kid").as_str() != Some(id)) {
            continue;
        }
        let Some(key) = decode_key(|name| jwk[name].as_str()) else { continue };
        // The header is not verified yet, so it must not make a public key serve another kind of algorithm.
        if key.family() != header.alg.family() {
            continue;
        }
        match jsonwebtoken::decode::<Value>(text, &key, &validation) {
            Err(error) if matches!(error.kind(), ErrorKind::InvalidSignature) => {}
            result => return Ok(result?.claims),
        }
    }
    Err(anyhow!("no key of the issuer matches the signature"))
}

#[cfg(test)]
mod tests {
    use allotment_pki::{KeySource as _, RandomKeys, ServiceAccountKeys, jwks};
    use jsonwebtoken::{EncodingKey, Header};
    use serde_json::json;

    use super::*;

    #[test]
    fn accepts_only_a_signed_token_for_this_client_and_login() {
        let new_keys = || ServiceAccountKeys::new(RandomKeys.generate().unwrap(), &[]).unwrap();
        let keys = new_keys();
        let key_set: Value = serde_json::from_str(&jwks(keys.verifying())).unwrap();
        let expected = Expected { issuer: "https://issuer", client_id: "allot", claim: ("nonce", "n") };
        let is_valid = |token: &str| IdToken::validate(token, &key_set, &expected).is_ok();
        let valid = json!({"iss": "https://issuer", "aud": "allot", "sub": "a", "nonce": "n", "exp": 1_u64 << 35});
        assert!(is_valid(&keys.sign(&valid).unwrap()));

        let wrong = ["iss", "aud", "azp", "nonce"].map(|claim| (claim, json!("other")));
        let missing = ["iss", "aud", "sub", "nonce", "exp"].map(|claim| (claim, Value::Null));
        for (claim, value) in wrong.into_iter().chain(missing).chain([("exp", json!(1))]) {
            let mut claims = valid.clone();
            claims[claim] = value;
            assert!(!is_valid(&keys.sign(&claims).unwrap()), "{claims}");
        }
        assert!(!is_valid(&new_keys().sign(&valid).unwrap()));
        let secret = EncodingKey::from_secret(b"k").unwrap();
        assert!(!is_valid(&jsonwebtoken::encode(&Header::default(), &valid, &secret).unwrap()));
    }
}
