//! Finds the quota that a cluster reaches first: its own, or that of its team.

use crate::team::Amounts;

/// The usage of one resource against the quota that leaves the least room.
pub struct Headroom<'a> {
    pub amounts: &'a Amounts,
    /// Whether `amounts` are those of all the team's clusters together.
    pub is_of_team: bool,
    /// The cluster's own usage, if it is known.
    pub of_cluster: Option<&'a Amounts>,
}

/// Compares the quotas for each resource that a cluster can use. Either list can be empty.
pub fn tightest<'a>(cluster: &'a [Amounts], team: &'a [Amounts]) -> Vec<Headroom<'a>> {
    let compare = |resource: &str| {
        let of_cluster = cluster.iter().find(|it| it.resource == resource);
        let team_limit = team.iter().find(|it| it.resource == resource && it.limit.is_some());
        let cluster_room = of_cluster.map_or(i128::MAX, room);
        match team_limit {
            Some(amounts) if room(amounts) < cluster_room => Some(Headroom { amounts, is_of_team: true, of_cluster }),
            _ => Some(Headroom { amounts: of_cluster?, is_of_team: false, of_cluster }),
        }
    };
    ["pods", "cpu", "memory", "storage"].into_iter().filter_map(compare).collect()
}

/// A higher limit can leave less room, because the team's other clusters use it too.
fn room(amounts: &Amounts) -> i128 {
    let used = amounts.used.map_or(0, |used| used.nanos());
    amounts.limit.map_or(i128::MAX, |limit| limit.nanos().saturating_sub(used))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cpu(text: &str) -> Vec<Amounts> {
        let Some((used, limit)) = text.split_once('/') else { return Vec::new() };
        vec![Amounts { resource: "cpu", used: used.parse().ok(), limit: limit.parse().ok() }]
    }

    #[test]
    fn quota_with_the_least_room_applies() {
        let cases = [
            ("220m/8", "480m/500m", "480m/500m"),
            ("1/8", "19/20", "19/20"),
            ("7/8", "7/20", "7/8"),
            ("1/8", "9/none", "1/8"),
            ("", "0/2", "0/2"),
            ("", "1/none", ""),
        ];
        for (cluster, team, expect) in cases {
            let cluster = cpu(cluster);
            let team = cpu(team);
            let found: String = tightest(&cluster, &team).iter().map(|it| it.amounts.to_string()).collect();
            assert_eq!(found, expect);
        }
    }
}
