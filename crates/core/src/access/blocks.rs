//! The UserBlocks of all namespaces (docs/adr/access.md#ending-a-persons-access).

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::requests::UserBlockSpec;

use crate::write::ObjectKey;

/// The blocks, indexed by namespace and user.
#[derive(Clone, Debug, Default)]
pub(crate) struct UserBlocks {
    by_key: BTreeMap<ObjectKey, UserBlockSpec>,
    /// The keys of each user's blocks.
    by_user: BTreeMap<String, BTreeSet<ObjectKey>>,
}

impl UserBlocks {
    /// Stores a block, or removes it. Returns whether that is a change.
    pub(crate) fn set(&mut self, key: &ObjectKey, block: Option<&UserBlockSpec>) -> bool {
        let old = self.by_key.remove(key);
        if let Some(old) = &old
            && let Some(keys) = self.by_user.get_mut(&old.user)
        {
            keys.remove(key);
            if keys.is_empty() {
                self.by_user.remove(&old.user);
            }
        }
        if let Some(block) = block {
            self.by_key.insert(key.clone(), block.clone());
            self.by_user.entry(block.user.clone()).or_default().insert(key.clone());
        }
        old.as_ref() != block
    }

    /// Returns the block that keeps a user out of a namespace.
    pub(crate) fn find(&self, namespace: &str, user: &str) -> Option<&ObjectKey> {
        let keys = self.by_user.get(user)?;
        let in_namespace = |namespace: &str| keys.iter().find(|key| key.namespace == namespace);
        in_namespace(SYSTEM_NAMESPACE).or_else(|| in_namespace(namespace))
    }

    /// Returns the groups that may contain a user who is blocked in the namespace.
    pub(crate) fn guarded_groups(&self, namespace: &str) -> BTreeSet<&str> {
        let mut groups = BTreeSet::new();
        for namespace in [namespace, SYSTEM_NAMESPACE] {
            let from_first = self.by_key.range(ObjectKey::new(namespace, "")..);
            for (_, block) in from_first.take_while(|(key, _)| key.namespace == namespace) {
                groups.extend(block.groups.iter().map(String::as_str));
            }
        }
        groups
    }
}

/// Says that a user is blocked by a UserBlock in `namespace`, and who can lift that.
pub fn describe_block(namespace: &str, user: &str) -> String {
    match namespace {
        SYSTEM_NAMESPACE => format!("user {user:?} is blocked on this platform; an operator can run `allot unblock`"),
        _ => format!("user {user:?} is blocked in namespace {namespace}; an owner of the team can run `allot unblock`"),
    }
}
