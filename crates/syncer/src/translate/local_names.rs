//! Renders the names that only a cluster's own CoreDNS can resolve: the platform's machine, and the cluster's published
//! names on a host that runs on that machine.
//!
//! They are further files in the ConfigMap of CoreDNS. The Corefile imports them, so the tenant can still edit it.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use allotment_api::hosts::is_within;
use allotment_core::nodes::{MACHINE_ADDRESS, MACHINE_NAME, SERVICE_DOMAIN};
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;

use crate::names::digest;

const COREFILE: &str = "Corefile";
/// CoreDNS imports the files in the order of their names, so no published wildcard hides the machine.
const MACHINE_FILE: &str = "machine.names";
const PUBLISHED_FILE: &str = "published.names";
/// A file without names. CoreDNS cannot import an empty one.
const HEADER: &str = "# The platform maintains this file.\n";
pub(crate) const IMPORT: &str = "import /etc/coredns/*.names";
/// The line of the default Corefile that gets the import. By default, a reload takes up to 45 seconds.
const RELOAD: &str = "\n    reload\n";
/// The end of the Corefile's line that changes with the names, and answers for no real name. CoreDNS reads the imported
/// files a second time for its checksum, so it would never load a change that falls between both reads.
const STAMP_END: &str = ".names.invalid\n";
const STAMP_START: &str = "    template IN TXT ";
/// CoreDNS compares each query with every name.
const MAX_NAMES: usize = 256;

/// The names of one cluster.
#[derive(Debug)]
pub(crate) struct LocalNames {
    pub(crate) has_machine: bool,
    /// The cluster IP of the ingress controller, if the published names lead to it.
    pub(crate) controller: Option<Ipv4Addr>,
    pub(crate) published: BTreeSet<String>,
}

impl LocalNames {
    /// Writes the files into the ConfigMap. That of a cluster which has never had such names stays as it is.
    pub(crate) fn apply(&self, config_map: &mut Value) {
        if !self.is_needed() && version(config_map).is_none() {
            return;
        }
        let machine = self.has_machine.then_some(MACHINE_NAME);
        let machine = render(MACHINE_ADDRESS, machine);
        let names = self.published.iter().map(String::as_str).filter(|name| needs_record(name)).take(MAX_NAMES);
        let published = self.controller.map_or_else(|| HEADER.to_owned(), |address| render(address, names));
        let version = digest(format!("{machine}{published}").as_bytes());
        let stamp = format!("{STAMP_START}{version}{STAMP_END}");
        config_map.set_entry("data", MACHINE_FILE, machine);
        config_map.set_entry("data", PUBLISHED_FILE, published);

        let current = corefile(config_map);
        if self.lack_import(config_map) {
            let with_import = current.replacen(RELOAD, &format!("\n    reload 2s 1s\n    {IMPORT}\n{stamp}"), 1);
            config_map.set_entry("data", COREFILE, with_import);
        } else if let Some(previous) = current.split_inclusive('\n').find(|line| is_stamp(line)) {
            let stamped = current.replacen(previous, &stamp, 1);
            config_map.set_entry("data", COREFILE, stamped);
        }
    }

    /// Returns whether the Corefile keeps these names from resolving.
    pub(crate) fn lack_import(&self, config_map: &Value) -> bool {
        self.is_needed() && !corefile(config_map).contains(IMPORT)
    }

    /// Returns the line that the Corefile needs so that CoreDNS loads every change of the names, if it lacks that line.
    pub(crate) fn missing_stamp(&self, config_map: &Value) -> Option<String> {
        let has_stamp = corefile(config_map).split_inclusive('\n').any(is_stamp);
        let line = format!("{STAMP_START}0{STAMP_END}");
        (self.is_needed() && !has_stamp).then(|| line.trim().to_owned())
    }

    /// Describes the names that a ConfigMap has, and that the host no longer allows.
    pub(crate) fn withdrawn_from(&self, config_map: &Value) -> Vec<&'static str> {
        let has_names = |file| config_map.entry("data", file).is_some_and(|text| text != HEADER);
        let mut withdrawn = Vec::new();
        if !self.has_machine && has_names(MACHINE_FILE) {
            withdrawn.push(MACHINE_NAME);
        }
        if self.controller.is_none() && has_names(PUBLISHED_FILE) {
            withdrawn.push("the cluster's published names");
        }
        withdrawn
    }

    fn is_needed(&self) -> bool {
        self.has_machine || self.controller.is_some()
    }
}

/// Returns a digest of the names in a ConfigMap, if it has their files.
pub(crate) fn version(config_map: &Value) -> Option<String> {
    let machine = config_map.entry("data", MACHINE_FILE)?;
    let published = config_map.entry("data", PUBLISHED_FILE).unwrap_or_default();
    Some(digest([machine, published, corefile(config_map)].concat().as_bytes()))
}

fn corefile(config_map: &Value) -> &str {
    config_map.entry("data", COREFILE).unwrap_or_default()
}

fn is_stamp(line: &str) -> bool {
    line.trim_start().starts_with(STAMP_START.trim_start()) && line.ends_with(STAMP_END)
}

/// Returns false for a name that clients resolve themselves, and for one that would hide a Service.
fn needs_record(name: &str) -> bool {
    let domain = name.strip_prefix("*.").unwrap_or(name);
    let is_plain = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || matches!(it, '.' | '-');
    !domain.is_empty()
        && domain.chars().all(is_plain)
        && !is_within(domain, "localhost")
        && !is_within(domain, SERVICE_DOMAIN)
        && !is_within(SERVICE_DOMAIN, domain)
}

fn render<'a>(address: Ipv4Addr, names: impl IntoIterator<Item = &'a str>) -> String {
    let line = |name: &str| format!("    match ^{}\\.$\n", name.replace('.', "\\.").replace('*', ".+"));
    let matches: String = names.into_iter().map(line).collect();
    // Without a pattern, a template would match every name.
    if matches.is_empty() {
        return HEADER.to_owned();
    }
    // The second template has no answer, so that a client does not use the name's public IPv6 address.
    format!(
        "{HEADER}template IN A {{\n{matches}    answer \"{{{{ .Name }}}} 5 IN A {address}\"\n    fallthrough\n}}\n\
         template IN AAAA {{\n{matches}    fallthrough\n}}\n"
    )
}

#[cfg(test)]
mod tests {
    use allotment_workloads::Kind;

    use super::*;
    use crate::translate::dns;

    fn default_config_map() -> Value {
        dns::objects("coredns").into_iter().find(|(kind, _)| *kind == Kind::ConfigMap).unwrap().1
    }

    #[test]
    fn one_line_of_the_corefile_changes_with_the_names() {
        let mut names = LocalNames { has_machine: true, controller: Some([10, 96, 0, 9].into()), published: [].into() };
        let mut config_map = default_config_map();
        names.apply(&mut config_map);
        let before = config_map.clone();
        names.apply(&mut config_map);
        assert_eq!(config_map, before);

        names.published.insert("shop.test".to_owned());
        names.apply(&mut config_map);
        let pairs = corefile(&before).split_inclusive('\n').zip(corefile(&config_map).split_inclusive('\n'));
        let changed: Vec<&str> = pairs.filter(|(old, new)| old != new).map(|(_, new)| new).collect();
        assert!(matches!(changed[..], [line] if is_stamp(line)), "{changed:?}");
    }

    #[test]
    fn tenant_can_add_the_missing_line_with_any_indentation() {
        let names = LocalNames { has_machine: true, controller: None, published: [].into() };
        let mut config_map = default_config_map();
        config_map.set_entry("data", COREFILE, format!(". {{\n\t{IMPORT}\n}}\n"));
        names.apply(&mut config_map);
        let line = names.missing_stamp(&config_map).unwrap();

        config_map.set_entry("data", COREFILE, format!(". {{\n\t{IMPORT}\n\t{line}\n}}\n"));
        names.apply(&mut config_map);
        assert_eq!(names.missing_stamp(&config_map), None);
        assert!(!corefile(&config_map).contains(&line), "the line now has the digest");
    }

    #[test]
    fn names_come_and_go_with_the_freedoms() {
        let tenant = LocalNames { has_machine: false, controller: None, published: ["shop.test".to_owned()].into() };
        let mut config_map = default_config_map();
        tenant.apply(&mut config_map);
        assert_eq!(config_map, default_config_map());

        let published = ["shop.test", "*.blog.test", "app.localhost", "*.local", "a.svc.cluster.local", "a b", ""];
        let published = published.map(str::to_owned).into();
        let owner = LocalNames { has_machine: true, controller: Some([10, 96, 0, 9].into()), published };
        owner.apply(&mut config_map);
        assert!(!owner.lack_import(&config_map));
        let file = config_map.entry("data", PUBLISHED_FILE).unwrap();
        let patterns: BTreeSet<&str> = file.lines().filter_map(|line| line.strip_prefix("    match ")).collect();
        assert_eq!(Vec::from_iter(patterns), [r"^.+\.blog\.test\.$", r"^shop\.test\.$"]);

        assert_eq!(tenant.withdrawn_from(&config_map).len(), 2);
        tenant.apply(&mut config_map);
        assert!(tenant.withdrawn_from(&config_map).is_empty());
    }
}
