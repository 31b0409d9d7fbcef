//! Records a cluster's [`MachineAccess`], and applies its firewall in the router.
//!
//! A new router and a new gateway read the record, so they are never more open than their predecessors.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;

use allotment_api::nodes::MachineFirewall;
use allotment_core::nodes::MachineAccess;
use anyhow::{Context as _, Result};
use ipnet::Ipv4Net;
use serde_json::Value;

use super::network::{FIREWALL, Router};
use super::{host, layout};
use crate::assets::Assets;

const ACCESS: &str = "access.json";
/// nft cannot delete a table that does not exist.
const DELETE_RULES: &str = "add table machine; delete table machine";

pub(super) fn load(cluster: &Path) -> Result<MachineAccess> {
    Ok(layout::load(&cluster.join(ACCESS))?.unwrap_or_default())
}

pub(super) fn save(cluster: &Path, access: &MachineAccess) -> Result<()> {
    layout::save(&cluster.join(ACCESS), access)
}

/// Makes the router's rules match the record and the host's current addresses.
pub(super) async fn ensure_firewall(cluster: &Path, router: &Router, assets: &Assets) -> Result<()> {
    // Without nft, pasta does not run either, so Pods have no route to the host's network.
    let Some(nft) = assets.find_tool("nft") else { return Ok(()) };
    let record = cluster.join(FIREWALL);
    let rules = match load(cluster)?.firewall {
        Some(firewall) => render_rules(&firewall, router.ranges.pods, &own_addresses().await?),
        None if record.exists() => DELETE_RULES.to_owned(),
        None => return Ok(()),
    };
    if fs::read_to_string(&record).is_ok_and(|applied| applied == rules) {
        return Ok(());
    }
    // After a crash, the record must show neither the old rules nor that there are none.
    layout::write(&record, "")?;
    host::run(router.command(nft).arg(&rules)).await.context("nft cannot update the machine's firewall")?;
    layout::write(&record, &rules)
}

async fn own_addresses() -> Result<Vec<Ipv4Addr>> {
    let links = host::run(host::command("ip").args(["-json", "-4", "address", "show"])).await;
    let links: Vec<Value> = serde_json::from_str(&links.context("cannot list the addresses with ip from iproute2")?)?;
    let entries = links.iter().filter_map(|link| link["addr_info"].as_array()).flatten();
    Ok(entries.filter_map(|entry| entry["local"].as_str()?.parse().ok()).collect())
}

/// Renders one transaction. The rules match both directions of a connection that a Pod has opened, so they also end an
/// open one. They leave alone the connections of the host and of the nodes, which pull images.
fn render_rules(firewall: &MachineFirewall, pods: Ipv4Net, addresses: &[Ipv4Addr]) -> String {
    let mut rules = vec![format!("ct original ip saddr != {pods} accept")];
    for range in firewall.allowed_ranges.iter().filter_map(|range| range.parse::<Ipv4Net>().ok()) {
        rules.push(format!("ct original ip daddr {} accept", range.trunc()));
    }
    for port in firewall.allowed_ports.iter().filter_map(|port| u16::try_from(*port).ok()) {
        rules.push(format!("meta l4proto tcp ct original proto-dst {port} accept"));
    }
    for address in addresses {
        rules.push(format!("ct original ip daddr {address} meta l4proto tcp reject with tcp reset"));
        rules.push(format!("ct original ip daddr {address} reject"));
    }
    let mut script =
        format!("{DELETE_RULES}; add table machine; add chain machine pods {{ type filter hook forward priority 0; }}");
    script.extend(rules.iter().map(|rule| format!("; add rule machine pods {rule}")));
    script
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn text_of_a_range_never_reaches_nft() {
        let firewall = json!({"allowedPorts": [7444, -1], "allowedRanges": ["192.168.1.5/32", "::/0; flush ruleset"]});
        let pods = "10.192.0.0/19".parse().unwrap();
        let rules = render_rules(&serde_json::from_value(firewall).unwrap(), pods, &[[192, 168, 1, 5].into()]);
        assert_eq!(rules.matches("accept").count(), 3, "{rules}");
        assert!(!rules.contains("flush"), "{rules}");
    }
}
