//! Decodes the keys that an OpenID Connect issuer publishes (RFC 7517).

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::DecodingKey;

/// Decodes a signing key from its string fields. Like Kubernetes, it accepts only RSA and EC keys.
pub fn decode_key<'a>(field: impl Fn(&str) -> Option<&'a str>) -> Option<DecodingKey> {
    match (field("use").unwrap_or("sig"), field("kty")?) {
        ("sig", "RSA") => Some(DecodingKey::from_rsa_raw_components(&integer(field("n")?)?, &integer(field("e")?)?)),
        ("sig", "EC") => DecodingKey::from_ec_components(field("x")?, field("y")?).ok(),
        _ => None,
    }
}

/// Decodes a big-endian integer. RFC 7518 forbids leading zeros, but some issuers send one as a sign byte.
fn integer(text: &str) -> Option<Vec<u8>> {
    Some(URL_SAFE_NO_PAD.decode(text).ok()?.into_iter().skip_while(|byte| *byte == 0).collect())
}
