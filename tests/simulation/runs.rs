//! Starts each simulation in a process of its own: libraries count what happens in a process, and choose by that.

use std::process::{Child, Command, Stdio};

use proglog::testing::simulation::failed_safety_check;
use tracing_subscriber::filter::LevelFilter;

use crate::entropy::simulate;
use crate::{
    access, bucket, cases, random_faults, registry, repairs, restoring, size_limits, standstills,
    transacting,
};

/// A summary of what the clients of a cluster were told, or what was wrong.
pub(crate) type Outcome = Result<String, String>;

/// Simulates a cluster with this seed.
type Simulation = fn(u64) -> Outcome;

/// All simulations by name.
const SIMULATIONS: [(&str, Simulation); 37] = [
    ("random faults", random_faults::live),
    ("cut-off leader", cases::cut_off_leader),
    ("bridge", cases::bridge),
    ("hung node", cases::hung_node),
    ("damaged leader", cases::damaged_leader),
    ("snapshot", cases::snapshot_over_membership),
    ("old disk", cases::old_disk),
    ("join during removal", cases::join_during_removal),
    ("half a change", cases::half_a_change),
    ("initial voter without disk", cases::initial_voter_without_disk),
    ("old WAL", standstills::old_wal),
    ("full disks", standstills::full_disks),
    ("lost large packets", standstills::lost_large_packets),
    ("blocked follower", standstills::blocked_follower),
    ("blocked leader", standstills::blocked_leader),
    ("transactions", transacting::failovers_and_snapshots),
    ("restored topic", restoring::faults_at_each_step),
    ("schema registry", registry::changes_on_all_nodes),
    ("revoked rights", access::revocations),
    ("repairs", repairs::cases::kinds_of_damage),
    ("repairs of compacted logs", repairs::cases::unequal_compaction),
    ("prevented repairs", repairs::cases::obstacles),
    ("repairs and power cuts", repairs::cases::power_cuts),
    ("damage of a stopped node", repairs::stopped::kinds_of_damage),
    ("segments that all nodes have lost", repairs::stopped::lost_everywhere),
    ("lost packs", repairs::stopped::lost_packs),
    ("random repairs", repairs::random::live),
    ("bursts", size_limits::cases::bursts),
    ("replaced leader", size_limits::cases::replaced_leader),
    ("random faults with a bucket", bucket::random_faults::live),
    ("new writer", bucket::cases::new_writer),
    ("late root", bucket::cases::late_root),
    ("deposed writer", bucket::cases::deposed_writer),
    ("outdated root", bucket::cases::outdated_root),
    ("replaced without the bucket", bucket::cases::replaced_nodes),
    ("missed eviction", bucket::cases::missed_eviction),
    ("evicted retry", bucket::cases::evicted_retry),
];

/// The environment variables by which a test tells another process what to simulate.
const NAME: &str = "PROGLOG_SIMULATION";
const SEED: &str = "PROGLOG_SIMULATION_SEED";

/// A simulation that is running.
pub(crate) struct Run {
    name: &'static str,
    seed: u64,
    process: Child,
}

impl Run {
    pub(crate) fn start(name: &'static str, seed: u64) -> Run {
        let program = std::env::current_exe().expect("this program");
        let process = Command::new(program)
            .args(["--exact", "runs::one_simulation", "--ignored", "--nocapture"])
            .envs([(NAME, name), (SEED, &seed.to_string())])
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn();
        Run { name, seed, process: process.expect("this program runs") }
    }

    /// Returns all that happened in the simulation.
    pub(crate) fn finish(self) -> String {
        let Run { name, seed, process } = self;
        let output = process.wait_with_output().expect("its output");
        let said = String::from_utf8_lossy(&output.stdout);
        let complaint = String::from_utf8_lossy(&output.stderr);
        let command = format!(
            "{NAME}='{name}' {SEED}={seed} cargo test --locked --features simulation --test simulation \
             one_simulation -- --ignored --nocapture"
        );
        assert!(
            output.status.success(),
            "{said}\n{complaint}\nThis command repeats the failure:\n{command}"
        );
        assert!(said.contains("1 passed"), "the filter matches no test\n{said}");
        let lines = said.lines().filter_map(|line| line.strip_prefix(PREFIX));
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// Marks the lines that a simulation prints.
const PREFIX: &str = "| ";

/// Prints something that happens in a simulation.
pub(crate) fn note(text: &str) {
    println!("{PREFIX}{text}");
}

/// `PROGLOG_TRACE=debug` shows what the nodes log.
#[test]
#[ignore = "other tests run it with the name of a simulation"]
fn one_simulation() {
    let name = std::env::var(NAME).expect("a name");
    let seed = std::env::var(SEED).expect("a seed").parse().expect("a number");
    if let Some(level) = std::env::var("PROGLOG_TRACE").ok().and_then(|l| l.parse().ok()) {
        let level: LevelFilter = level;
        tracing_subscriber::fmt().with_max_level(level).with_ansi(false).init();
    }
    // A runtime catches the panics of its tasks, so a failed assertion in a node might otherwise go unnoticed.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        failed_safety_check().inspect(|cause| eprintln!("Before that, {cause}"));
        std::process::exit(1);
    }));
    let (_, run) = SIMULATIONS.iter().find(|(known, _)| *known == name).expect("a simulation");
    match simulate(seed, || run(seed)) {
        Ok(summary) => note(&format!("{name}: {summary}")),
        Err(error) => panic!("{error}"),
    }
    // The oracles miss a wrong removal if the program has prevented it.
    assert_eq!(failed_safety_check(), None);
}
