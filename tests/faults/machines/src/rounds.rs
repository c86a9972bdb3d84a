//! Rounds: one fault after the other, each until the cluster continues without the node and then with it again.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::archive::Archive;
use crate::cluster::{Cluster, TIMEOUT, truncate};
use crate::fault::{Fault, Kind};
use crate::liveness;
use crate::network::{self, Loss, NAMES};
use crate::numbers::Numbers;
use crate::progress::Progress;

/// The longest time for which a fault lasts if appends continue.
const LONGEST_MS: u64 = 5000;

/// What is known of the rounds so far.
pub(crate) struct Rounds {
    n_of_kind: BTreeMap<Kind, u32>,
    archive: Archive,
    progress: Arc<Progress>,
    numbers: Numbers,
    /// When each fault began and ended, to be compared with the nodes' messages.
    report: File,
}

impl Rounds {
    pub(crate) fn new(dir: &Path, progress: Arc<Progress>, seed: u64) -> Result<Rounds, String> {
        let report = File::create(dir.join("rounds"));
        Ok(Rounds {
            n_of_kind: BTreeMap::new(),
            archive: Archive::default(),
            progress,
            numbers: Numbers::new(seed),
            report: report.map_err(|error| format!("no file for the rounds: {error}"))?,
        })
    }

    /// What nodes may have removed.
    pub(crate) fn take_archive(&mut self) -> Archive {
        std::mem::take(&mut self.archive)
    }

    /// Begins a fault, and sometimes another one, and heals them.
    pub(crate) fn run_one(&mut self, kinds: &[Kind], cluster: &mut Cluster) -> Result<(), String> {
        let first = Fault::choose(kinds, cluster, &mut self.numbers);
        let faults = [Some(first), first.choose_second(&mut self.numbers)];
        let faults: Vec<Fault> = faults.into_iter().flatten().collect();
        self.note(&format!("{faults:?}"));
        self.inject(cluster, &faults).map_err(|error| format!("{faults:?}: {error}"))?;
        self.note("is over");
        faults.iter().for_each(|one| *self.n_of_kind.entry(one.kind).or_default() += 1);
        Ok(())
    }

    fn inject(&mut self, cluster: &mut Cluster, faults: &[Fault]) -> Result<(), String> {
        for fault in faults {
            fault.begin(cluster, &mut self.numbers)?;
        }
        let begun = self.progress.now();
        // Short faults are as frequent as those in which another node is elected.
        let lasts_ms = self.numbers.of_any_size(13).min(LONGEST_MS);
        thread::sleep(Duration::from_millis(lasts_ms));
        if let [fault] = faults
            && !fault.kind.hits_all()
        {
            liveness::ready_nodes_serve()?;
            self.progress.wait_for_append(begun, TIMEOUT)?;
            if self.numbers.one_in(3) {
                self.truncate(fault.server);
            }
        }
        self.note("is healed");
        // A lost disk comes first, and needs the others.
        faults.iter().rev().try_for_each(|fault| fault.heal(cluster))?;
        self.progress.wait_for_append(self.progress.now(), TIMEOUT)?;
        let are_ready = match self.numbers.one_in(2) {
            true => liveness::all_catch_up(self.progress.end()),
            false => Ok(()),
        };
        // If they aren't, the messages may say why.
        cluster.check_messages().and(are_ready)
    }

    /// Removes old records, of which a node with a fault may still lack some.
    fn truncate(&mut self, faulty: usize) {
        let server = (faulty + 1 + self.numbers.below(2) as usize) % NAMES.len();
        let tried = self.archive.read_on(server);
        self.progress.will_truncate(self.archive.end());
        let tried = tried.and_then(|()| truncate(server, "/v1/log", self.archive.end()));
        // A node that is cut off from the leader can't do it.
        self.note(&format!("truncated before {}: {tried:?}", self.archive.end()));
    }

    /// Checks the harness itself: links that were cut have dropped something.
    pub(crate) fn check_links(&self) -> Result<(), String> {
        for (loss, kinds) in [
            (Loss::All, &[Kind::CutOff, Kind::Mute, Kind::Deaf][..]),
            (Loss::Large, &[Kind::LargePacketsLost]),
            (Loss::Calls, &[Kind::PortBlocked, Kind::CallsBlocked]),
        ] {
            let were_cut = kinds.iter().any(|kind| self.n_of_kind.contains_key(kind));
            if were_cut && network::n_dropped(loss)? == 0 {
                return Err(format!("{kinds:?}: links were cut, and all packets arrived"));
            }
        }
        Ok(())
    }

    fn note(&mut self, what: &str) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
        let _ = writeln!(self.report, "{now:.3} {:.3} {what}", self.progress.now().as_secs_f64());
    }
}

impl fmt::Display for Rounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kinds = self.n_of_kind.iter().map(|(kind, n)| format!("{n} {kind:?}"));
        write!(f, "{}", kinds.collect::<Vec<_>>().join(", "))
    }
}
