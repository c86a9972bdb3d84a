//! Runs the program with the bucket's keys, and repeats a command for as long as the faults explain its failure.

use std::ffi::OsString;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::s3::set_aws_variables;

/// The codes that a faulty bucket or a failover may cause. Any other error is a fault of the program.
const TRANSIENT: [&str; 8] = [
    "bucket_unavailable",
    "unavailable",
    "no_leader",
    "catching_up",
    "deadline",
    "answer_lost",
    "outcome_unknown",
    "not_sent",
];

const PAUSE: Duration = Duration::from_millis(50);

#[derive(Clone)]
pub(crate) struct Commands {
    pub(crate) program: OsString,
    pub(super) env: Vec<(&'static str, String)>,
    /// How long anything may take that has to happen.
    pub(super) patience: Duration,
}

impl Commands {
    /// Runs a command once on `place`, which is a flag `--dir` or `--server`. Returns its output; or, if it fails, all
    /// that it printed.
    pub(crate) fn try_run(&self, place: &str, args: &[&str]) -> Result<String, String> {
        let mut command = Command::new(&self.program);
        set_aws_variables(&mut command, &self.env);
        command.args(args).args([place, "--output=json"]).stdin(Stdio::null());
        command.args(place.starts_with("--server").then_some("--retry-for=0s"));
        let output = command.output().expect("proglog runs");
        if !output.status.success() {
            let printed = String::from_utf8_lossy(&output.stdout);
            let last_line = printed.lines().last().unwrap_or_default();
            let error = String::from_utf8_lossy(&output.stderr);
            return Err(format!("{args:?} {place}, {}: {last_line}\n{error}", output.status));
        }
        String::from_utf8(output.stdout).map_err(|error| format!("{args:?} {place}: {error}"))
    }

    pub(crate) fn run(&self, place: &str, args: &[&str]) -> Result<String, String> {
        self.repeat(|| self.try_run(place, args))
    }

    pub(crate) fn json(&self, place: &str, args: &[&str]) -> Result<Value, String> {
        let printed = self.run(place, args)?;
        serde_json::from_str(&printed).map_err(|error| format!("{error}: {printed}"))
    }

    /// Repeats `attempt` while it fails with a transient error.
    pub(super) fn repeat<T>(
        &self,
        mut attempt: impl FnMut() -> Result<T, String>,
    ) -> Result<T, String> {
        let begun = Instant::now();
        loop {
            match attempt() {
                Err(error) if is_transient(&error) && begun.elapsed() < self.patience => {
                    thread::sleep(PAUSE);
                }
                result => return result,
            }
        }
    }

    /// Waits until `is_so`, and otherwise fails with `complaint`.
    pub(crate) fn until(
        &self,
        complaint: &str,
        mut is_so: impl FnMut() -> Result<bool, String>,
    ) -> Result<(), String> {
        let begun = Instant::now();
        while !is_so()? {
            if begun.elapsed() > self.patience {
                return Err(format!("{complaint} after {:?}", self.patience));
            }
            thread::sleep(PAUSE);
        }
        Ok(())
    }
}

fn is_transient(error: &str) -> bool {
    // A flush whose sweep has failed prints a status with this problem, and no code.
    error.contains("the bucket is unavailable")
        || TRANSIENT.iter().any(|code| error.contains(&format!("\"code\":\"{code}\"")))
}
