//! The table: for each piece of work the floor, the best peer, proglog, and who is ahead.

use std::fmt::{self, Display, Formatter};

use crate::outcome::{Outcome, median};
use crate::profile::Profile;

/// What somebody did in all runs of a piece of work.
pub(crate) struct Contender {
    pub(crate) name: &'static str,
    outcomes: Vec<Outcome>,
    profile: Option<Profile>,
}

impl Contender {
    pub(crate) fn new(name: &'static str) -> Contender {
        Contender { name, outcomes: Vec::new(), profile: None }
    }

    /// Adds a run, if the contender took part in it. The times of a profiled run are discarded.
    pub(crate) fn add(&mut self, outcome: Option<Outcome>) {
        match outcome {
            Some(Outcome { profile: Some(profile), .. }) => self.profile = Some(profile),
            timed => self.outcomes.extend(timed),
        }
    }
}

/// One piece of work.
pub(crate) struct Row {
    pub(crate) name: String,
    pub(crate) record_bytes: usize,
    /// The rates of a plain program, or of a server that stores nothing.
    pub(crate) floor: Vec<f64>,
    /// The runs of that server, and those of a plain file that syncs each record.
    pub(crate) echo: Vec<Outcome>,
    pub(crate) file: Vec<Outcome>,
    pub(crate) peers: Vec<Contender>,
    pub(crate) ours: Contender,
}

/// How many lines proglog wins.
#[derive(Default)]
pub(crate) struct Tally {
    n_first: u32,
    n_even: u32,
    n_lines: u32,
}

impl Tally {
    pub(crate) fn is_empty(&self) -> bool {
        self.n_lines == 0
    }
}

impl Display for Tally {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Tally { n_first, n_even, n_lines } = self;
        write!(f, "of {n_lines} lines proglog is first in {n_first}, and {n_even} are even")
    }
}

/// What a line compares.
#[derive(Clone, Copy)]
enum Measure {
    Rate,
    Quantile(f64),
    /// One of [`Outcome::cpu_times`].
    CpuTime(usize),
}

impl Measure {
    /// The value of each run; none if it wasn't measured.
    fn of(self, outcomes: &[Outcome]) -> Vec<f64> {
        let value = |outcome: &Outcome| match self {
            Measure::Rate => Some(outcome.rate),
            Measure::Quantile(share) => outcome.quantile(share).map(|time| time.as_secs_f64()),
            Measure::CpuTime(which) => outcome.cpu_times.map(|times| times[which]),
        };
        outcomes.iter().filter_map(value).collect()
    }

    /// How many times better `value` is than `other`.
    fn ratio(self, value: f64, other: f64) -> f64 {
        match self {
            Measure::Rate => value / other,
            Measure::Quantile(_) | Measure::CpuTime(_) => other / value,
        }
    }

    fn show(self, value: f64) -> String {
        match self {
            _ if value.is_nan() => String::new(),
            Measure::Rate if value >= 1e6 => format!("{:.2} M/s", value / 1e6),
            Measure::Rate if value >= 1e3 => format!("{:.1} k/s", value / 1e3),
            Measure::Rate => format!("{value:.0} /s"),
            Measure::Quantile(_) if value >= 1e-3 => format!("{:.2} ms", value * 1e3),
            Measure::Quantile(_) => format!("{:.0} µs", value * 1e6),
            Measure::CpuTime(_) => format!("{:.0} ns", value * 1e9),
        }
    }
}

pub(crate) fn head() -> String {
    line(["work", "bytes", "floor", "best peer", "proglog", "ratio", "first"])
}

fn line(cells: [&str; 7]) -> String {
    let [name, bytes, floor, peer, ours, ratio, first] = cells;
    format!("{name:42} {bytes:>6} {floor:>11} {peer:>22} {ours:>11} {ratio:>6}  {first}")
}

impl Row {
    /// Prints the rate, and the times of single calls and the profiles if they were measured.
    pub(crate) fn print(&self, tally: &mut Tally) {
        let floor = Measure::Rate.show(median(&self.floor));
        self.print_line([&self.name, &self.record_bytes.to_string(), &floor], Measure::Rate, tally);
        self.print_line(["  half of the calls within", "", ""], Measure::Quantile(0.5), tally);
        self.print_line(["  99 % of them within", "", ""], Measure::Quantile(0.99), tally);
        let tail = Measure::Quantile(0.999);
        self.print_line(
            ["  99.9 % of them within", "", &tail.show(median(&tail.of(&self.file)))],
            tail,
            tally,
        );
        // These lines explain a rate, so they don't count.
        let uncounted = &mut Tally::default();
        self.print_line(
            ["  processor time of the caller, a record", "", ""],
            Measure::CpuTime(0),
            uncounted,
        );
        self.print_line(
            ["  with that of background threads", "", ""],
            Measure::CpuTime(1),
            uncounted,
        );
        self.print_user_time();
        for contender in self.peers.iter().chain([&self.ours]) {
            if let Some(profile) = &contender.profile {
                println!("    {}: {profile}", contender.name);
            }
        }
    }

    /// The ratio is proglog's time to the echo's.
    fn print_user_time(&self) {
        let micros =
            |outcomes: &[Outcome]| Vec::from_iter(outcomes.iter().map(|run| run.user_time * 1e6));
        let echo = micros(&self.echo);
        let ours = micros(&self.ours.outcomes);
        let ratios = Vec::from_iter(ours.iter().zip(&echo).map(|(ours, echo)| ours / echo));
        if !ratios.is_empty() {
            let [echo, ours] = [echo, ours].map(|times| format!("{:.1} µs", median(&times)));
            let ratio = format!("{:.2}", median(&ratios));
            println!(
                "{}",
                line(["  user time of the server, a record", "", &echo, "", &ours, &ratio, ""])
            );
        }
    }

    fn print_line(&self, [name, bytes, floor]: [&str; 3], measure: Measure, tally: &mut Tally) {
        let ours = measure.of(&self.ours.outcomes);
        if ours.is_empty() {
            return;
        }
        let show = |values: &[f64]| measure.show(median(values));
        let peers = self.peers.iter().map(|peer| (peer.name, measure.of(&peer.outcomes)));
        let peers = peers.filter(|(_, values)| !values.is_empty());
        let best = peers.max_by(|a, b| measure.ratio(median(&a.1), median(&b.1)).total_cmp(&1.0));
        let Some((peer, theirs)) = best else {
            let peer = if self.peers.is_empty() { "-" } else { "none installed" };
            println!("{}", line([name, bytes, floor, peer, &show(&ours), "", ""]));
            return;
        };
        // Runs that followed each other met the same machine.
        let ratios: Vec<f64> =
            ours.iter().zip(&theirs).map(|(ours, theirs)| measure.ratio(*ours, *theirs)).collect();
        let is_ahead = ratios.iter().all(|ratio| *ratio > 1.0);
        let is_behind = ratios.iter().all(|ratio| *ratio < 1.0);
        let first = if is_ahead {
            "proglog"
        } else if is_behind {
            peer
        } else {
            "even"
        };
        tally.n_lines += 1;
        tally.n_first += u32::from(is_ahead);
        tally.n_even += u32::from(!is_ahead && !is_behind);
        let peer = format!("{peer} {}", show(&theirs));
        let ratio = format!("{:.2}", median(&ratios));
        println!("{}", line([name, bytes, floor, &peer, &show(&ours), &ratio, first]));
    }
}
