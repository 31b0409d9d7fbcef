//! Finds the values that the shell offers for an argument. It changes nothing, and never starts a platform.

use allotment_api::tenancy::{Project, ProjectGroup};
use allotment_api::traits::KNOWN_TRAITS;

use crate::calls::nouns::Noun;
use crate::clusters::offers;
use crate::connection::{self, PlatformClient, Target};
use crate::teams::team_list;

/// The set of values that an argument takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The names of objects. The field is the singular of a [`Noun`].
    Names(&'static str),
    Versions,
    Traits,
    Contexts,
}

/// An argument that the user is typing, with the earlier flags that narrow its values.
#[derive(Debug)]
pub struct Query {
    pub source: Source,
    pub prefix: String,
    pub target: Target,
    pub namespace: Option<String>,
    pub purposes: Vec<String>,
}

impl Query {
    /// Returns the sorted values that start with the prefix. Errors result in fewer values.
    pub async fn candidates(&self) -> Vec<String> {
        let mut values = self.values().await.unwrap_or_default();
        if self.source == Source::Traits {
            values.extend(KNOWN_TRAITS.iter().map(|known| known.name.to_owned()));
        }
        // Bash inserts a value without quotes.
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._/:@+".contains(c);
        values.retain(|value| value.starts_with(&self.prefix) && value.chars().all(is_plain));
        values.sort_unstable();
        values.dedup();
        values
    }

    async fn values(&self) -> anyhow::Result<Vec<String>> {
        let connect = async || connection::discover(&self.target).await?.connect().await;
        match self.source {
            Source::Contexts => connection::context_names(&self.target),
            Source::Names(noun) => self.names(&connect().await?, noun).await,
            Source::Versions | Source::Traits => self.offered(&connect().await?).await,
        }
    }

    async fn names(&self, platform: &PlatformClient, noun: &str) -> anyhow::Result<Vec<String>> {
        let Some(noun) = Noun::find(noun) else { return Ok(Vec::new()) };
        let teams = match (noun.names(platform, Some(self.namespace(platform))).await, noun.singular) {
            (Ok(names), _) => return Ok(names.into_iter().map(|(_, name)| name).collect()),
            // A tenant cannot list these kinds, but knows its own objects.
            (Err(_), "namespace") => return Ok(vec![platform.namespace.clone()]),
            (Err(_), "team") => team_list::list::<Project>(platform).await?,
            (Err(_), "projectgroup") => team_list::list::<ProjectGroup>(platform).await?,
            (Err(error), _) => return Err(error.into()),
        };
        Ok(teams.into_iter().map(|team| team.name).collect())
    }

    async fn offered(&self, platform: &PlatformClient) -> anyhow::Result<Vec<String>> {
        let mut purposes = offers::list(platform, self.namespace(platform)).await?;
        purposes.retain(|purpose| self.purposes.is_empty() || self.purposes.contains(&purpose.name));
        let offers = purposes.into_iter().flat_map(|purpose| purpose.offers);
        Ok(offers
            .flat_map(|offer| if self.source == Source::Versions { offer.versions } else { offer.traits })
            .collect())
    }

    fn namespace<'a>(&'a self, platform: &'a PlatformClient) -> &'a str {
        self.namespace.as_deref().unwrap_or(&platform.namespace)
    }
}
