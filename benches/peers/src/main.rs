//! Compares the log and its server with others that do the same work: the embedded logs and stores okaywal, commitlog
//! and redb, and the servers of Redis, NATS and etcd.
//!
//! All do each piece of work in turn, several times, so that a machine whose speed changes slows all of them. The
//! results are medians of the runs.

mod embedded;
#[expect(dead_code, reason = "other benches call more of it")]
#[path = "../../embedded/floor.rs"]
mod floor;
mod outcome;
mod profile;
#[path = "../../embedded/scale.rs"]
mod scale;
mod servers;
mod table;

use std::path::PathBuf;
use std::process::ExitCode;

/// What to measure, and how often.
struct Options {
    runs: usize,
    filter: String,
    /// Whether each contender runs once more, for a profile.
    profiles: bool,
}

impl Options {
    fn parse(mut words: impl Iterator<Item = String>) -> Result<Options, String> {
        let mut options = Options { runs: 3, filter: String::new(), profiles: false };
        while let Some(word) = words.next() {
            match word.as_str() {
                "--runs" => {
                    let runs = words.next().and_then(|runs| runs.parse().ok());
                    options.runs = runs.filter(|runs| *runs > 0).ok_or("--runs needs a number")?;
                }
                "--profile" => options.profiles = true,
                flag if flag.starts_with('-') => return Err(format!("unknown flag {flag}")),
                filter => options.filter = filter.to_owned(),
            }
        }
        Ok(options)
    }

    /// Says for each round whether it is profiled. Such a round isn't timed, since sampling slows it down.
    fn rounds(&self) -> impl Iterator<Item = bool> {
        std::iter::repeat_n(false, self.runs).chain(self.profiles.then_some(true))
    }
}

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    if let [flag, http, grpc] = &words[..]
        && flag == servers::echo::FLAG
    {
        servers::echo::serve(http, grpc);
        return ExitCode::SUCCESS;
    }
    let options = match Options::parse(words.into_iter()) {
        Ok(options) => options,
        Err(message) => {
            eprintln!("{message}");
            return ExitCode::from(2);
        }
    };
    let parent =
        std::env::var_os("PROGLOG_BENCH_DIR").map_or_else(std::env::temp_dir, PathBuf::from);
    let scratch = parent.join(format!("proglog-peers-{}", std::process::id()));
    println!("{}", table::head());
    let mut tally = table::Tally::default();
    embedded::measure(&options, &scratch, &mut tally);
    servers::measure(&options, &scratch, &mut tally);
    let _ = std::fs::remove_dir_all(&scratch);
    if tally.is_empty() {
        eprintln!("no row with a peer has `{}` in its name", options.filter);
        return ExitCode::FAILURE;
    }
    println!("the floor is a plain file, or for servers one that stores and replicates nothing");
    println!("{tally}");
    ExitCode::SUCCESS
}
