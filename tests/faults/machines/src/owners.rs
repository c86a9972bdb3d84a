//! The owners of the named logs, who send each call to any node over HTTP.

use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use serde_json::Value;

use crate::archive::records_of;
use crate::cluster::until;
use crate::http::{Connection, Reply};
use crate::log_owner::{Answer, CURSOR, Call, N_LOGS, Owner, summary};
use crate::network::{NAMES, address};
use crate::numbers::Numbers;
use crate::progress::Progress;

const N_THREADS: u64 = 4;

/// Short, so that many calls are repeated while their first attempt is still in flight.
const TIMEOUT: Duration = Duration::from_secs(2);

const JSON: &str = "Content-Type: application/json\r\n";

/// Owners that run until the clients are ended.
pub(crate) struct Owners(Vec<JoinHandle<Vec<Owner>>>);

impl Owners {
    pub(crate) fn start(progress: &Arc<Progress>, seed: u64) -> Owners {
        let start = |thread: u64| {
            let progress = Arc::clone(progress);
            let mut numbers = Numbers::new(seed ^ !thread);
            let mut owners =
                Vec::from_iter((thread..N_LOGS).step_by(N_THREADS as usize).map(Owner::new));
            thread::spawn(move || {
                let mut connections = NAMES.map(|_| None);
                while !progress.is_over() && progress.check_responses().is_ok() {
                    let owner = numbers.below(owners.len() as u64);
                    let server = numbers.below(NAMES.len() as u64);
                    let owner = &mut owners[owner as usize];
                    let server = server as usize;
                    let answer = send(&mut connections[server], server, owner, &owner.call);
                    if let Err(wrong) = owner.note(&answer, numbers.next()) {
                        progress.report_wrong_response(format!("{wrong} at {}", NAMES[server]));
                    }
                    if answer == Answer::Failed {
                        thread::sleep(Duration::from_millis(50));
                    }
                }
                owners
            })
        };
        Owners((0..N_THREADS).map(start).collect())
    }

    pub(crate) fn end(self) -> Vec<Owner> {
        self.0.into_iter().flat_map(|thread| thread.join().expect("no owner panics")).collect()
    }
}

/// Finishes the open calls, and checks that every node shows each log as its owner knows it.
pub(crate) fn check_all(mut owners: Vec<Owner>) -> Result<String, String> {
    let answer = |server, owner: &Owner, call: &Call| {
        until(&format!("{call:?} of {}", owner.name), || {
            match send(&mut None, server, owner, call) {
                Answer::Failed => Err("no response".to_owned()),
                answer => Ok(answer),
            }
        })
    };
    for owner in &mut owners {
        if !owner.is_settled() {
            owner.note(&answer(0, owner, &owner.call)?, 0)?;
        }
        for server in 0..NAMES.len() {
            owner.check(&answer(server, owner, &Call::Read)?)?;
        }
    }
    Ok(summary(owners.iter()))
}

fn send(connection: &mut Option<Connection>, server: usize, owner: &Owner, call: &Call) -> Answer {
    let open = || Connection::open(&address(server), TIMEOUT).ok();
    let Some(mut open) = connection.take().or_else(open) else { return Answer::Failed };
    match exchange(&mut open, owner, call) {
        Err(Failure::Transport) => Answer::Failed,
        Ok(answer) | Err(Failure::Response(answer)) => {
            *connection = Some(open);
            answer
        }
    }
}

enum Failure {
    Transport,
    Response(Answer),
}

/// The body of a successful response.
fn body(reply: io::Result<Reply>) -> Result<Value, Failure> {
    let Reply { status, body, .. } = reply.map_err(|_| Failure::Transport)?;
    let code = body["code"].as_str().unwrap_or_default();
    match status {
        ..300 => Ok(body),
        // A late truncation may come between two requests.
        410 | 503 | 507 => Err(Failure::Response(Answer::Failed)),
        500.. if matches!(code, "io" | "answer_lost") => Err(Failure::Response(Answer::Failed)),
        _ => Err(Failure::Response(Answer::Rejected(code.to_owned()))),
    }
}

fn exchange(connection: &mut Connection, owner: &Owner, call: &Call) -> Result<Answer, Failure> {
    let log = format!("/v1/logs/{}", owner.name);
    let id = owner.id.clone().unwrap_or_default();
    let mut send =
        |request: String, headers: &str, text: &str| body(connection.call(&request, headers, text));
    let offset = |body: Value, name| Answer::Offset(body[name].as_u64().unwrap_or(u64::MAX));
    Ok(match *call {
        Call::Create => {
            send(format!("PUT {log}"), JSON, r#"{"segment_bytes":1024}"#).map(|_| Answer::Done)?
        }
        Call::Append { first, n_records } => {
            let headers = format!(
                "X-Proglog-Producer: p\r\nX-Proglog-Sequence: {first}\r\nX-Proglog-Not-Before: {first}\r\n"
            );
            let lines =
                String::from_iter((first..first + n_records).map(|at| owner.value(at) + "\n"));
            offset(
                send(format!("POST {log}/records?split=lines&log_id={id}"), &headers, &lines)?,
                "first_offset",
            )
        }
        Call::SetCursor { from, to } => {
            let from = from.map_or("none".to_owned(), |from| from.to_string());
            let request = format!("PUT {log}/cursors/{CURSOR}?log_id={id}&expect_offset={from}");
            send(request, JSON, &format!(r#"{{"offset":{to}}}"#)).map(|_| Answer::Done)?
        }
        Call::Truncate { before } => {
            let request = format!("POST {log}/truncate?log_id={id}");
            offset(send(request, JSON, &format!(r#"{{"before":{before}}}"#))?, "lowest_offset")
        }
        Call::Delete => send(format!("DELETE {log}?log_id={id}"), "", "").map(|_| Answer::Done)?,
        Call::Read => {
            let about = send(format!("GET {log}"), "", "")?;
            let lowest = about["lowest_offset"].as_u64().unwrap_or(u64::MAX);
            let request = format!("GET {log}/records?offset={lowest}&limit=10000");
            let page = send(request, "Accept: application/json\r\n", "")?;
            let text = |value| String::from_utf8(value).unwrap_or_default();
            let values =
                records_of(&page).into_iter().map(|(_, record)| text(record.value)).collect();
            let cursor =
                send(format!("GET {log}/cursors"), "", "")?["cursors"][0]["offset"].as_u64();
            Answer::Log {
                id: about["log_id"].as_str().unwrap_or_default().to_owned(),
                lowest,
                values,
                cursor,
            }
        }
    })
}
