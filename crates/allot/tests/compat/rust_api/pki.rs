//! Public items of `allotment-pki` 0.1.

items! { allotment_pki: BACKDATE_SECS BoundObject CaBundle Certificate CertificateAuthority CertificatePair ChainError
Claims ISSUER_DISCOVERY_PATH JWKS_PATH KeySource Kubeconfig KubeconfigUser KubernetesClaims Leaf LeafUsage PkiError
PrivateKey PublicKey RandomKeys SECRET_TOKEN_ISSUER SecretTokenClaims ServiceAccountKeys SubjectName TokenError
Zeroizing issuer_metadata jwks sha256 token_digest }
methods! { allotment_pki::CertificateAuthority: bundle certificate from_pair from_pem issue new pair }
fields! { allotment_pki::Leaf: common_name lifetime_secs names organization usage }
variants! { allotment_pki::LeafUsage: Client Peer Server }
variants! { allotment_pki::SubjectName: Dns Ip }
methods! { allotment_pki::Certificate: all_from_pem common_name der dns_names fingerprint from_der from_pem holds_at
ip_addresses is_authority is_self_issued not_after not_before organizations public_key serial to_pem }
methods! { allotment_pki::CertificatePair: certificate certificate_pem chain from_pem key key_pem new }
methods! { allotment_pki::CaBundle: authorities from_pem new to_pem verify_client verify_server }
variants! { allotment_pki::ChainError: Invalid NoAuthority NoCertificate OutsideValidity UnknownIssuer WrongUsage }
variants! { allotment_pki::PkiError: BadSubjectName Crypto KeyMismatch Malformed NoPemBlock NotAnAuthority
TimeOutOfRange UnsupportedKey }
methods! { allotment_pki::PrivateKey: from_pem pkcs8 public_key to_pem }
methods! { allotment_pki::PublicKey: all_from_pem der from_der from_pem key_id to_pem }
methods! { allotment_pki::Kubeconfig: to_yaml }
fields! { allotment_pki::Kubeconfig: ca_pem name namespace server tls_server_name user }
methods! { allotment_pki::KubeconfigUser: oidc }
variants! { allotment_pki::KubeconfigUser: ClientCertificate Exec Token }
fields! { allotment_pki::BoundObject: name uid }
methods! { allotment_pki::Claims: check_time is_of_secret }
fields! { allotment_pki::Claims: aud exp iat iss jti kubernetes nbf sub }
fields! { allotment_pki::KubernetesClaims: namespace node pod secret serviceaccount }
fields! { allotment_pki::SecretTokenClaims: account account_uid iss namespace secret sub }
methods! { allotment_pki::ServiceAccountKeys: new signing verify verifying }
variants! { allotment_pki::TokenError: BadSignature Expired Malformed NotYetValid }
