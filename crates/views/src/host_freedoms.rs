//! The freedoms of an owner's host, and what they would expose to other people.

use std::collections::BTreeSet;

use allotment_api::hosts::{Freedom, OwnerSettings};

use crate::format;

/// The items of one freedom that a line names.
const MAX_LISTED: usize = 8;

/// The things of the machine that a host's clusters use.
#[derive(Clone, Debug, Default)]
pub struct InUse {
    /// The host names that the platform has not generated.
    pub host_names: BTreeSet<String>,
    /// Each is `ADDRESS:PORT`.
    pub node_ports: BTreeSet<String>,
    pub directories: BTreeSet<String>,
}

/// The consequences of opening one host to tenants.
#[derive(Clone, Debug)]
pub struct Exposure {
    pub host: String,
    /// The settings with which the host will serve tenants.
    pub owner: OwnerSettings,
    pub in_use: InUse,
}

impl Exposure {
    pub fn summary(&self) -> String {
        format!(
            "Access for another person opens host {} to tenants. Its clusters lose each freedom that you do not keep, \
             and all people get those that you keep.",
            self.host
        )
    }

    /// Returns `kept` or `withdrawn`.
    pub fn fate(&self, freedom: Freedom) -> &'static str {
        if self.owner.keep.contains(&freedom) { "kept" } else { "withdrawn" }
    }

    /// Says what a freedom exposes, with the items that are in use.
    pub fn describe(&self, freedom: Freedom) -> String {
        let InUse { host_names, node_ports, directories } = &self.in_use;
        match freedom {
            Freedom::HostNames => with_items("any host name", host_names),
            Freedom::NodePorts => with_items("ports of this machine's loopback address", node_ports),
            Freedom::Machine => "the servers of this machine, also those on loopback".to_owned(),
            Freedom::Mounts => with_items("the mounted directories", directories),
            Freedom::Registry => {
                let address = self.owner.registry_port.map(|port| format!("localhost:{port}"));
                with_items("the images of the local registry", &address.into_iter().collect())
            }
            Freedom::NoQuota => "all CPU, memory and disk space of this machine".to_owned(),
            Freedom::PublishedNames => "the Ingresses and routes of all clusters".to_owned(),
        }
    }

    /// Renders the summary, a table of all freedoms, and the command that changes the choice.
    pub fn render(&self) -> String {
        let row = |it: &Freedom| vec![it.as_str().to_owned(), self.fate(*it).to_owned(), self.describe(*it)];
        let rows: Vec<Vec<String>> = Freedom::ALL.iter().map(row).collect();
        let table = format::table(&["FREEDOM", "STATE", "EXPOSES"], &rows);
        let command = format!("allot create host {} --keep FREEDOM,...", self.host);
        format!("{}\n\n{table}\n\nTo keep other freedoms, run `{command}`.", self.summary())
    }
}

fn with_items(what: &str, items: &BTreeSet<String>) -> String {
    if items.is_empty() {
        return what.to_owned();
    }
    let listed: Vec<&str> = items.iter().take(MAX_LISTED).map(String::as_str).collect();
    let omitted = items.len() - listed.len();
    let rest = if omitted > 0 { format!(" and {omitted} more") } else { String::new() };
    format!("{what}: {}{rest}", listed.join(", "))
}

/// Says whom a host serves, and with which freedoms. The subject of the phrase is the host.
pub fn describe(owner: &OwnerSettings) -> String {
    if !owner.serves_tenants {
        return "serves only the machine's owner, with every freedom".to_owned();
    }
    format!("serves tenants, with {}", describe_kept(owner))
}

/// Names the freedoms that remain on a host that is open to tenants.
pub(crate) fn describe_kept(owner: &OwnerSettings) -> String {
    let kept: Vec<&str> = Freedom::ALL.iter().filter(|it| owner.allows(**it)).map(|it| it.as_str()).collect();
    if kept.is_empty() {
        return "none of the owner's freedoms".to_owned();
    }
    format!("the owner's freedoms {}", kept.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_freedom_says_what_it_exposes() {
        let mut exposure = Exposure { host: "local".into(), owner: OwnerSettings::default(), in_use: InUse::default() };
        exposure.owner.keep = vec![Freedom::Registry];
        exposure.owner.registry_port = Some(5001);
        exposure.in_use.directories = (0..10).map(|number| format!("/src/{number}")).collect();
        assert!(Freedom::ALL.iter().all(|freedom| !exposure.describe(*freedom).is_empty()));
        let text = exposure.render().split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(text.contains("registry kept the images of the local registry: localhost:5001"), "{text}");
        assert!(text.contains("mounts withdrawn the mounted directories: /src/0, ") && text.contains("7 and 2 more"));
    }
}
