//! Profiles by `perf`: where the processor time for one record goes, by system call and by crate or library.
//!
//! Inlined code counts for the crate of its caller. Threads of the kernel, which do a part of each sync, aren't
//! counted.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{self, Child, Command, Stdio};

/// Processor time between two samples. A prime, so that samples don't keep step with a timer.
const SAMPLE_NANOS: u32 = 250_007;

/// How many of the largest parts are shown, of the kernel's time and of the program's.
const N_PARTS: usize = 6;

/// A running `perf record`.
pub(crate) struct Recording {
    perf: Child,
    file: PathBuf,
}

impl Recording {
    /// Starts taking samples into a file in `dir`, and returns once `perf` is ready.
    pub(crate) fn start(dir: &Path) -> Recording {
        let file = dir.join("perf.data");
        // Samples whole processors: sampling single processes makes each switch between threads several times as slow.
        let mut perf = Command::new("perf")
            .args(["record", "--quiet", "--all-cpus", "-g", "--no-buildid", "--no-bpf-event"])
            .args(["--event", "cpu-clock", "--count", &SAMPLE_NANOS.to_string(), "--output"])
            .arg(&file)
            .args(["sh", "-c", "echo; exec cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("--profile needs perf (Debian: linux-perf)");
        let ready = perf.stdout.as_mut().expect("a pipe").read_exact(&mut [0]);
        ready.expect("--profile needs root, or kernel.perf_event_paranoid=0");
        Recording { perf, file }
    }

    /// Stops, and divides the time among `n_records`. Without `servers`, the profile is that of this process.
    pub(crate) fn finish(mut self, servers: &[u32], n_records: u64) -> Profile {
        // Waiting closes the input of `cat`, with which `perf` ends.
        assert!(self.perf.wait().expect("an end").success(), "perf record failed");
        let script = Command::new("perf")
            .args(["script", "--no-inline", "--fields", "pid,ip,sym,dso", "--input"])
            .arg(&self.file)
            .output()
            .expect("perf");
        assert!(script.status.success(), "{}", String::from_utf8_lossy(&script.stderr));
        let micros = f64::from(SAMPLE_NANOS) / 1e3 / n_records as f64;
        let own = [process::id()];
        let profiled = if servers.is_empty() { &own } else { servers };
        Profile::of(&String::from_utf8_lossy(&script.stdout), profiled, micros)
    }
}

/// Microseconds of processor time for one record.
#[derive(Debug, Default)]
pub(crate) struct Profile {
    kernel: Parts,
    program: Parts,
    /// The time of this process, if the profile is that of servers.
    clients: f64,
}

impl Profile {
    /// Reads what `perf script` prints: a paragraph for each sample, with the process and then its stack, innermost
    /// first.
    fn of(script: &str, profiled: &[u32], micros_per_sample: f64) -> Profile {
        let mut profile = Profile::default();
        for sample in script.split("\n\n") {
            let mut lines = sample.trim().lines();
            let Some(Ok(id)) = lines.next().map(|id| id.trim().parse::<u32>()) else { continue };
            let stack: Vec<Frame<'_>> = lines.filter_map(Frame::parse).collect();
            if profiled.contains(&id) {
                profile.add(&stack, micros_per_sample);
            } else if id == process::id() {
                profile.clients += micros_per_sample;
            }
        }
        profile
    }

    fn add(&mut self, stack: &[Frame<'_>], micros: f64) {
        match stack.first() {
            Some(top) if top.file.starts_with("[kernel") => {
                let cause = stack.iter().rev().find_map(Frame::kernel_entry);
                self.kernel.add(cause.unwrap_or("other"), micros);
            }
            top => self.program.add(top.map_or("other", Frame::owner), micros),
        }
    }
}

impl Display for Profile {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Profile { kernel, program, clients } = self;
        write!(f, "{} µs of processor time a record", figure(kernel.sum() + program.sum()))?;
        if *clients > 0.0 {
            write!(f, ", and {} in the clients", figure(*clients))?;
        }
        write!(f, "\n      kernel {kernel}\n      program {program}")
    }
}

/// Microseconds by the name of what took them.
#[derive(Debug, Default)]
struct Parts(BTreeMap<String, f64>);

impl Parts {
    fn add(&mut self, name: &str, micros: f64) {
        *self.0.entry(name.to_owned()).or_default() += micros;
    }

    fn sum(&self) -> f64 {
        self.0.values().fold(0.0, |sum, micros| sum + micros)
    }
}

impl Display for Parts {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut parts: Vec<_> = self.0.iter().collect();
        parts.sort_by(|a, b| b.1.total_cmp(a.1));
        let show = |(name, micros): &(&String, &f64)| format!("{name} {}", figure(**micros));
        let largest: Vec<String> = parts.iter().take(N_PARTS).map(show).collect();
        write!(f, "{}: {}", figure(self.sum()), largest.join(", "))
    }
}

fn figure(micros: f64) -> String {
    let n_decimals = [10.0, 1.0, 0.1].iter().filter(|bound| micros < **bound).count();
    format!("{micros:.n_decimals$}")
}

/// One function of a stack.
struct Frame<'a> {
    function: &'a str,
    /// The name of the program or library.
    file: &'a str,
}

impl<'a> Frame<'a> {
    /// Parses `ADDRESS FUNCTION (PATH)`.
    fn parse(line: &'a str) -> Option<Frame<'a>> {
        let (_, rest) = line.trim().split_once(' ')?;
        let (function, path) = rest.strip_suffix(')')?.rsplit_once(" (")?;
        Some(Frame { function, file: path.rsplit('/').next()? })
    }

    /// The name of the system call that begins with this function, or "page faults" for their handler.
    fn kernel_entry(&self) -> Option<&'a str> {
        // The entry of some calls only jumps to a function with another prefix, and isn't on the stack.
        let prefixes = ["__x64_sys_", "__arm64_sys_", "__se_sys_", "ksys_"];
        match self.function {
            "do_writev" => Some("writev"),
            name if name.ends_with("_page_fault") => Some("page faults"),
            name => prefixes.iter().find_map(|prefix| name.strip_prefix(prefix)),
        }
    }

    /// The crate of a function in Rust, and the file of any other.
    fn owner(&self) -> &'a str {
        let Some((start, _)) = self.function.split_once("::") else { return self.file };
        match start.rsplit(['<', '&', ' ']).next().unwrap_or(start) {
            "core" | "alloc" => "std",
            name => name,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_count_for_their_system_call_or_crate() {
        let in_kernel = "\tf1 copy ([kernel.kallsyms])\n\tf2 __x64_sys_read ([kernel.kallsyms])";
        let in_crate = "\ta1 <T as h2::Frame>::len (/bin/server)";
        let server = u32::MAX;
        let stranger = 0;
        let clients = process::id();
        let samples = [
            (server, in_kernel),
            (server, in_crate),
            (server, in_crate),
            (server, "\ta2 malloc (/lib/libc.so.6)"),
            (stranger, in_kernel),
            (clients, in_crate),
        ];
        let script = samples.map(|(id, stack)| format!(" {id} \n{stack}\n\n")).concat();
        assert_eq!(
            Profile::of(&script, &[server], 2.0).to_string(),
            "8.0 µs of processor time a record, and 2.0 in the clients\n      \
             kernel 2.0: read 2.0\n      program 6.0: h2 4.0, libc.so.6 2.0"
        );
    }
}
