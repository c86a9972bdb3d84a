//! Runs `proglog serve` with several clients that append until the power is cut.

use std::io::{BufRead, BufReader, Read};
use std::process::ChildStdout;
use std::sync::Mutex;
use std::thread;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::connection::Connection;
use crate::device::Device;
use crate::numbers::Numbers;
use crate::program::{Ending, Program, check_end, end};

const N_CLIENTS: u64 = 4;

/// The arguments and the input of a run.
#[derive(Clone, Debug)]
pub(crate) struct Serve {
    pub(crate) round: u64,
    pub(crate) values_each: u64,
    pub(crate) segment_bytes: u64,
    pub(crate) fsync: &'static str,
}

/// Returns value `n` of a client.
pub(crate) fn value(round: u64, client: u64, n: u64) -> String {
    let padding = Numbers::new(round << 32 | client << 24 | n).below(300);
    format!("round {round} client {client} value {n} {}", "y".repeat(padding as usize))
}

impl Serve {
    pub(crate) fn choose(round: u64, fsync: &'static str, numbers: &mut Numbers) -> Serve {
        Serve {
            round,
            values_each: numbers.of_any_size(8),
            segment_bytes: numbers.one_of(&[1024, 4096, 16_384, 65_536]),
            fsync,
        }
    }

    /// Whether this round may have appended a record with this value.
    pub(crate) fn has_sent(&self, found: &str) -> bool {
        let numbers = found.split(' ').filter_map(|word| word.parse().ok());
        let [round, client, n] = numbers.collect::<Vec<u64>>()[..] else { return false };
        client < N_CLIENTS
            && n < self.values_each
            && found == value(round, client, n)
            && round == self.round
    }

    /// Returns the offsets that were acknowledged, with their values.
    pub(crate) fn run(
        &self,
        program: &Program,
        device: &Device,
    ) -> Result<Vec<(u64, String)>, String> {
        let segment_bytes = self.segment_bytes.to_string();
        let flags = ["--fsync", self.fsync, "--segment-bytes", &segment_bytes];
        let acknowledged = Mutex::new(Vec::new());
        with_server(program, device, &flags, |address| self.post_all(address, &acknowledged))?;
        Ok(acknowledged.into_inner().expect("no panic"))
    }

    fn post_all(&self, address: &str, acknowledged: &Mutex<Vec<(u64, String)>>) {
        thread::scope(|scope| {
            for client in 0..N_CLIENTS {
                scope.spawn(move || {
                    let Ok(mut connection) = Connection::open(address) else { return };
                    for n in 0..self.values_each {
                        let value = value(self.round, client, n);
                        let Some(offset) = post(&mut connection, &value) else { return };
                        acknowledged.lock().expect("no panic").push((offset, value));
                    }
                });
            }
        });
    }
}

/// An address that nobody else uses, so that it stays free between two servers.
pub(crate) fn own_address(port: u16) -> String {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    format!("127.{}.{middle}.{low}:{port}", 100 + high)
}

/// Runs `clients` against a server, which is killed when they are done or the power is cut. Returns `None` if the disk
/// has failed before the server listened.
pub(crate) fn with_server<T: Send>(
    program: &Program,
    device: &Device,
    flags: &[&str],
    clients: impl FnOnce(&str) -> T + Send,
) -> Result<Option<T>, String> {
    let mut command = program.command(&["serve", "--http-addr", "127.0.0.1:0"]);
    // This is a variable, so that one of the `flags` can override it.
    command.env("PROGLOG_GRPC_ADDR", "127.0.0.1:0");
    let mut child = command.args(flags).spawn().expect("the program runs");
    let mut stdout = BufReader::new(child.stdout.take().expect("a pipe"));
    let mut stderr = child.stderr.take().expect("a pipe");
    let (ended, complaint, result) = thread::scope(|scope| {
        let complaint = scope.spawn(move || {
            let mut complaint = String::new();
            stderr.read_to_string(&mut complaint).map(|_| complaint).expect("text")
        });
        let result = scope.spawn(|| {
            let result = address(&mut stdout).map(|address| clients(&address));
            device.is_over();
            result
        });
        let ended = end(&mut child, device, Ending::Kill);
        let killed = child.kill().map_err(|error| format!("can't kill it: {error}"));
        let complaint = complaint.join().expect("what it said");
        (ended.and(killed), complaint, result.join().expect("no panic"))
    });
    let status = child.wait().expect("an end");
    ended?;
    // Without a cut, the server was killed when the clients were done.
    check_end(status, &complaint, true)?;
    Ok(result)
}

/// Returns the HTTP address that the server prints.
fn address(stdout: &mut BufReader<ChildStdout>) -> Option<String> {
    let mut line = String::new();
    stdout.read_line(&mut line).ok()?;
    line.trim_end().rsplit_once(": http on ")?.1.split(", ").next().map(str::to_owned)
}

/// Appends a value, and returns its offset if there is a complete response with status 200.
fn post(connection: &mut Connection, value: &str) -> Option<u64> {
    let body = format!("{{\"record\":{{\"value\":\"{}\"}}}}", STANDARD.encode(value));
    let (status, response) = connection.call("POST /", "", &body).ok()?;
    response["offset"].as_u64().filter(|_| status == 200)
}
