//! `proglog cluster`: shows the status of a Raft cluster, and changes its membership.

pub(super) mod hints;
pub(super) mod init;
mod recover;

use std::io::{self, Write};
use std::time::Duration;

use clap::{Args, Subcommand};
use jiff::Timestamp;
use serde_json::{Value, json};

use self::hints::not_done;
use self::init::InitArgs;
use self::recover::RecoverArgs;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, grouped, print_json, print_result};
use crate::cli::reporting::suggestions::fill_name;
use crate::cli::reporting::topic_notes::describe_restore;
use crate::cluster::{StoppedServer, parse_name};
use crate::error::StableCode;
use crate::service::{ClusterChange, ClusterInfo, ServerInfo, ServerRole};
use crate::text::rollback_status::RollbackStatus;
use crate::text::scrub_status::ScrubStatus;
use crate::text::time::now_us;
use crate::wire::v1::{GetHealthResponse, ServerHealth};

/// Where a server listens by default.
const DEFAULT_SERVER: &str = "localhost:8400";

const EXAMPLES: &str = "\
Examples:
  proglog cluster status                          the nodes and their problems
  proglog cluster status --server log-b:8400      as another node sees it
  proglog cluster add d                           promote a learner that was started with --join
  proglog cluster replace c                       after c came back with an empty disk
  proglog cluster remove d                        before d is switched off for good
  proglog cluster lead b                          transfer leadership to b
  proglog -d a cluster init --node-name a         bootstrap a one-node cluster that others can join
  proglog -d c cluster recover                    after quorum is permanently lost

Any node can be asked, by default the one at localhost:8400. `init`, `recover` and `forget` work on the
directory of a stopped node.";

const STATUS_DETAILS: &str = "\
Columns:
  NEXT OFFSET   that of the node's default log
  LAG           the leader's records that the node lacks, in all logs; exact only if you ask the leader
  BEHIND        the age of the oldest of those records
  CLOCK         how far the node's clock is ahead of the node that you ask
  HEARD         when the node last responded to the node that you ask
  SCRUBBED      when the node's last full scrub ended

A dash means that the value is unknown. --output json has more details, such as the ids of the nodes.";

/// Show the status of a Raft cluster, and change its membership
#[derive(Args, Clone, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ClusterArgs {
    #[command(subcommand)]
    command: ClusterCommand,
}

#[derive(Subcommand, Clone, Debug)]
enum ClusterCommand {
    /// Show all nodes and their problems; works without a leader
    #[command(after_long_help = STATUS_DETAILS)]
    Status {
        /// Exit with code 1 if there is a problem
        #[arg(long)]
        check: bool,

        #[command(flatten)]
        server: ServerArgs,
    },
    /// Promote a learner (a node started with --join) to a voter
    Add(ChangeArgs),
    /// Remove a node; a quorum of the remaining voters has to be running
    Remove(ChangeArgs),
    /// Replace a voter that lost its disk with the node that rejoined under its name
    Replace(ChangeArgs),
    /// Transfer leadership to another node
    Lead {
        /// The new leader's name [default: the most up-to-date voter]
        #[arg(value_parser = parse_name)]
        name: Option<String>,

        #[command(flatten)]
        server: ServerArgs,
    },
    Init(InitArgs),
    Recover(RecoverArgs),
    /// Release a node from a cluster that never finished bootstrapping
    Forget,
}

#[derive(Args, Clone, Debug)]
struct ChangeArgs {
    /// The node's name
    #[arg(value_parser = parse_name)]
    name: String,

    #[command(flatten)]
    server: ServerArgs,
}

pub(crate) fn run(
    args: ClusterArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let (server, change, mut done) = match args.command {
        ClusterCommand::Status { check, server } => return status(&server, check, context, out),
        ClusterCommand::Init(args) => return init::run(&args, context, out),
        ClusterCommand::Recover(args) => return recover::run(&args, context, out),
        ClusterCommand::Forget => return forget(context, out),
        ClusterCommand::Add(ChangeArgs { name, server }) => {
            (server, ClusterChange::Add(name.clone()), format!("{name} has a vote now"))
        }
        ClusterCommand::Remove(ChangeArgs { name, server }) => {
            let done =
                format!("{name} is removed: stop it, and don't start it with this directory again");
            (server, ClusterChange::Remove(name), done)
        }
        ClusterCommand::Replace(ChangeArgs { name, server }) => {
            (server, ClusterChange::Replace(name.clone()), format!("{name} has its vote back"))
        }
        ClusterCommand::Lead { name, server } => {
            let next = name.clone().unwrap_or_else(|| "another server".to_owned());
            (server, ClusterChange::Lead(name), format!("{next} leads now"))
        }
    };

    let server = server.client(DEFAULT_SERVER)?;
    if let ClusterChange::Remove(name) = &change {
        let before = server.call(server.client.cluster())?;
        done += &format!("; {}", quorum_without(name, &before));
    }

    server.call(server.client.change_cluster(change))?;
    print_result(out, context.output, &done, &json!({ "done": done }))?;
    Ok(Exit::Done)
}

/// Releases a node from a cluster that never finished bootstrapping.
fn forget(context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    let found = StoppedServer::inspect(&context.dir).map_err(|error| not_done(&error))?;
    let cluster = format!("{:016x}", found.membership.cluster);
    if !StoppedServer::forget(&context.dir)? {
        return Err(has_begun(&found, &cluster).into());
    }
    let dir = context.dir.display();
    let sentence = format!("{dir} belongs to no cluster any more; it was promised to {cluster}");
    print_result(out, context.output, &sentence, &json!({ "forgotten": cluster }))?;
    Ok(Exit::Done)
}

fn has_begun(found: &StoppedServer, cluster: &str) -> Failure {
    let n_records = found.offsets.end.0 - found.offsets.start.0;
    let message = format!(
        "cluster {cluster} has begun, and this node has {} of it: nothing was changed",
        counted(n_records, "record")
    );
    let hint = "`proglog cluster remove NAME` takes a node out of a cluster that has others; keep the directory until \
                that has succeeded";
    let name = found.membership.server.as_ref().map_or("NAME", |peer| &peer.name);
    Failure::new(StableCode::HasBegun, message).hint(fill_name(hint, name))
}

/// The quorum that remains once the node called `name` is removed.
fn quorum_without(name: &str, cluster: &ClusterInfo) -> String {
    let voters = cluster.servers.iter().filter(|server| server.role != ServerRole::Learner);
    let left: Vec<&str> =
        voters.map(|server| &server.name[..]).filter(|voter| *voter != name).collect();
    format!("{} of {} have to run now", left.len() / 2 + 1, left.join(", "))
}

fn status(
    server: &ServerArgs,
    check: bool,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let server = server.client(DEFAULT_SERVER)?;
    let cluster = server.call(server.client.cluster())?;
    let rollback = server.block_on(server.client.rollback_status()).ok();
    let reports = Reports(server.block_on(server.client.health_report()).unwrap_or_default());
    if context.is_json() {
        print_json(out, &to_json(&cluster, &reports, rollback.as_ref()))?;
    } else {
        context.print_status(out, |text| print(&cluster, &reports, rollback.as_ref(), text))?;
    }
    let has_problem = !cluster.problems.is_empty()
        || cluster.servers.iter().any(|server| server.problem.is_some());
    Ok(if check && has_problem { Exit::Failed } else { Exit::Done })
}

fn to_json(cluster: &ClusterInfo, reports: &Reports, rollback: Option<&RollbackStatus>) -> Value {
    let server = |server: &ServerInfo| {
        json!({
            "name": server.name,
            "id": format!("{:016x}", server.id),
            "role": server.role.as_str(),
            "http": server.http_address,
            "grpc": server.grpc_address,
            "external_grpc": server.external_grpc_address,
            "peers": server.peer_address,
            "version": server.version,
            "next_offset": server.next_offset.0,
            "lag_records": server.lag_records,
            "lag_ms": server.lag_ms,
            "disk_percent": server.disk_percent,
            "clock_ms": server.clock_ms,
            "silence_ms": server.silence.map(|silence| silence.as_millis() as u64),
            "problem": server.problem,
            "scrub": reports.of(server).map(ScrubStatus::from),
        })
    };

    json!({
        "cluster": format!("{:016x}", cluster.id),
        "seen_by": cluster.seen_by,
        "servers": cluster.servers.iter().map(server).collect::<Vec<_>>(),
        "problems": cluster.problems,
        "notes": reports.notes(cluster),
        "nodes_to_upgrade": older_nodes(cluster),
        "rollback": rollback,
    })
}

/// Prints a table of the nodes, then the problems.
fn print(
    cluster: &ClusterInfo,
    reports: &Reports,
    rollback: Option<&RollbackStatus>,
    out: &mut impl Write,
) -> io::Result<()> {
    // The rollback shares the first line, since scripts take each line below the table for a problem.
    let rollback = rollback.map(|status| format!("; a rollback {status}")).unwrap_or_default();
    writeln!(out, "cluster {:016x}, as {} sees it{rollback}", cluster.id, cluster.seen_by)?;

    let name = cluster.servers.iter().map(|server| server.name.len()).fold(4, usize::max);
    let version = cluster.servers.iter().map(|server| server.version.len()).fold(7, usize::max);
    writeln!(
        out,
        "\n{:name$}  ROLE      NEXT OFFSET        LAG  BEHIND  DISK     CLOCK  HEARD     SCRUBBED    {:version$}  CLIENTS AT",
        "NAME", "VERSION"
    )?;
    for server in &cluster.servers {
        writeln!(
            out,
            "{:name$}  {:8}  {:>11}  {:>9}  {:>6}  {:>4}  {:>8}  {:8}  {:10}  {:version$}  {}",
            server.name,
            server.role.as_str(),
            server.next_offset.0,
            or_dash(server.lag_records.map(grouped)),
            or_dash(server.lag_ms.map(|ms| format!("{} s", ms / 1000))),
            or_dash(server.disk_percent.map(|percent| format!("{percent} %"))),
            or_dash(server.clock_ms.map(clock)),
            heard(server.silence),
            or_dash(reports.scrubbed(server)),
            if server.version.is_empty() { "-" } else { &server.version },
            or_dash(server.grpc_address.clone()),
        )?;
    }

    let of_servers = cluster.servers.iter().filter_map(|server| {
        server.problem.as_ref().map(|problem| format!("{}: {problem}", server.name))
    });
    let problems = cluster.problems.iter().cloned().chain(of_servers);
    let notes = reports.notes(cluster).into_iter().map(|note| format!("note: {note}"));
    let problems: Vec<String> = problems.chain(advice(cluster)).chain(notes).collect();
    if !problems.is_empty() {
        writeln!(out)?;
    }
    for problem in problems {
        writeln!(out, "{problem}")?;
    }
    out.flush()
}

fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "-".to_owned())
}

/// How far a clock is ahead, in seconds. Less than a tenth is no difference.
fn clock(ahead_ms: i64) -> String {
    match ahead_ms / 100 {
        0 => "0 s".to_owned(),
        tenths => format!("{:+.1} s", tenths as f64 / 10.0),
    }
}

fn heard(silence: Option<Duration>) -> String {
    match silence {
        None => "never".to_owned(),
        Some(silence) if silence < Duration::from_secs(3) => "now".to_owned(),
        Some(silence) => format!("{} s ago", silence.as_secs()),
    }
}

// Finds the nodes that run an older version than another one. That is normal during a rolling upgrade, so it doesn't
// count as a problem for `--check`.

/// The names of the nodes to upgrade. One whose version is unknown isn't among them.
fn older_nodes(cluster: &ClusterInfo) -> Vec<&str> {
    let newest = newest(cluster).and_then(rank);
    let is_older = |server: &&ServerInfo| rank(server).is_some_and(|rank| Some(rank) < newest);
    cluster.servers.iter().filter(is_older).map(|server| server.name.as_str()).collect()
}

fn advice(cluster: &ClusterInfo) -> Option<String> {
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

// What the nodes report about their scrubs, repairs, certificates, safeguards and votes.

/// How long before its expiry a certificate gets a note. cert-manager and Let's Encrypt usually renew 30 days before.
const EXPIRY_NOTICE_SECONDS: i64 = 28 * 86_400;

#[derive(Debug, Default)]
struct Reports(GetHealthResponse);

impl Reports {
    fn of(&self, server: &ServerInfo) -> Option<&ServerHealth> {
        self.0.nodes.iter().find(|report| report.node_id == server.id)
    }

    /// How long ago the node's last full pass ended, for the table.
    fn scrubbed(&self, server: &ServerInfo) -> Option<String> {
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
    fn notes(&self, cluster: &ClusterInfo) -> Vec<String> {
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
            count => counted(count, "damaged segment"),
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::Offset;

    #[test]
    fn removing_a_node_reports_the_remaining_quorum() {
        let server =
            |name: &str, role| ServerInfo { name: name.to_owned(), role, ..ServerInfo::default() };
        let servers = vec![
            server("a", ServerRole::Leader),
            server("b", ServerRole::Follower),
            server("c", ServerRole::Follower),
            server("d", ServerRole::Learner),
        ];
        let cluster = ClusterInfo { servers, ..ClusterInfo::default() };
        assert_eq!(quorum_without("c", &cluster), "2 of a, b have to run now");
    }

    #[test]
    fn a_cluster_is_a_table_and_what_is_wrong() {
        let server =
            |name: &str, role, silence: Option<Duration>, problem: Option<&str>| ServerInfo {
                name: name.to_owned(),
                role,
                next_offset: Offset(1200),
                lag_records: silence.map(|silence| 1000 * silence.as_secs()),
                lag_ms: silence.map(|silence| silence.as_millis() as u64),
                disk_percent: silence.map(|_| 7),
                clock_ms: silence.map(|silence| -1250 * silence.as_secs() as i64),
                silence,
                version: silence
                    .map(|silence| format!("0.1.{}", 10 - silence.as_secs()))
                    .unwrap_or_default(),
                grpc_address: Some(format!("{name}:8400")),
                problem: problem.map(str::to_owned),
                ..ServerInfo::default()
            };
        let cluster = ClusterInfo {
            id: 10,
            seen_by: "log-a".to_owned(),
            servers: vec![
                server("log-a", ServerRole::Leader, Some(Duration::ZERO), None),
                server("log-b", ServerRole::Follower, Some(Duration::from_secs(9)), Some("slow")),
                server("c", ServerRole::Learner, None, None),
            ],
            problems: vec!["one more".to_owned()],
        };
        let mut out = Vec::new();
        print(&cluster, &Reports::default(), None, &mut out).expect("memory");
        let expected = "\
cluster 000000000000000a, as log-a sees it

NAME   ROLE      NEXT OFFSET        LAG  BEHIND  DISK     CLOCK  HEARD     SCRUBBED    VERSION  CLIENTS AT
log-a  leader           1200          0     0 s   7 %       0 s  now       -           0.1.10   log-a:8400
log-b  follower         1200      9,000     9 s   7 %   -11.2 s  9 s ago   -           0.1.1    log-b:8400
c      learner          1200          -       -     -         -  never     -           -        c:8400

one more
log-b: slow
the nodes run different versions: upgrade log-b to 0.1.10
";
        assert_eq!(String::from_utf8(out).expect("text"), expected);
    }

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
