//! URLs, with the syntax that Go's `net/url` accepts: an absolute URL or an absolute path.

use std::collections::BTreeMap;
use std::net::Ipv6Addr;
use std::rc::Rc;

use allotment_machinery::gotext::go_quote;

use crate::budget::Budget;
use crate::error::EvalError;
use crate::value::{MapBuilder, Outcome, Value};

pub(super) const SIGNATURES: &str = "
    url(string) url
    isURL(string) bool
    .getScheme .getHost .getHostname .getPort .getEscapedPath(url) string
    .getQuery(url) map<string, list<string>>
";

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Url {
    /// The length of the source in bytes.
    pub(crate) length: usize,
    scheme: String,
    user: Option<String>,
    host: String,
    /// The path as written, or the part after the scheme in a URL such as `mailto:a@example.com`.
    path: String,
    query: Option<String>,
    fragment: String,
}

pub(super) fn call<'a>(name: &str, arguments: &[Value<'a>], budget: &mut Budget) -> Outcome<'a> {
    let url = match arguments {
        [Value::String(text)] if matches!(name, "url" | "isURL") => {
            budget.charge(text.len())?;
            let checked = check_request_uri(text);
            if name == "isURL" {
                return Ok(Value::Bool(checked.is_ok()));
            }
            let (reference, fragment) = text.split_once('#').unwrap_or((text, ""));
            let url = checked.and_then(|()| decode(fragment)).and_then(|_| parse(reference));
            let url = url.map_err(|error| {
                EvalError::failed(format!("URL parse error during conversion from string: {error}"))
            })?;
            return Ok(Value::Url(Rc::new(Url { length: text.len(), fragment: fragment.to_owned(), ..url })));
        }
        [Value::Url(url)] => url,
        _ => return Err(EvalError::NoOverload),
    };
    budget.charge(if name == "getEscapedPath" { 4 * url.path.len() } else { url.length })?;
    let (hostname, port) = split_port(&url.host);
    Ok(match name {
        "getScheme" => Value::string(&*url.scheme),
        "getHost" => Value::string(&*url.host),
        "getHostname" => {
            Value::string(hostname.strip_prefix('[').and_then(|inner| inner.strip_suffix(']')).unwrap_or(hostname))
        }
        "getPort" => Value::string(port),
        "getEscapedPath" if url.path.starts_with('/') || url.path == "*" => Value::string(escape_path(&url.path)),
        "getEscapedPath" => Value::borrowed(""),
        "getQuery" => query(url.query.as_deref().unwrap_or_default(), budget)?,
        _ => return Err(EvalError::NoOverload),
    })
}

/// Checks the target of an HTTP request, in which `#` has no special meaning.
pub(super) fn check_request_uri(text: &str) -> Result<(), String> {
    parse(text).map(drop).map_err(|problem| format!("parse {}: {problem}", go_quote(text)))
}

fn parse(text: &str) -> Result<Url, String> {
    if text.contains(|symbol: char| symbol.is_ascii_control()) {
        return Err("net/url: invalid control character in URL".to_owned());
    }
    let is_scheme =
        |scheme: &str| scheme.starts_with(|first: char| first.is_ascii_alphabetic()) && consists_of(scheme, "+-.");
    let (scheme, rest) = match text.split_once(':') {
        Some(("", _)) => return Err("missing protocol scheme".to_owned()),
        Some((scheme, rest)) if is_scheme(scheme) => (scheme, rest),
        _ if text.is_empty() => return Err("empty url".to_owned()),
        _ => ("", text),
    };
    let (mut path, query) = rest.split_once('?').map_or((rest, None), |(path, query)| (path, Some(query.to_owned())));
    let mut url = Url { scheme: scheme.to_ascii_lowercase(), query, ..Url::default() };
    if scheme.is_empty() && !path.starts_with('/') && text != "*" {
        return Err("invalid URI for request".to_owned());
    }
    if let Some(rest) = path.strip_prefix("//").filter(|rest| !scheme.is_empty() || !rest.starts_with('/')) {
        let (authority, after) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        match parse_authority(authority, matches!(&*url.scheme, "http" | "https")) {
            Ok(parts) => ((url.user, url.host), path) = (parts, after),
            // Without a scheme, the text is also valid as a path.
            Err(_) if scheme.is_empty() => {}
            Err(problem) => return Err(problem),
        }
    }
    if path.starts_with('/') {
        decode(path)?;
    }
    url.path = path.to_owned();
    Ok(url)
}

/// Returns the user and the host. Only schemes other than HTTP may have colons in the host name.
fn parse_authority(authority: &str, is_http: bool) -> Result<(Option<String>, String), String> {
    let (user, host) = authority.rsplit_once('@').map_or((None, authority), |(user, host)| (Some(user), host));
    let (name, port) = match host.strip_prefix('[') {
        Some(literal) => {
            let (address, port) = literal.rsplit_once(']').ok_or("missing ']' in host")?;
            let without_zone = address.split_once("%25").map_or(address, |(address, _)| address);
            without_zone.parse::<Ipv6Addr>().map_err(|_| "invalid IP-literal")?;
            (address, port)
        }
        None if host.contains('[') => return Err("invalid IP-literal".to_owned()),
        None => host.split_at(if is_http { host.find(':') } else { host.rfind(':') }.unwrap_or(host.len())),
    };
    if !port.is_empty() && !port.strip_prefix(':').is_some_and(is_digits) {
        return Err(format!("invalid port {} after host", go_quote(port)));
    }
    let is_invalid = |symbol: &char| symbol.is_ascii() && !is_one_of(*symbol, "-_.~!$&'()*+,;=:[]<>\"%");
    if let Some(invalid) = name.chars().find(is_invalid) {
        return Err(format!("invalid character {} in host name", go_quote(&invalid.to_string())));
    }
    // Only `%` itself and bytes outside ASCII may be escaped in a host.
    if name.split('%').skip(1).any(|escape| !escape.starts_with("25") && escape.starts_with(|first| first < '8')) {
        return Err("invalid URL escape in host name".to_owned());
    }
    if let Some(user) = user
        && (!consists_of(user, "-._:~!$&'()*+,;=%@") || decode(user).is_err())
    {
        return Err("net/url: invalid userinfo".to_owned());
    }
    Ok((user.map(str::to_owned), String::from_utf8_lossy(&decode(host)?).into_owned()))
}

fn split_port(host: &str) -> (&str, &str) {
    host.rsplit_once(':').filter(|(_, port)| is_digits(port)).unwrap_or((host, ""))
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_one_of(symbol: char, punctuation: &str) -> bool {
    symbol.is_ascii_alphanumeric() || punctuation.contains(symbol)
}

fn consists_of(text: &str, punctuation: &str) -> bool {
    text.chars().all(|symbol| is_one_of(symbol, punctuation))
}

fn decode(text: &str) -> Result<Vec<u8>, String> {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let digits = part.get(..2).filter(|digits| !digits.starts_with('+'));
        let Some(byte) = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok()) else {
            return Err(format!(
                "invalid URL escape {}",
                go_quote(&format!("%{}", &part[..part.floor_char_boundary(2)]))
            ));
        };
        bytes.push(byte);
        bytes.extend(&part.as_bytes()[2..]);
    }
    Ok(bytes)
}

/// Returns the path as written if that is a valid encoding, and otherwise encodes it again.
fn escape_path(path: &str) -> String {
    if consists_of(path, "-_.~$&+,/:;=@!'()*[]%") {
        return path.to_owned();
    }
    let mut escaped = String::new();
    for byte in decode(path).unwrap_or_default() {
        match char::from(byte) {
            plain if is_one_of(plain, "-_.~$&+,/:;=@") => escaped.push(plain),
            _ => escaped.push_str(&format!("%{byte:02X}")),
        }
    }
    escaped
}

/// Parses a query, skipping malformed pairs.
fn query(text: &str, budget: &mut Budget) -> Outcome<'static> {
    let mut values: BTreeMap<String, Vec<Value<'static>>> = BTreeMap::new();
    for pair in text.split('&').filter(|pair| !pair.is_empty() && !pair.contains(';')) {
        budget.charge_items(2)?;
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        let decoded =
            |text: &str| decode(&text.replace('+', " ")).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        if let (Ok(key), Ok(value)) = (decoded(key), decoded(value)) {
            values.entry(key).or_default().push(Value::string(value));
        }
    }
    let mut map = MapBuilder::default();
    for (key, values) in values {
        map.insert(Value::string(key), Value::list(values)?, budget)?;
    }
    map.build()
}
