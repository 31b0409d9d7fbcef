//! User identities and well-known user and group names.

use std::collections::BTreeMap;

use allotment_machinery::json::{Map, Value};

/// The group of all authenticated users.
pub const GROUP_AUTHENTICATED: &str = "system:authenticated";
/// The group of unauthenticated users.
pub(crate) const GROUP_UNAUTHENTICATED: &str = "system:unauthenticated";
/// The superuser group, which bypasses RBAC.
pub const GROUP_MASTERS: &str = "system:masters";
/// The group of all service accounts.
pub(crate) const GROUP_SERVICE_ACCOUNTS: &str = "system:serviceaccounts";
/// The user name for requests without credentials, if anonymous access is enabled.
pub(crate) const USER_ANONYMOUS: &str = "system:anonymous";

/// The extra key that marks in-process users. Network clients cannot obtain it.
pub(crate) const EXTRA_IN_PROCESS: &str = "allotment.dev/in-process";
/// The extra key with the name and UID of the credential's origin. Clients can neither see nor set it.
pub(super) const EXTRA_ORIGIN: &str = "allotment.dev/origin";
const SERVICE_ACCOUNT_PREFIX: &str = "system:serviceaccount:";

/// An authenticated identity.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserInfo {
    /// The user name, such as `alice` or `system:serviceaccount:NAMESPACE:NAME`.
    pub name: String,
    /// A unique ID, if the authenticator provides one.
    pub uid: String,
    /// The user's groups, including `system:authenticated`.
    pub groups: Vec<String>,
    /// Additional attributes from the authenticator.
    pub extra: BTreeMap<String, Vec<String>>,
}

impl UserInfo {
    /// Creates the identity of an in-process component. It is passed in request extensions, never over the network, and
    /// may request tokens of any lifetime.
    pub fn in_process(name: &str, groups: &[&str]) -> Self {
        let mut user = UserInfo {
            name: name.to_owned(),
            groups: groups.iter().map(|group| (*group).to_owned()).collect(),
            extra: BTreeMap::from([(EXTRA_IN_PROCESS.to_owned(), vec!["true".to_owned()])]),
            ..UserInfo::default()
        };
        user.add_group(GROUP_AUTHENTICATED);
        user
    }

    /// Returns whether this identity was created by [`UserInfo::in_process`].
    pub fn is_in_process(&self) -> bool {
        self.extra.contains_key(EXTRA_IN_PROCESS)
    }

    /// Returns the identity of a request without credentials.
    pub fn anonymous() -> Self {
        UserInfo {
            name: USER_ANONYMOUS.to_owned(),
            groups: vec![GROUP_UNAUTHENTICATED.to_owned()],
            ..UserInfo::default()
        }
    }

    /// Returns the identity of the service account `name` in `namespace`.
    pub fn service_account(namespace: &str, name: &str, uid: &str) -> Self {
        let mut groups = service_account_groups(namespace);
        groups.push(GROUP_AUTHENTICATED.to_owned());
        UserInfo { name: service_account_user(namespace, name), uid: uid.to_owned(), groups, extra: BTreeMap::new() }
    }

    /// Returns whether the user belongs to `group`.
    pub fn is_in(&self, group: &str) -> bool {
        self.groups.iter().any(|name| name == group)
    }

    /// Renders the identity as an `authentication.k8s.io/v1` UserInfo.
    pub(crate) fn to_object(&self) -> Map {
        let list = |items: &[String]| Value::Array(items.iter().map(|item| item.as_str().into()).collect());
        let mut out = Map::new();
        for (field, text) in [("username", &self.name), ("uid", &self.uid)] {
            if !text.is_empty() {
                out.insert(field, text.as_str());
            }
        }
        if !self.groups.is_empty() {
            out.insert("groups", list(&self.groups));
        }
        let extra: Map = self.visible_extra().map(|(key, values)| (key.clone(), list(values))).collect();
        if !extra.is_empty() {
            out.insert("extra", extra);
        }
        out
    }

    /// Returns the extra attributes, without those that only this server uses.
    pub(crate) fn visible_extra(&self) -> impl Iterator<Item = (&String, &Vec<String>)> {
        self.extra.iter().filter(|(key, _)| ![EXTRA_IN_PROCESS, EXTRA_ORIGIN].contains(&key.as_str()))
    }

    pub(crate) fn add_group(&mut self, group: &str) {
        if !self.is_in(group) {
            self.groups.push(group.to_owned());
        }
    }
}

/// Returns the user name of a service account.
pub(crate) fn service_account_user(namespace: &str, name: &str) -> String {
    [SERVICE_ACCOUNT_PREFIX, namespace, ":", name].concat()
}

/// Returns the groups of the service accounts in `namespace`.
pub(crate) fn service_account_groups(namespace: &str) -> Vec<String> {
    vec![GROUP_SERVICE_ACCOUNTS.to_owned(), [GROUP_SERVICE_ACCOUNTS, ":", namespace].concat()]
}

/// Splits a service account's user name into namespace and name. Returns `None` for other users.
pub(crate) fn split_service_account(user: &str) -> Option<(&str, &str)> {
    let (namespace, name) = user.strip_prefix(SERVICE_ACCOUNT_PREFIX)?.split_once(':')?;
    let label = |text: &str| {
        let inner = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        !text.is_empty() && text.bytes().all(inner) && !text.starts_with('-') && !text.ends_with('-')
    };
    let valid = namespace.len() <= 63 && label(namespace) && name.len() <= 253 && name.split('.').all(label);
    valid.then_some((namespace, name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_only_valid_service_account_names() {
        for (user, expect) in [
            ("system:serviceaccount:ns:a", Some(("ns", "a"))),
            ("system:serviceaccount:ns:a.b-c", Some(("ns", "a.b-c"))),
            ("system:serviceaccount:bad", None),
            ("system:serviceaccount::a", None),
            ("system:serviceaccount:ns:", None),
            ("system:serviceaccount:ns:a:b", None),
            ("system:serviceaccount:NS:a", None),
            ("system:serviceaccount:n.s:a", None),
            ("alice", None),
        ] {
            assert_eq!(split_service_account(user), expect, "{user}");
        }
    }

    #[test]
    fn detects_in_process_users() {
        assert!(UserInfo::in_process("system:allotment", &[GROUP_MASTERS]).is_in_process());
        assert!(!UserInfo::service_account("n", "s", "u").is_in_process());
    }
}
