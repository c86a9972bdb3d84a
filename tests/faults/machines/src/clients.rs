//! Clients that append and read through any node, and note what they were told.

use std::process::Command;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use serde_json::json;

use crate::archive::records_of;
use crate::history::{Batch, Found, History, Response, Span};
use crate::http::{Connection, Reply};
use crate::needs;
use crate::network::{NAMES, address};
use crate::numbers::Numbers;
use crate::progress::Progress;
use crate::response::response_of;

/// How long clients wait for a response. Some wait for the nodes' last word.
const TIMEOUT: [u64; 4] = [1, 3, 10, 40];

/// How long a client waits after it was rejected or didn't reach a node.
const PAUSE: Duration = Duration::from_millis(50);

/// The type of a line of JSON for each record.
const LINES: &str = "application/x-ndjson";

/// Clients that run until they are ended.
pub(crate) struct Clients {
    pub(crate) progress: Arc<Progress>,
    running: Vec<JoinHandle<History>>,
}

impl Clients {
    pub(crate) fn start(n_writers: u64, n_readers: u64, seed: u64) -> Clients {
        let progress = Arc::new(Progress::new());
        let running = (0..n_writers + n_readers).map(|number| {
            let client = Client {
                number,
                server: number as usize % NAMES.len(),
                connection: None,
                numbers: Numbers::new(seed ^ (number << 32)),
                progress: Arc::clone(&progress),
                history: History::default(),
            };
            let work = match number.checked_sub(n_writers) {
                None => Client::write,
                Some(reader) if reader % 3 == 2 => Client::read_by_command,
                Some(_) => Client::read,
            };
            thread::spawn(move || client.work(work))
        });
        Clients { running: running.collect(), progress }
    }

    /// Ends all clients, and returns what they were told.
    pub(crate) fn end(self) -> History {
        self.progress.end_clients();
        let mut history = History::default();
        for client in self.running {
            history.extend(client.join().expect("no client panics"));
        }
        history
    }
}

struct Client {
    number: u64,
    /// The node that it asks, and its connection there.
    server: usize,
    connection: Option<Connection>,
    numbers: Numbers,
    progress: Arc<Progress>,
    history: History,
}

impl Client {
    /// Does the same again and again. Each time is told its number.
    fn work(mut self, work: fn(&mut Client, u64)) -> History {
        for number in 0.. {
            if self.progress.is_over() {
                break;
            }
            if self.numbers.one_in(50) {
                self.leave_server();
            }
            work(&mut self, number);
        }
        self.history
    }

    /// Asks another node from now on.
    fn leave_server(&mut self) {
        self.connection = None;
        self.server = self.numbers.below(NAMES.len() as u64) as usize;
    }

    /// Sends a request, and returns the complete response if there was one. Returns `None` if nothing was sent.
    fn ask(
        &mut self,
        request: impl FnOnce(&mut Connection) -> std::io::Result<Reply>,
    ) -> Option<(Span, Option<Reply>)> {
        if self.connection.is_none() {
            let timeout = Duration::from_secs(TIMEOUT[self.number as usize % TIMEOUT.len()]);
            self.connection = Connection::open(&address(self.server), timeout).ok();
        }
        let Some(connection) = &mut self.connection else {
            self.leave_server();
            thread::sleep(PAUSE);
            return None;
        };
        let begun = self.progress.now();
        let reply = request(connection).ok();
        let span = Span { begun, ended: self.progress.now() };
        if reply.as_ref().is_none_or(|reply| reply.status >= 500) {
            self.leave_server();
            thread::sleep(PAUSE);
        }
        Some((span, reply))
    }

    fn write(&mut self, number: u64) {
        let names_offset = self.number % 2 == 1;
        let batch = Batch {
            name: format!("{}.{number}", self.number),
            n_records: 1 + self.numbers.below(5),
            expected_offset: names_offset.then(|| self.progress.end()),
        };
        let query = batch.expected_offset.map(|offset| format!("?expect_offset={offset}"));
        let path = format!("/v1/records{}", query.unwrap_or_default());
        // The leader compresses only large rounds.
        let is_large = self.numbers.below(32) == 0;
        let n_bytes =
            if is_large { (20 << 10) / batch.n_records } else { self.numbers.of_any_size(9) };
        let lines = lines_of(&batch, n_bytes as usize);
        let post = |connection: &mut Connection| connection.post(&path, LINES, &lines);
        let Some((span, reply)) = self.ask(post) else { return };
        let response = reply.map_or(Response::Unknown, |reply| {
            response_of(&reply, &batch).unwrap_or_else(|| {
                self.progress
                    .report_wrong_response(format!("WRONG RESPONSE to {batch:?}: {reply:?}"));
                Response::Unknown
            })
        });
        match response {
            Response::Appended(first) => {
                self.progress.has_seen_end(first + batch.n_records);
                self.progress.acknowledge(span);
            }
            Response::Mismatch(next) => self.progress.has_seen_end(next),
            Response::Rejected | Response::Unknown => {}
        }
        self.history.append(batch, span, response);
    }

    /// Asks for the newest record with the command line, and so with the client library.
    fn read_by_command(&mut self, _: u64) {
        self.leave_server();
        let begun = self.progress.now();
        let output = Command::new("timeout")
            .arg("5")
            .arg(needs::proglog())
            .args(["read", "--offset=-1", "--format=%o", "--retry-for=0s", "--server"])
            .arg(format!("{}:8400", address(self.server)))
            .output()
            .expect("proglog runs");
        if output.status.success() {
            let last = String::from_utf8_lossy(&output.stdout).trim().parse::<u64>();
            let span = Span { begun, ended: self.progress.now() };
            // No record means an empty log, which ends where it was truncated.
            let end = last.map_or_else(|_| self.progress.truncated_before(), |last| last + 1);
            self.history.read(end, span, Found::Nothing);
        }
        thread::sleep(PAUSE);
    }

    /// Reads at the end of the log or close to it.
    fn read(&mut self, _: u64) {
        if self.numbers.one_in(5) {
            return self.read_end();
        }
        let limit = 1 + self.numbers.below(10);
        let first = (self.progress.end() + self.numbers.below(3)).saturating_sub(1);
        let path = format!("/v1/records?offset={first}&limit={limit}");
        let Some((span, Some(reply))) = self.ask(|connection| connection.get(&path)) else {
            return;
        };
        match reply.status {
            200 => {
                let mut next = first;
                for (offset, record) in records_of(&reply.body) {
                    self.history.read(offset, span, Found::Record(record.value));
                    next = offset + 1;
                }
                self.progress.has_seen_end(next);
                if next < first + limit {
                    self.history.read(next, span, Found::Nothing);
                }
            }
            416 => self.history.read(first, span, Found::Nothing),
            // The record was removed, or the node can't respond now.
            410 => {}
            500.. if reply.body["code"] != "corrupt" => {}
            _ => {
                self.progress.report_wrong_response(format!("WRONG RESPONSE to {path}: {reply:?}"))
            }
        }
    }

    /// Asks where the log ends.
    fn read_end(&mut self) {
        let server = NAMES[self.server];
        let end = self.progress.end();
        let asked = self.ask(|connection| connection.get("/v1/log"));
        let Some((span, Some(Reply { body, .. }))) = asked else { return };
        let Some(next) = body["next_offset"].as_u64() else { return };
        if next < end {
            let response =
                format!("STALE: the log had {end} records when {server} was asked: {body}");
            return self.progress.report_wrong_response(response);
        }
        self.progress.has_seen_end(next);
        self.history.read(next, span, Found::Nothing);
    }
}

/// A line of JSON for each record of a batch.
fn lines_of(batch: &Batch, n_bytes: usize) -> String {
    let text = |value: Vec<u8>| json!({"text": String::from_utf8_lossy(&value)});
    batch.values(n_bytes).into_iter().map(|value| format!("{}\n", text(value))).collect()
}
