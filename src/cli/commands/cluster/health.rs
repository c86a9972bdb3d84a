//! What the nodes report about their scrubs, repairs, certificates, safeguards and votes.

use jiff::Timestamp;

use crate::cli::reporting::topic_notes::describe_restore;
use crate::service::{ClusterInfo, ServerInfo, ServerRole};
use crate::text::scrub_status::ScrubStatus;
use crate::text::time::now_us;
use crate::wire::v1::{GetHealthResponse, ServerHealth};

/// How long before its expiry a certificate gets a note. cert-manager and Let's Encrypt usually renew 30 days before.
const EXPIRY_NOTICE_SECONDS: i64 = 28 * 86_400;

#[derive(Debug, Default)]
pub(super) struct Reports(pub(super) GetHealthResponse);

impl Reports {
    fn of(&self, server: &ServerInfo) -> Option<&ServerHealth> {
        self.0.nodes.iter().find(|report| report.node_id == server.id)
    }

    pub(super) fn scrub(&self, server: &ServerInfo) -> Option<ScrubStatus> {
        self.of(server).map(Into::into)
    }

    /// How long ago the node's last full pass ended, for the table.
    pub(super) fn scrubbed(&self, server: &ServerInfo) -> Option<String> {
        let report = self.of(server)?;
        let age_seconds =
            report.scrub_completed_us.map(|time| now_us().saturating_sub(time) / 1_000_000);
        Some(match age_seconds {
            _ if report.scrub_interval_seconds.is_none() => "off".to_owned(),
            None => "never".to_owned(),
            Some(seconds @ ..60) => format!("{seconds} s ago"),
            Some(seconds @ ..3600) => format!("{} min ago", seconds / 60),
            Some(seconds @ ..86_400) => format!("{} h ago", seconds / 3600),
            Some(seconds) => format!("{} d ago", seconds / 86_400),
        })
    }

    /// What the operator should know, although it doesn't count as a problem for `--check`.
    pub(super) fn notes(&self, cluster: &ClusterInfo) -> Vec<String> {
        let repairs = cluster.servers.iter().filter_map(|server| self.note_of_repairs(server));
        let restores = self.0.restores.iter().map(describe_restore);
        let expiries = cluster.servers.iter().flat_map(|server| self.notes_of_expiry(server));
        let safeguards = self.notes_of_safeguards(cluster);
        let learners = self.notes_of_learners(cluster);
        repairs.chain(expiries).chain(learners).chain(safeguards).chain(restores).collect()
    }

    /// Names the learners that stay without a vote until somebody promotes them, as the nodes of a restored cluster do.
    fn notes_of_learners(&self, cluster: &ClusterInfo) -> Vec<String> {
        let note = |server: &ServerInfo| {
            let name = &server.name;
            let stays =
                server.role == ServerRole::Learner && self.of(server)?.wants_vote == Some(false);
            // A node that has lost its disk is listed twice, until it replaces the voter of its name.
            let is_back =
                cluster.servers.iter().any(|other| other.name == *name && other.id != server.id);
            let command = if is_back { "replace" } else { "add" };
            stays.then(|| {
                format!(
                    "{name} is a learner, and nothing will promote it: \
                     to make it a voter, run `proglog cluster {command} {name}`"
                )
            })
        };
        cluster.servers.iter().filter_map(note).collect()
    }

    fn notes_of_expiry(&self, server: &ServerInfo) -> Vec<String> {
        let Some(report) = self.of(server) else { return Vec::new() };
        let now = Timestamp::now().as_second();
        let note = |flag: &str, expiry_seconds: Option<i64>| {
            let expiry = Timestamp::from_second(expiry_seconds?).ok()?;
            let expires = match expiry.as_second() - now {
                ..0 => "expired",
                0..EXPIRY_NOTICE_SECONDS => "expires",
                _ => return None,
            };
            Some(format!(
                "a certificate in the {flag} of {} {expires} at {expiry}: renew it, and check the intermediate certificates, too",
                server.name
            ))
        };
        let for_clients = note("--tls-cert", report.tls_cert_expiry_seconds);
        let for_peers = note("--peer-tls-cert", report.peer_tls_cert_expiry_seconds);
        for_clients.into_iter().chain(for_peers).collect()
    }

    fn note_of_repairs(&self, server: &ServerInfo) -> Option<String> {
        let segments = match self.of(server)?.n_repaired_segments {
            0 => return None,
            1 => "1 damaged segment".to_owned(),
            count => format!("{count} damaged segments"),
        };
        Some(format!(
            "{} has repaired {segments} since its start: check its disk, which may be failing",
            server.name
        ))
    }

    /// Names each node that lacks a safeguard which another one has, or the schema registry, which protects its topic.
    /// That is normal while they are turned on node by node.
    fn notes_of_safeguards(&self, cluster: &ClusterInfo) -> Vec<String> {
        let note = |server: &ServerInfo| {
            let own = self.of(server)?;
            let lacks = |has: fn(&ServerHealth) -> bool| !has(own) && self.0.nodes.iter().any(has);
            let lacking = [
                lacks(|node| node.has_tls).then_some("TLS"),
                lacks(|node| node.has_logins).then_some("logins"),
                lacks(|node| node.has_acl).then_some("an ACL"),
                lacks(|node| node.has_registry).then_some("--registry"),
            ];
            let lacking = Vec::from_iter(lacking.into_iter().flatten()).join(" and without ");
            (!lacking.is_empty()).then(|| {
                format!("{} serves clients without {lacking}, unlike other nodes: give all the same flags", server.name)
            })
        };
        cluster.servers.iter().filter_map(note).collect()
    }
}
