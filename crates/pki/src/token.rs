//! Service account tokens: JSON Web Tokens (RFC 7519) with Kubernetes claims, signed with ECDSA or RSA. The caller must
//! check that the ServiceAccount still exists.

use std::fmt;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation};
use serde::{Deserialize, Deserializer, Serialize};
use zeroize::Zeroizing;

use crate::key::{Pair, PublicKeyKind};
use crate::{PkiError, PrivateKey, PublicKey};

/// Size above which a token is rejected without parsing. Kubernetes tokens are smaller than 2 KiB, and HTTP headers
/// have their own limit.
const MAX_TOKEN_BYTES: usize = 16 << 10;

/// The fixed issuer of legacy, Secret-based tokens.
pub const SECRET_TOKEN_ISSUER: &str = "kubernetes/serviceaccount";

/// A token verification failure. No variant contains the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The token is not a JWT or lacks the service account claims.
    #[error("the token is malformed")]
    Malformed,
    /// No trusted key matches the signature.
    #[error("the token is not signed by a trusted key")]
    BadSignature,
    /// The `exp` time has been reached.
    #[error("service account token has expired")]
    Expired,
    /// The `nbf` time is in the future.
    #[error("service account token is not valid yet")]
    NotYetValid,
}

/// The claims of a service-account token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims {
    /// The intended audiences.
    #[serde(deserialize_with = "one_or_many", default)]
    pub aud: Vec<String>,
    /// The expiration time, in Unix seconds.
    pub exp: i64,
    /// The issue time, in Unix seconds.
    pub iat: i64,
    /// The issuer.
    pub iss: String,
    /// The unique token ID.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub jti: String,
    /// The Kubernetes private claims.
    #[serde(rename = "kubernetes.io")]
    pub kubernetes: KubernetesClaims,
    /// The start of the validity period, in Unix seconds.
    pub nbf: i64,
    /// The user name: `system:serviceaccount:NAMESPACE:NAME`.
    pub sub: String,
}

/// The ServiceAccount and bound objects of a token (KEP-1205).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KubernetesClaims {
    /// The ServiceAccount's namespace.
    pub namespace: String,
    /// The node that the pod runs on, or that the token is bound to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<BoundObject>,
    /// The pod that the token is bound to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<BoundObject>,
    /// The Secret that the token is bound to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<BoundObject>,
    pub serviceaccount: BoundObject,
}

/// A reference to an object whose deletion invalidates the token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundObject {
    pub name: String,
    pub uid: String,
}

/// The claims of a legacy, Secret-based token (`k8s.io/kubernetes/pkg/serviceaccount`). The token does not expire and
/// is valid while the Secret contains it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SecretTokenClaims {
    /// Always [`SECRET_TOKEN_ISSUER`].
    pub iss: String,
    /// The namespace of the ServiceAccount and the Secret.
    #[serde(rename = "kubernetes.io/serviceaccount/namespace")]
    pub namespace: String,
    /// The Secret's name.
    #[serde(rename = "kubernetes.io/serviceaccount/secret.name")]
    pub secret: String,
    /// The ServiceAccount's name.
    #[serde(rename = "kubernetes.io/serviceaccount/service-account.name")]
    pub account: String,
    /// The ServiceAccount's UID.
    #[serde(rename = "kubernetes.io/serviceaccount/service-account.uid")]
    pub account_uid: String,
    /// The user name: `system:serviceaccount:NAMESPACE:NAME`.
    pub sub: String,
}

impl SecretTokenClaims {
    /// Converts to [`Claims`] with no expiry or audience, bound to a Secret with an empty UID.
    fn into_claims(self) -> Claims {
        let secret = BoundObject { name: self.secret, uid: String::new() };
        let serviceaccount = BoundObject { name: self.account, uid: self.account_uid };
        Claims {
            aud: Vec::new(),
            exp: i64::MAX,
            iat: 0,
            iss: self.iss,
            jti: String::new(),
            kubernetes: KubernetesClaims {
                namespace: self.namespace,
                node: None,
                pod: None,
                secret: Some(secret),
                serviceaccount,
            },
            nbf: 0,
            sub: self.sub,
        }
    }
}

fn one_or_many<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum OneOrMany {
        One(String),
        Many(Vec<String>),
    }
    Ok(match OneOrMany::deserialize(input)? {
        OneOrMany::One(one) => vec![one],
        OneOrMany::Many(many) => many,
    })
}

impl Claims {
    /// Returns whether this is a legacy token, which is valid only while its Secret contains it.
    pub fn is_legacy(&self) -> bool {
        self.iss == SECRET_TOKEN_ISSUER
    }

    /// Checks `exp` and `nbf` against `now` (Unix seconds).
    pub fn check_time(&self, now: i64) -> Result<(), TokenError> {
        match () {
            () if now >= self.exp => Err(TokenError::Expired),
            () if now < self.nbf => Err(TokenError::NotYetValid),
            () => Ok(()),
        }
    }
}

/// The keys of a token issuer. One key signs and all keys verify, so existing tokens survive key rotation.
#[derive(Clone)]
pub struct ServiceAccountKeys {
    signing: PrivateKey,
    verifying: Vec<PublicKey>,
}

impl fmt::Debug for ServiceAccountKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServiceAccountKeys").field("verifying", &self.verifying).finish_non_exhaustive()
    }
}

impl ServiceAccountKeys {
    /// Creates a key set that signs with `signing` and also accepts tokens from `also_verifying`.
    ///
    /// # Errors
    /// Fails if a key has no supported JWT algorithm.
    pub fn new(signing: PrivateKey, also_verifying: &[PublicKey]) -> Result<Self, PkiError> {
        let mut verifying = vec![signing.public_key().clone()];
        for key in also_verifying {
            if !verifying.contains(key) {
                verifying.push(key.clone());
            }
        }
        if verifying.iter().any(|key| algorithm(key).is_none()) {
            return Err(PkiError::UnsupportedKey);
        }
        Ok(ServiceAccountKeys { signing, verifying })
    }

    /// Returns the verification keys, starting with the signing key's public key.
    pub fn verifying(&self) -> &[PublicKey] {
        &self.verifying
    }

    /// Returns the signing key.
    pub fn signing(&self) -> &PrivateKey {
        &self.signing
    }

    /// Signs a token with the given claims.
    pub fn sign(&self, claims: &impl Serialize) -> Result<Zeroizing<String>, PkiError> {
        let public = self.signing.public_key();
        let algorithm = algorithm(public).ok_or(PkiError::UnsupportedKey)?;
        let failed = || PkiError::Crypto { operation: "signing a token" };
        let header = Header { alg: algorithm, kid: Some(public.key_id()), typ: None, ..Header::default() };
        let token = match self.signing.pair() {
            Pair::P256(_) | Pair::P384(_) => {
                jsonwebtoken::encode(&header, claims, &EncodingKey::from_ec_der(self.signing.pkcs8())).ok()
            }
            // `jsonwebtoken` accepts RSA keys only as PKCS #1, but `PrivateKey` stores PKCS #8.
            Pair::Rsa(_) => sign_with_rsa(&self.signing, &header, claims),
        };
        token.map(Zeroizing::new).ok_or_else(failed)
    }

    /// Verifies the signature of a bound or legacy token and returns its claims. The caller must check the time, issuer
    /// and audience.
    pub fn verify(&self, token: &str) -> Result<Claims, TokenError> {
        if token.len() > MAX_TOKEN_BYTES {
            return Err(TokenError::Malformed);
        }
        let header = jsonwebtoken::decode_header(token).map_err(|_| TokenError::Malformed)?;
        let named = self.verifying.iter().filter(|key| header.kid.as_deref() == Some(key.key_id().as_str()));
        let mut candidates: Vec<&PublicKey> = named.collect();
        if candidates.is_empty() {
            candidates = self.verifying.iter().collect();
        }
        // The key determines the algorithm. The token's `alg` header is untrusted.
        let matching_keys = candidates.into_iter().filter(|key| algorithm(key) == Some(header.alg));
        let mut outcome = TokenError::BadSignature;
        for key in matching_keys {
            match jsonwebtoken::decode::<Claims>(token, &decoding_key(key), &signature_only(header.alg)) {
                Ok(data) => return Ok(data.claims),
                Err(error) if matches!(error.kind(), jsonwebtoken::errors::ErrorKind::InvalidSignature) => {}
                Err(_) => match secret_token_claims(token, key, header.alg) {
                    Some(claims) => return Ok(claims),
                    None => outcome = TokenError::Malformed,
                },
            }
        }
        Err(outcome)
    }
}

fn secret_token_claims(token: &str, key: &PublicKey, algorithm: Algorithm) -> Option<Claims> {
    let validation = signature_only(algorithm);
    let data = jsonwebtoken::decode::<SecretTokenClaims>(token, &decoding_key(key), &validation).ok()?;
    Some(data.claims).filter(|claims| claims.iss == SECRET_TOKEN_ISSUER).map(SecretTokenClaims::into_claims)
}

fn sign_with_rsa(key: &PrivateKey, header: &Header, claims: &impl Serialize) -> Option<String> {
    let encode = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
    let header = serde_json::to_vec(header).ok()?;
    let claims = serde_json::to_vec(claims).ok()?;
    let message = format!("{}.{}", encode(&header), encode(&claims));
    let signature = rcgen::SigningKey::sign(key, message.as_bytes()).ok()?;
    Some(format!("{message}.{}", encode(&signature)))
}

/// Returns the JWT algorithm for `key`, or `None` if the key is unsupported.
pub(crate) fn algorithm(key: &PublicKey) -> Option<Algorithm> {
    match key.kind() {
        PublicKeyKind::P256(_) => Some(Algorithm::ES256),
        PublicKeyKind::P384(_) => Some(Algorithm::ES384),
        PublicKeyKind::Rsa { modulus, .. } if (256..=1024).contains(&modulus.len()) => Some(Algorithm::RS256),
        PublicKeyKind::Rsa { .. } => None,
    }
}

fn decoding_key(key: &PublicKey) -> DecodingKey {
    match key.kind() {
        PublicKeyKind::P256(point) | PublicKeyKind::P384(point) => DecodingKey::from_ec_der(point),
        PublicKeyKind::Rsa { modulus, exponent } => DecodingKey::from_rsa_raw_components(modulus, exponent),
    }
}

/// Returns settings that verify only the signature. The caller checks the claims, using the injected clock.
fn signature_only(algorithm: Algorithm) -> Validation {
    let mut validation = Validation::new(algorithm);
    validation.required_spec_claims.clear();
    validation.validate_exp = false;
    validation.validate_nbf = false;
    validation.validate_aud = false;
    validation
}

/// Returns the SHA-256 digest of a secret, for table lookups that do not compare the secret itself.
pub fn token_digest(secret: &[u8]) -> [u8; 32] {
    let mut out = [0; 32];
    out.copy_from_slice(digest(&SHA256, secret).as_ref());
    out
}
