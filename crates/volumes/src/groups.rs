//! Finds the claims that must share a node. The first Pod that mounts a node-local volume places it for good.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A claim whose content travels.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// Its name on hosts, which is the same in every place.
    pub name: String,
    /// `NAMESPACE/NAME` in its cluster.
    pub title: String,
    /// Its UID in its cluster.
    pub uid: String,
}

/// The claims that one transfer Pod mounts at the target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    pub claims: Vec<Claim>,
    #[serde(default)]
    pub placement: Placement,
}

/// The scheduling rules of a tenant's Pod, as a transfer Pod has them. They must never come from a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The labels that the rules of other transfer Pods select.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The JSON text of a Pod's spec with only `affinity` and `topologySpreadConstraints`. It is empty without rules.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub rules: String,
}

/// The properties of a claim that determine its group.
#[derive(Clone, Debug)]
pub struct ClaimUse {
    pub claim: Claim,
    /// Whether several nodes can mount the claim.
    pub is_multi_node: bool,
    /// The node for which its volume was provisioned.
    pub node: Option<String>,
}

/// A tenant's Pod that mounts claims.
#[derive(Clone, Debug)]
pub struct PodUse {
    /// The [`Claim::name`] of each.
    pub claims: Vec<String>,
    pub placement: Placement,
}

/// Puts each claim into one group.
pub fn group(claims: &[ClaimUse], pods: &[PodUse]) -> Vec<Group> {
    // Each claim has the number of its group, which is the index of that group's first claim.
    let mut numbers: Vec<usize> = (0..claims.len()).collect();
    let mounts = |pod: &PodUse, index: usize| pod.claims.contains(&claims[index].claim.name);
    for pod in pods {
        // A claim that several nodes can mount does not tie its Pods to one.
        let tied: Vec<usize> = (0..claims.len()).filter(|it| mounts(pod, *it) && !claims[*it].is_multi_node).collect();
        for pair in tied.windows(2) {
            merge(&mut numbers, pair[0], pair[1]);
        }
    }
    // The next Pod of an unused claim is unknown, but it has fitted the node that the claim has now.
    for (index, unused) in claims.iter().enumerate() {
        if unused.node.is_none() || pods.iter().any(|pod| mounts(pod, index)) {
            continue;
        }
        let is_neighbour = |other: &usize| *other != index && claims[*other].node == unused.node;
        if let Some(neighbour) = (0..claims.len()).find(is_neighbour) {
            merge(&mut numbers, index, neighbour);
        }
    }

    let mut groups = BTreeMap::<usize, Group>::new();
    for (index, number) in numbers.into_iter().enumerate() {
        let group = groups.entry(number).or_insert(Group { claims: Vec::new(), placement: Placement::default() });
        group.claims.push(claims[index].claim.clone());
        if claims[index].is_multi_node {
            continue;
        }
        // The group follows its first Pod that has rules. A Pod without any still has labels that others avoid.
        for pod in pods.iter().filter(|pod| mounts(pod, index)) {
            if group.placement.rules.is_empty() {
                group.placement = pod.placement.clone();
            }
        }
    }
    groups.into_values().collect()
}

/// Joins the groups of two claims.
fn merge(numbers: &mut [usize], one: usize, other: usize) {
    let kept = numbers[one].min(numbers[other]);
    let dropped = numbers[one].max(numbers[other]);
    for number in numbers.iter_mut().filter(|number| **number == dropped) {
        *number = kept;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Groups claims whose names are letters. An upper-case one is for several nodes, and a digit names the node.
    fn check(claims: &str, pods: &str, expected: &str) {
        let claim = |text: &str| ClaimUse {
            claim: Claim { name: text[..1].to_owned(), title: String::new(), uid: String::new() },
            is_multi_node: text.starts_with(char::is_uppercase),
            node: text.get(1..2).map(str::to_owned),
        };
        let pod =
            |text: &str| PodUse { claims: text.chars().map(String::from).collect(), placement: Placement::default() };
        let claims: Vec<ClaimUse> = claims.split(' ').map(claim).collect();
        let pods: Vec<PodUse> = pods.split(' ').map(pod).collect();
        let names = |group: &Group| group.claims.iter().map(|claim| claim.name.as_str()).collect::<String>();
        assert_eq!(group(&claims, &pods).iter().map(names).collect::<Vec<_>>().join(" "), expected);
    }

    #[test]
    fn claims_that_share_pods_share_a_group() {
        check("a b c d", "cd ab bc", "abcd");
        check("a1 b1", "a b", "a b");
        check("a b S", "aS bS", "a b S");
    }

    #[test]
    fn unused_claim_stays_with_the_claims_of_its_node() {
        check("a1 b2 c1 d2 e", "a", "ac bd e");
    }
}
