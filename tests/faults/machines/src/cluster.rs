//! The three nodes together, as a person who runs them sees them.

use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::Value;

use crate::archive::Archive;
use crate::device::Health;
use crate::history::Records;
use crate::http::{Connection, Reply};
use crate::needs;
use crate::network::{NAMES, address};
use crate::numbers::Numbers;
use crate::server::Server;

/// How long anything may take that has to happen.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// The nodes of a cluster.
pub(crate) struct Cluster {
    pub(crate) servers: Vec<Server>,
}

/// Retries until it succeeds.
///
/// # Errors
/// It didn't in time; with its last error.
pub(crate) fn until<T>(
    what: &str,
    mut attempt: impl FnMut() -> Result<T, String>,
) -> Result<T, String> {
    let begun = Instant::now();
    loop {
        match attempt() {
            Ok(done) => return Ok(done),
            Err(error) if begun.elapsed() > TIMEOUT => {
                return Err(format!("{what}: not within {TIMEOUT:?}: {error}"));
            }
            Err(_) => thread::sleep(Duration::from_millis(50)),
        }
    }
}

/// Asks a node for something that it has to have.
pub(crate) fn get(number: usize, path: &str) -> Result<Value, String> {
    ask(number, path, |connection| connection.get(path))
}

fn ask(
    number: usize,
    path: &str,
    request: impl FnOnce(&mut Connection) -> std::io::Result<Reply>,
) -> Result<Value, String> {
    let connection = Connection::open(&address(number), Duration::from_secs(20));
    let reply = connection.and_then(|mut connection| request(&mut connection));
    let reply = reply.map_err(|error| format!("{}: {error}", NAMES[number]))?;
    if reply.status == 200 {
        return Ok(reply.body);
    }
    Err(format!("{} responds to {path} with {}: {}", NAMES[number], reply.status, reply.body))
}

impl Cluster {
    /// Bootstraps a cluster on empty disks, and waits until it takes requests.
    pub(crate) fn bootstrap(dir: &Path) -> Result<Cluster, String> {
        let servers = (0..NAMES.len()).map(|number| Server::new(number, dir));
        let mut cluster = Cluster { servers: servers.collect::<Result<_, _>>()? };
        cluster.start_all()?;
        cluster.wait_until_ready()?;
        Ok(cluster)
    }

    pub(crate) fn start_all(&mut self) -> Result<(), String> {
        self.servers.iter_mut().try_for_each(|server| server.start(None))
    }

    /// From now on no disk syncs anything. The nodes are paused meanwhile, so that none has promised more to another
    /// one than its disk holds.
    pub(crate) fn pretend_to_sync(&self) -> Result<(), String> {
        self.servers.iter().try_for_each(|server| server.signal(Signal::STOP))?;
        self.servers.iter().for_each(Server::pretend_to_sync);
        self.servers.iter().try_for_each(|server| server.signal(Signal::CONT))
    }

    pub(crate) fn change_all_disks(&self, health: Health) -> Result<(), String> {
        self.servers.iter().try_for_each(|server| server.change_health(health))
    }

    /// Cuts the power of all machines at once.
    pub(crate) fn cut_power(&mut self, numbers: &mut Numbers) -> Result<(), String> {
        self.servers.iter_mut().try_for_each(Server::kill)?;
        self.servers.iter_mut().try_for_each(|server| server.cut_power(numbers))
    }

    /// Waits until all nodes take requests and have what was committed some seconds ago.
    pub(crate) fn wait_until_ready(&self) -> Result<(), String> {
        (0..NAMES.len()).try_for_each(|number| {
            until(&format!("{} is ready", NAMES[number]), || get(number, "/readyz").map(drop))
        })
    }

    /// The node that leads, if there is one.
    pub(crate) fn leader(&self) -> Option<usize> {
        (0..NAMES.len()).find(|number| {
            get(*number, "/v1/log").is_ok_and(|about| about["role"].as_str() == Some("leader"))
        })
    }

    /// Gives the vote of a node that has lost its disk to the one that came back under its name.
    pub(crate) fn replace(&self, number: usize) -> Result<(), String> {
        until(&format!("{} is a learner", NAMES[number]), || {
            let role = get(number, "/v1/log")?["role"].clone();
            if role == "learner" { Ok(()) } else { Err(format!("it is a {role}")) }
        })?;
        until("it gets the vote", || {
            run(&["cluster", "replace", NAMES[number], "--server", &all_servers()]).map(drop)
        })
    }

    /// Replaces a node whose directory can't be used any more. The others may have fenced it.
    pub(crate) fn replace_disk(&mut self, number: usize) -> Result<(), String> {
        self.servers[number].lose_disk()?;
        self.servers[number].start(None)?;
        self.replace(number)?;
        self.servers.iter_mut().for_each(Server::excuse_fencing);
        Ok(())
    }

    /// All records, which have to be the same on each node.
    pub(crate) fn records(&self, mut archive: Archive) -> Result<Records, String> {
        archive.read_on(0)?;
        (0..NAMES.len()).try_for_each(|number| archive.compare(number))?;
        Ok(archive.into_records())
    }

    pub(crate) fn check_messages(&self) -> Result<(), String> {
        self.servers.iter().try_for_each(Server::check_messages)
    }

    /// Stops all nodes in order, and checks what they leave.
    pub(crate) fn stop_and_verify(&mut self) -> Result<(), String> {
        self.servers.iter().try_for_each(|server| server.signal(Signal::TERM))?;
        self.servers.iter_mut().try_for_each(Server::wait)?;
        self.check_messages()?;
        self.servers.iter().try_for_each(|server| {
            run(&["verify", "--all", "--dir", &server.log_dir().display().to_string()]).map(drop)
        })
    }
}

/// Lets all nodes remove segments whose records are below `offset`. `log` is the path of a log.
pub(crate) fn truncate(number: usize, log: &str, offset: u64) -> Result<(), String> {
    let path = &format!("{log}/truncate");
    let body = format!("{{\"before\":{offset}}}");
    ask(number, path, |connection| connection.post(path, "application/json", &body)).map(drop)
}

/// The addresses of gRPC, for the program's own commands.
fn all_servers() -> String {
    let servers = (0..NAMES.len()).map(|number| format!("{}:8400", address(number)));
    servers.collect::<Vec<_>>().join(",")
}

/// Runs a command of the program, and returns its standard output.
pub(crate) fn run(args: &[&str]) -> Result<String, String> {
    let output = Command::new(needs::proglog()).args(args).env_remove("PROGLOG_DIR").output();
    let output = output.map_err(|error| format!("can't run proglog: {error}"))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let said = [output.stdout, output.stderr].concat();
    Err(format!("{}: {}", args.join(" "), String::from_utf8_lossy(&said)))
}
