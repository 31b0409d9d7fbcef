//! Personal tokens: the tokens of a managed account that authenticate as a person (docs/adr/access.md#personal-access).
//!
//! Such a token has all claims of its account's tokens, so it ends with the account, and so does what it creates.

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;

use super::user::{GROUP_AUTHENTICATED, UserInfo};

/// The claim with the person's name and groups.
pub(super) const PERSON: &str = "allotment.dev/person";
/// The extra key with the user name of a personal token's account.
const EXTRA_ACCOUNT: &str = "allotment.dev/service-account";

/// The user of a personal token.
#[derive(Clone, Debug)]
pub struct Person {
    pub(super) name: String,
    pub(super) groups: Vec<String>,
    /// Whether other people use the same account.
    pub(super) shares_account: bool,
}

impl Person {
    pub fn new(name: String, groups: Vec<String>, shares_account: bool) -> Self {
        Person { name, groups, shares_account }
    }

    pub(super) fn of_token(payload: &Value) -> Option<Self> {
        let claim = payload.get(PERSON)?;
        let groups = claim.get("groups")?.as_array()?.iter().filter_map(Value::as_str);
        Some(Person {
            name: claim.get("name")?.as_str()?.to_owned(),
            groups: groups.map(str::to_owned).collect(),
            shares_account: claim.flag("shared"),
        })
    }

    /// Replaces the identity of the token's account.
    pub(super) fn assume(self, account: UserInfo) -> UserInfo {
        let mut user = UserInfo { name: self.name, uid: String::new(), groups: self.groups, extra: account.extra };
        user.add_group(GROUP_AUTHENTICATED);
        user.extra.insert(EXTRA_ACCOUNT.to_owned(), vec![account.name]);
        user
    }
}

impl UserInfo {
    /// Returns the user name that decides the tenant and the share: that of a personal token's account, or else the
    /// user's own.
    pub fn account(&self) -> &str {
        self.extra.get(EXTRA_ACCOUNT).and_then(|names| names.first()).unwrap_or(&self.name)
    }
}
