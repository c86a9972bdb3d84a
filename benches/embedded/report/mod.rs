//! The table of a benchmark, for people and for programs.

mod options;
mod stolen;

pub(crate) use options::run;
use stolen::Ticks;

/// A row: one piece of work, and the rate of each run.
pub(crate) struct Figure {
    pub(crate) name: &'static str,
    pub(crate) record_bytes: usize,
    pub(crate) unit: &'static str,
    floor: Vec<f64>,
    ours: Vec<f64>,
    /// The share of the processors' time that the hypervisor gave to other machines, if known.
    stolen: Option<f64>,
}

impl Figure {
    pub(crate) fn new(name: &'static str, record_bytes: usize, unit: &'static str) -> Self {
        Figure { name, record_bytes, unit, floor: Vec::new(), ours: Vec::new(), stolen: None }
    }

    /// Measures the floor and the log in turn.
    pub(crate) fn measure(&mut self, runs: usize, floor: impl Fn() -> f64, ours: impl Fn() -> f64) {
        let begin = Ticks::now();
        for _ in 0..runs {
            self.floor.push(floor());
            self.ours.push(ours());
        }
        self.stolen = begin.and_then(|begin| begin.stolen_since());
    }

    pub(crate) fn ratio(&self) -> f64 {
        median(&self.ours) / median(&self.floor)
    }

    pub(crate) fn row(&self) -> String {
        format!(
            "{:34} {:>6} {:>13} {:>13} {:>6} {:>6.2}",
            self.name,
            self.record_bytes,
            human(median(&self.floor), self.unit),
            human(median(&self.ours), self.unit),
            self.stolen.map_or_else(|| "-".to_owned(), |share| format!("{:.0} %", share * 100.0)),
            self.ratio(),
        )
    }

    fn document(&self) -> serde_json::Value {
        serde_json::json!({
            "work": self.name, "record_bytes": self.record_bytes, "unit": self.unit,
            "floor": self.floor, "ours": self.ours, "ratio": self.ratio(), "stolen": self.stolen,
        })
    }
}

pub(crate) fn head() -> String {
    format!(
        "{:34} {:>6} {:>13} {:>13} {:>6} {:>6}",
        "work", "bytes", "floor", "proglog", "stolen", "ratio"
    )
}

pub(crate) fn json(figures: &[Figure]) -> String {
    let documents: Vec<_> = figures.iter().map(Figure::document).collect();
    serde_json::to_string_pretty(&documents).expect("JSON")
}

pub(crate) fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    if sorted.len().is_multiple_of(2) && middle > 0 {
        (sorted[middle - 1] + sorted[middle]) / 2.0
    } else {
        sorted.get(middle).copied().unwrap_or(f64::NAN)
    }
}

fn human(number: f64, unit: &str) -> String {
    let (scaled, prefix) = match number {
        n if n >= 1e9 => (n / 1e9, "G"),
        n if n >= 1e6 => (n / 1e6, "M"),
        n if n >= 1e3 => (n / 1e3, "k"),
        n => (n, ""),
    };
    format!("{scaled:.2} {prefix}{unit}")
}
