//! Finds the nodes that run an older version than another one. That is normal during a rolling upgrade, so it doesn't
//! count as a problem for `--check`.

use crate::service::{ClusterInfo, ServerInfo};

/// The names of the nodes to upgrade. One whose version is unknown isn't among them.
pub(super) fn older_nodes(cluster: &ClusterInfo) -> Vec<&str> {
    let newest = newest(cluster).and_then(rank);
    let is_older = |server: &&ServerInfo| rank(server).is_some_and(|rank| Some(rank) < newest);
    cluster.servers.iter().filter(is_older).map(|server| server.name.as_str()).collect()
}

pub(super) fn advice(cluster: &ClusterInfo) -> Option<String> {
    let names = Some(older_nodes(cluster).join(", ")).filter(|names| !names.is_empty())?;
    let newest = &newest(cluster)?.version;
    Some(format!("the nodes run different versions: upgrade {names} to {newest}"))
}

fn newest(cluster: &ClusterInfo) -> Option<&ServerInfo> {
    cluster.servers.iter().max_by_key(|server| rank(server))
}

/// Orders versions by their numbers, and a release after its pre-releases.
fn rank(server: &ServerInfo) -> Option<(Vec<u64>, bool)> {
    let numbers = server.version.split(['-', '+']).next()?;
    let numbers = numbers.split('.').map(|number| number.parse().ok()).collect::<Option<_>>()?;
    Some((numbers, !server.version.contains('-')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_their_numbers() {
        for (versions, older) in [
            (["0.1.2", "0.1.2", ""], ""),
            (["0.1.9", "0.1.10", "0.1.2"], "ac"),
            (["0.2.0-rc.1", "0.2.0", "0.1.2"], "ac"),
            (["", "0.1.2", "0.2.0-rc.1"], "b"),
        ] {
            let server = |(name, version): (&str, &str)| ServerInfo {
                name: name.to_owned(),
                version: version.to_owned(),
                ..ServerInfo::default()
            };
            let servers = ["a", "b", "c"].into_iter().zip(versions).map(server).collect();
            let cluster = ClusterInfo { servers, ..ClusterInfo::default() };
            assert_eq!(older_nodes(&cluster).concat(), older, "{versions:?}");
            assert_eq!(advice(&cluster).is_some(), !older.is_empty());
        }
    }
}
