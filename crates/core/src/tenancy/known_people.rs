//! The people whom the platform has seen in the groups of its teams (docs/adr/access.md#blocks-on-an-external-api-server).
//!
//! RBAC cannot take one person out of a group. So while a block applies on an external API server, the known people of
//! a group replace it in the team's bindings.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::access::people::RECORDS_PER_TIMEOUT;

/// The ConfigMap in `allot-system` with one entry for each known person.
pub const KNOWN_PEOPLE: &str = "allot-known-people";

/// Maximum size of all entries, which is half of a ConfigMap's limit. It has room for about 3,000 people.
const MAX_BYTES: usize = 512 * 1024;

/// The content of the ConfigMap [`KNOWN_PEOPLE`], by key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownPeople(BTreeMap<String, KnownPerson>);

/// A person's last sign-in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KnownPerson {
    pub user: String,
    /// The user's groups that a team names, sorted.
    pub groups: Vec<String>,
    pub signed_in_at: Timestamp,
}

/// A change of the ConfigMap's data. `None` removes an entry.
pub type KnownPeopleUpdate = BTreeMap<String, Option<String>>;

impl KnownPeople {
    /// Reads the ConfigMap. A damaged entry gives no role, and its person's next sign-in replaces it.
    pub fn read(config_map: Option<&ConfigMap>) -> Self {
        let mut people = BTreeMap::new();
        for (key, text) in config_map.and_then(|it| it.data.as_ref()).into_iter().flatten() {
            if let Ok(person) = serde_json::from_str(text) {
                people.insert(key.clone(), person);
            }
        }
        KnownPeople(people)
    }

    /// Returns the people who were in a group when they last signed in.
    pub(super) fn in_group(&self, group: &str) -> impl Iterator<Item = &KnownPerson> {
        self.0.values().filter(move |person| person.groups.iter().any(|it| it == group))
    }

    /// Returns the change that records a sign-in under `key`, or `None` if the entry is current.
    ///
    /// `timeout` is the shortest sign-in timeout among the person's teams.
    pub fn decide_sign_in(&self, key: &str, person: &KnownPerson, timeout: Duration) -> Option<KnownPeopleUpdate> {
        let previous = self.0.get(key);
        if person.groups.is_empty() {
            return previous.map(|_| BTreeMap::from([(key.to_owned(), None)]));
        }
        if previous.is_some_and(|previous| previous.stands_for(person, timeout)) {
            return None;
        }

        let entry = person.render();
        let mut update = self.make_room(key, key.len() + entry.len());
        update.insert(key.to_owned(), Some(entry));
        Some(update)
    }

    /// Returns the removals that leave room for an entry. Those who have been away the longest go first.
    fn make_room(&self, new_key: &str, new_bytes: usize) -> KnownPeopleUpdate {
        let mut others: Vec<_> = self.0.iter().filter(|(key, _)| *key != new_key).collect();
        others.sort_by_key(|(_, person)| std::cmp::Reverse(person.signed_in_at));

        let mut bytes = new_bytes;
        let mut removals = BTreeMap::new();
        for (key, person) in others {
            bytes += key.len() + person.render().len();
            if bytes > MAX_BYTES {
                removals.insert(key.clone(), None);
            }
        }
        removals
    }
}

impl KnownPerson {
    /// Returns when the person loses the roles of their groups, unless they sign in before.
    pub(super) fn expiry(&self, timeout: Duration) -> Timestamp {
        self.signed_in_at.checked_add(timeout).unwrap_or(Timestamp::MAX)
    }

    /// Returns whether a later sign-in adds too little to be worth a write.
    fn stands_for(&self, later: &KnownPerson, timeout: Duration) -> bool {
        let age = later.signed_in_at.duration_since(self.signed_in_at).unsigned_abs();
        self.groups == later.groups && age <= timeout / RECORDS_PER_TIMEOUT
    }

    fn render(&self) -> String {
        json!(self).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_hours(24);

    fn person(user: &str, groups: &[&str], second: i64) -> KnownPerson {
        KnownPerson {
            user: user.to_owned(),
            groups: groups.iter().map(|group| (*group).to_owned()).collect(),
            signed_in_at: Timestamp::from_second(second).unwrap(),
        }
    }

    fn known(people: impl IntoIterator<Item = KnownPerson>) -> KnownPeople {
        KnownPeople(people.into_iter().map(|person| (person.user.clone(), person)).collect())
    }

    #[test]
    fn sign_in_is_recorded_only_if_it_is_news() {
        let people = known([person("jane", &["shop"], 0)]);
        let decide = |person: &KnownPerson| people.decide_sign_in(&person.user, person, DAY);

        assert_eq!(decide(&person("jane", &["shop"], 3600)), None);
        assert_eq!(decide(&person("guest", &[], 0)), None);
        assert_eq!(decide(&person("jane", &[], 1)), Some([("jane".to_owned(), None)].into()));
        for news in [person("jane", &["shop"], 3601), person("jane", &["blog"], 1), person("omar", &["shop"], 1)] {
            assert_eq!(decide(&news), Some([(news.user.clone(), Some(news.render()))].into()));
        }
    }

    #[test]
    fn full_record_forgets_who_has_been_away_the_longest() {
        let group = "g".repeat(MAX_BYTES / 3);
        let people = known([person("recent", &[&group], 2), person("former", &[&group], 1)]);

        let update = people.decide_sign_in("new", &person("new", &[&group], 3), DAY).unwrap();

        assert_eq!(Vec::from_iter(update.keys()), ["former", "new"]);
        assert_eq!(update["former"], None);
    }

    #[test]
    fn damaged_entry_gives_no_role() {
        let jane = person("jane", &["shop"], 0);
        let data = json!({"data": {"jane": jane.render(), "omar": "{"}});

        let people = KnownPeople::read(Some(&serde_json::from_value(data).unwrap()));

        assert_eq!(people, known([jane]));
    }
}
