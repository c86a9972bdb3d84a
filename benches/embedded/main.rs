//! Measures the log against the least that any program has to do.
//!
//! A plain program with one file (the floor) and the log do each piece of work in turn, several times, so that a
//! machine whose speed changes slows both. The result is the ratio of the medians.
//!
//!     cargo bench --bench embedded                        all, 5 runs each
//!     cargo bench --bench embedded -- --runs 9 durable    those whose name has `durable`, 9 runs each
//!     cargo bench --bench embedded -- --json F            also writes the results to F, for programs
//!
//! `PROGLOG_BENCH_DIR` names a directory on the disk to measure. Each run that isn't bound by syncs writes 256 MiB, or
//! nearly 1 GiB for reading all records and for opening after a kill. `PROGLOG_BENCH_SCALE` multiplies these sizes.

mod floor;
mod opening;
mod report;
mod scale;
mod work;

use std::process::ExitCode;

use report::Figure;

fn main() -> ExitCode {
    report::run(|options| {
        let scratch = work::Scratch::new();
        let mut figures = Vec::new();
        for work in work::all() {
            if !work.name().contains(&options.filter) {
                continue;
            }
            let mut figure = Figure::new(work.name(), work.record_bytes, work.unit());
            let floor = || work.floor(&scratch);
            let ours = || work.ours(&scratch);
            figure.measure(options.runs, floor, ours);
            println!("{}", figure.row());
            figures.push(figure);
        }
        figures
    })
}
