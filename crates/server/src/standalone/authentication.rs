//! Loads the certificates, keys and tokens that the flags of `allot apiserver` name.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use allotment_apiserver::auth::{AccessConfig, ServiceAccountIssuer, UserInfo};
use allotment_pki::{CaBundle, Certificate, CertificatePair, PrivateKey, PublicKey, ServiceAccountKeys};
use anyhow::{Context as _, Result, bail};
use zeroize::Zeroizing;

/// The certificates, keys and tokens of a standalone API server. The fields are kube-apiserver's flags.
#[derive(Debug)]
pub struct Authentication {
    pub cert_dir: Option<PathBuf>,
    pub tls_cert_file: Option<PathBuf>,
    pub tls_private_key_file: Option<PathBuf>,
    pub client_ca_file: Option<PathBuf>,
    pub root_ca_file: Option<PathBuf>,
    pub token_auth_file: Option<PathBuf>,
    pub anonymous_auth: bool,
    pub service_account_issuer: String,
    pub service_account_signing_key_file: PathBuf,
    pub service_account_key_file: Vec<PathBuf>,
    pub api_audiences: Vec<String>,
}

pub(super) fn serving_certificate(flags: &Authentication) -> Result<CertificatePair> {
    let [(certificate_flag, certificate), (key_flag, key)] = serving_files(flags);
    let chain = load(certificate_flag, &certificate, Certificate::all_from_pem)?;
    load(key_flag, &key, |text| CertificatePair::new(chain, PrivateKey::from_pem(text)?))
}

/// Returns the flag and the path of the serving certificate and of its key.
pub(super) fn serving_files(flags: &Authentication) -> [(&'static str, PathBuf); 2] {
    match (&flags.tls_cert_file, &flags.tls_private_key_file) {
        (Some(certificate), Some(key)) => {
            [("--tls-cert-file", certificate.clone()), ("--tls-private-key-file", key.clone())]
        }
        _ => {
            let dir = flags.cert_dir.clone().unwrap_or_default();
            ["apiserver.crt", "apiserver.key"].map(|name| ("--cert-dir", dir.join(name)))
        }
    }
}

/// Returns the CAs to publish. They are empty without the built-in controllers, which alone publish them.
pub(super) fn root_ca(flags: &Authentication) -> Result<Arc<str>> {
    let bundle = flags.root_ca_file.as_ref().map(|path| load("--root-ca-file", path, CaBundle::from_pem));
    Ok(bundle.transpose()?.map(|bundle| bundle.to_pem()).unwrap_or_default().into())
}

pub(super) fn access(flags: &Authentication) -> Result<AccessConfig> {
    let signing =
        load("--service-account-signing-key-file", &flags.service_account_signing_key_file, PrivateKey::from_pem)?;
    let mut verifying = Vec::new();
    for path in &flags.service_account_key_file {
        verifying.extend(load("--service-account-key-file", path, PublicKey::all_from_pem)?);
    }
    let issuer = ServiceAccountIssuer {
        issuer: flags.service_account_issuer.clone(),
        keys: ServiceAccountKeys::new(signing, &verifying).context("cannot use the ServiceAccount keys")?,
        audiences: flags.api_audiences.clone(),
    };
    let authorities = flags.client_ca_file.as_ref().map(|path| load("--client-ca-file", path, CaBundle::from_pem));
    let tokens = flags.token_auth_file.as_ref().map(|path| load("--token-auth-file", path, parse_tokens));
    Ok(AccessConfig {
        static_tokens: tokens.transpose()?.unwrap_or_default(),
        client_authorities: authorities.transpose()?.unwrap_or_default(),
        service_accounts: Some(issuer),
        anonymous: flags.anonymous_auth,
    })
}

fn load<T, E: Into<anyhow::Error>>(flag: &str, path: &Path, parse: impl FnOnce(&str) -> Result<T, E>) -> Result<T> {
    let text =
        allotment_pki::input::read_text(path).with_context(|| format!("{flag}: cannot read {}", path.display()))?;
    parse(&Zeroizing::new(text)).map_err(Into::into).with_context(|| format!("{flag}: cannot use {}", path.display()))
}

/// Parses kube-apiserver's static token file. Only the list of groups may be quoted.
fn parse_tokens(text: &str) -> Result<Vec<(String, UserInfo)>> {
    let mut tokens = Vec::new();
    for (index, line) in text.lines().enumerate().filter(|(_, line)| !line.is_empty()) {
        let mut fields = line.splitn(4, ',');
        let mut next = || fields.next().filter(|field| !field.contains('"'));
        let (Some(token), Some(name), Some(uid)) = (next().filter(|token| !token.is_empty()), next(), next()) else {
            bail!("line {} is not of the form token,user,uid,\"group1,group2\"", index + 1);
        };
        // Fields after the groups are ignored, so an unquoted list names one group.
        let rest = fields.next().unwrap_or_default();
        let groups = rest.strip_prefix('"').map_or_else(|| rest.split(',').next(), |quoted| quoted.split('"').next());
        let groups = groups.unwrap_or_default().split(',').filter(|group| !group.is_empty()).map(str::to_owned);
        let user = UserInfo { name: name.into(), uid: uid.into(), groups: groups.collect(), ..UserInfo::default() };
        tokens.push((token.to_owned(), user));
    }
    Ok(tokens)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_token_files_without_quoting_secrets() {
        let tokens = parse_tokens("a,ann,1\n\nb,bob,,\"x,y\"\nc,cy,3,x,y\n").unwrap();
        let groups: Vec<_> = tokens.iter().map(|(_, user)| user.groups.join("+")).collect();
        assert_eq!(groups, ["", "x+y", "x"]);
        let error = parse_tokens("a,ann,1\nsecret,bob").unwrap_err().to_string();
        assert!(error.starts_with("line 2 ") && !error.contains("secret"), "{error}");
    }
}
