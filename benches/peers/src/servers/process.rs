//! The processes of servers.

use std::fmt::Debug;
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep};

/// How long a server may take to start.
const PATIENCE: Duration = Duration::from_secs(30);

/// The ports of one server.
#[derive(Clone, Copy)]
pub(crate) struct Ports {
    pub(crate) clients: SocketAddr,
    /// A standalone proglog has Kafka's protocol here.
    pub(crate) peers: SocketAddr,
    /// Only proglog has a port of its own for it.
    pub(crate) http: SocketAddr,
}

/// Servers that run. Dropping this ends them.
pub(crate) struct Servers {
    pub(crate) ports: Vec<Ports>,
    running: Vec<Child>,
}

impl Servers {
    /// Takes free ports for so many servers.
    pub(crate) async fn with_ports(n_servers: usize) -> Servers {
        let mut listeners = Vec::new();
        for _ in 0..3 * n_servers {
            listeners.push(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a port"));
        }
        let addresses: Vec<SocketAddr> =
            listeners.iter().map(|listener| listener.local_addr().expect("an address")).collect();
        let ports =
            addresses.chunks(3).map(|of| Ports { clients: of[0], peers: of[1], http: of[2] });
        Servers { ports: ports.collect(), running: Vec::new() }
    }

    /// Starts a server that writes what it says to a file in `dir`. `false` if the program isn't installed.
    pub(crate) fn run(&mut self, command: &mut Command, dir: &Path) -> bool {
        let said =
            File::options().create(true).append(true).open(dir.join("said")).expect("a file");
        let also = said.try_clone().expect("a file");
        let started = command.stdin(Stdio::null()).stdout(said).stderr(also).spawn();
        let is_started = started.is_ok();
        self.running.extend(started.ok());
        is_started
    }

    /// The ids of the processes.
    pub(crate) fn ids(&self) -> Vec<u32> {
        self.running.iter().map(Child::id).collect()
    }

    /// The processor time of all processes in user mode so far.
    pub(crate) fn user_time(&self) -> Duration {
        let ticks = |id: u32| -> Option<u64> {
            let stat = std::fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
            stat.rsplit_once(") ")?.1.split(' ').nth(11)?.parse().ok()
        };
        Duration::from_millis(10 * self.ids().into_iter().filter_map(ticks).sum::<u64>())
    }

    /// Waits until all take connections.
    pub(crate) async fn wait(&self) {
        for ports in &self.ports {
            patiently(async || TcpStream::connect(ports.clients).await).await;
        }
    }

    /// Puts the leader first, since a lone client is connected to that one.
    pub(crate) fn lead_by(&mut self, leads: impl Fn(&Ports) -> bool) {
        self.ports.sort_by_key(|ports| !leads(ports));
    }
}

/// Calls until it succeeds.
pub(crate) async fn patiently<T, E: Debug>(mut call: impl AsyncFnMut() -> Result<T, E>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match call().await {
            Ok(done) => return done,
            Err(error) => assert!(Instant::now() < deadline, "a server doesn't start: {error:?}"),
        }
        sleep(Duration::from_millis(10)).await;
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        for server in &mut self.running {
            let _ = server.kill();
            let _ = server.wait();
        }
    }
}
