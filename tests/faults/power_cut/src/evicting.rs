//! Power cuts of a server that evicts to a faulty bucket, amid the workload of `transactions`. The bucket keeps its
//! power. `bucket_checks` says what has to hold after each cut.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::bucket_checks::{Checks, Counts, FLAGS, FaultyBucket, Step};
use crate::device::{CutPlan, Device};
use crate::disk::Disk;
use crate::numbers::Numbers;
use crate::program::Program;
use crate::s3::Fault;
use crate::serve::{own_address, with_server};
use crate::transactions::commands::Source;
use crate::transactions::threads::Threads;
use crate::transactions::{Ledger, Plan};
use crate::work_on;

/// What the cut is meant for.
#[derive(Clone, Copy, Debug)]
enum Moment {
    /// The operations that follow a request to the bucket, such as a change of the catalog, or an eviction.
    After(Step),
    /// The recovery, and a writer's first cycle.
    Start,
}

/// The cuts of one disk.
const MOMENTS: [Moment; 8] = [
    Moment::After(Step::Root),
    Moment::After(Step::RootOfFlush),
    Moment::Start,
    Moment::After(Step::Increment),
    Moment::After(Step::Sweep),
    Moment::After(Step::Manifest),
    Moment::After(Step::Pack),
    Moment::After(Step::Sweep),
];

/// Without syncs of its own, the server must still sync what it uploads.
const POLICIES: [&str; 2] = ["never", "always"];

/// This is less than the time after which a server counts as stuck, so that the cause is reported.
const PATIENCE: Duration = Duration::from_secs(40);

/// One disk, with its server, its bucket and its workload.
struct Life {
    mount: PathBuf,
    program: Program,
    policy: &'static str,
    kafka: String,
    grpc: String,
    threads: Threads,
    checks: Checks,
}

impl Life {
    fn new(mount: &Path, policy: &'static str, seed: u64) -> Life {
        let keeps_plain_appends = policy == "always";
        let plan = Plan { seed, max_pause_ms: 20, abort_percent: 35, keeps_plain_appends };
        let bucket = FaultyBucket::start(seed, false);
        let program = Program { env: bucket.s3.env(), ..Program::new(mount) };
        let kafka = own_address(20_000);
        Life {
            mount: mount.to_owned(),
            threads: Threads::start(std::slice::from_ref(&kafka), plan, Ledger::default()),
            checks: Checks::new(bucket, program.binary.clone(), PATIENCE, keeps_plain_appends),
            program,
            policy,
            kafka,
            grpc: own_address(20_001),
        }
    }

    /// Runs a server until `clients` returns or the power is cut.
    fn serve(
        &mut self,
        device: &Device,
        clients: impl FnOnce(&mut Life) -> Result<(), String> + Send,
    ) -> Result<(), String> {
        let own = [
            format!("--fsync={}", self.policy),
            format!("--kafka-addr={}", self.kafka),
            format!("--grpc-addr={}", self.grpc),
            format!("--bucket={}", self.checks.bucket.url),
        ];
        let flags = Vec::from_iter(own.iter().map(String::as_str).chain(FLAGS));
        let served = with_server(&self.program.clone(), device, &flags, |_| clients(self))?;
        served.unwrap_or_else(|| unless_cut(Err("the server doesn't start".to_owned()), device))
    }

    fn begin(&mut self) -> Result<(), String> {
        self.threads.wait_for_commits(5, || false)?;
        self.checks.begin(&self.grpc, &self.threads.workload)
    }

    /// Checks a server that has started after a cut. Its flush fails if the cut has fenced it.
    fn check_running(&mut self) -> Result<(), String> {
        self.checks.check_all(&self.grpc, &self.threads.workload)?;
        self.checks.append(&self.grpc)?;
        self.checks.flush(&self.grpc, &self.threads.workload)
    }

    fn work(
        &mut self,
        moment: Moment,
        device: &Device,
        numbers: &mut Numbers,
    ) -> Result<(), String> {
        let after_ops = Some(numbers.of_any_size(8));
        let plan = CutPlan { after_ops, late_writes: numbers.one_in(2) };
        let Moment::After(step) = moment else {
            device.arm(plan);
            return self
                .serve(device, |life| life.threads.wait_for_commits(1000, || device.is_cut()));
        };
        let late = Fault::Late(Duration::from_millis(numbers.below(1000)));
        let fault = numbers.one_of(&[None, None, Some(Fault::LoseResponse), Some(late)]);
        self.serve(device, |life| {
            life.check_running()?;
            let armed = device.clone();
            life.checks.bucket.at(step, fault, move || armed.arm(plan));
            life.append_until_cut(step, device)
        })
    }

    fn append_until_cut(&mut self, step: Step, device: &Device) -> Result<(), String> {
        self.checks.commands.clone().until("the moment of the cut hasn't come", || {
            unless_cut(self.checks.try_append(&self.grpc), device)?;
            if step.needs_flush() {
                // A fault of the bucket or the cut may end it.
                let _ = self.checks.try_flush(&self.grpc);
            }
            Ok(device.is_cut())
        })
    }

    /// Checks what the cut has left, before a server appends to it.
    fn check_stopped(&self) -> Result<(), String> {
        let source = Source::directory(&self.program.binary, &self.program.dir);
        source.verify()?;
        source.show_to(&self.threads.workload)?;
        source.show_offsets_to(&self.threads.workload)?;
        self.threads.workload.ledger().check()?;
        self.checks.check_not_ahead_of(&self.program.dir)
    }

    fn conclude(&mut self) -> Result<(), String> {
        self.check_running()?;
        self.threads.conclude()?;
        self.checks.check_all(&self.grpc, &self.threads.workload)
    }

    fn run(&mut self, numbers: &mut Numbers) -> Result<(), String> {
        let (mount, seed) = (self.mount.clone(), numbers.next());
        let on = |disk, work: &mut dyn FnMut(&Device) -> Result<(), String>| {
            work_on(disk, &mount, seed, work)
        };
        let mut disk =
            on(Disk::empty(), &mut |device| self.serve(device, Life::begin))?.read(Disk::clone);
        for (round, moment) in MOMENTS.into_iter().enumerate() {
            let failed = |error| format!("in round {round}, {moment:?}:\n{error}");
            let worked = on(disk, &mut |device| self.work(moment, device, numbers));
            let left = worked.map_err(failed)?.read(|disk| disk.after_cut(numbers));
            disk = on(left, &mut |_| self.check_stopped()).map_err(failed)?.read(Disk::clone);
        }
        on(disk, &mut |device| self.serve(device, Life::conclude))?;
        self.checks.counts().check()
    }
}

/// A command may fail once the power is off.
fn unless_cut(result: Result<(), String>, device: &Device) -> Result<(), String> {
    result
        .or_else(|error| (device.is_cut() && !error.starts_with("LOST")).then_some(()).ok_or(error))
}

/// Cuts the power about `n_cuts` times, and prints what was checked.
pub(crate) fn cut_often(mount: &Path, n_cuts: u64, numbers: &mut Numbers) -> Result<(), String> {
    let n_disks = n_cuts.div_ceil(MOMENTS.len() as u64);
    let (mut counts, mut transactions) = (Counts::default(), Ledger::default().counts);
    for policy in POLICIES.into_iter().cycle().take(n_disks as usize) {
        let mut life = Life::new(mount, policy, numbers.next());
        life.threads.workload.ledger().counts = transactions;
        life.run(numbers)
            .map_err(|error| format!("with a bucket and --fsync {policy}, {error}"))?;
        counts = counts.plus(life.checks.counts());
        transactions = life.threads.workload.ledger().counts;
    }
    let n_cuts = n_disks * MOMENTS.len() as u64;
    println!(
        "{n_cuts} power cuts with a bucket on {n_disks} disks, {counts}: {transactions}; 0 lost, 0 wrong"
    );
    Ok(())
}
