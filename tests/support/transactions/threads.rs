//! Runs the workload against real servers, with one thread for each task.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::{Ledger, N_TASKS, Network, Plan, Workload, conclude};

/// How long a healthy server may take for the transactions that a harness waits for.
const PATIENCE: Duration = Duration::from_secs(90);

/// The addresses of the servers. Its calls block, so their futures are ready at the first poll.
#[derive(Clone)]
struct Tcp(Vec<SocketAddr>);

impl Network for Tcp {
    type Connection = TcpStream;

    async fn connect(&self, server: usize) -> io::Result<TcpStream> {
        let stream = TcpStream::connect_timeout(&self.0[server % self.0.len()], Tcp::TIMEOUT)?;
        stream.set_read_timeout(Some(Tcp::TIMEOUT))?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }

    async fn exchange(stream: &mut TcpStream, frame: &[u8]) -> io::Result<Vec<u8>> {
        stream.write_all(frame)?;
        let mut length = [0; 4];
        stream.read_exact(&mut length)?;
        let mut response = vec![0; u32::from_be_bytes(length) as usize];
        stream.read_exact(&mut response).map(|()| response)
    }

    async fn sleep(time: Duration) {
        thread::sleep(time);
    }
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("the calls of `Tcp` block"),
    }
}

/// A running workload. Its tasks outlast restarts of the servers, and so do their transactions.
pub(crate) struct Threads {
    pub(crate) workload: Arc<Workload>,
    network: Tcp,
    tasks: Vec<JoinHandle<()>>,
}

impl Threads {
    pub(crate) fn start(addresses: &[String], plan: Plan, ledger: Ledger) -> Threads {
        let network = Tcp(addresses.iter().map(|it| it.parse().expect("an address")).collect());
        let workload = Workload::new(plan, ledger);
        let start = |task| {
            let (workload, network) = (Arc::clone(&workload), network.clone());
            thread::spawn(move || block_on(workload.run(task, network)))
        };
        let tasks = (0..N_TASKS).map(start).collect();
        Threads { workload, network, tasks }
    }

    /// Waits until so many more transactions are committed, or until `is_enough`.
    pub(crate) fn wait_for_commits(
        &self,
        n: u64,
        is_enough: impl Fn() -> bool,
    ) -> Result<(), String> {
        let n_committed = || self.workload.ledger().counts.n_committed;
        let (wanted, begun) = (n_committed() + n, Instant::now());
        while n_committed() < wanted && !is_enough() {
            self.workload.ledger().check()?;
            if begun.elapsed() > PATIENCE {
                return Err(format!("NO PROGRESS: no {n} commits within {PATIENCE:?}"));
            }
            thread::sleep(Duration::from_millis(5));
        }
        self.workload.ledger().check()
    }

    /// Ends the tasks, whose transactions stay open.
    pub(crate) fn stop(&mut self) {
        self.workload.end();
        self.tasks.drain(..).for_each(|task| task.join().expect("no task panics"));
    }

    /// Ends the tasks and their transactions, and checks everything through the server.
    pub(crate) fn conclude(&mut self) -> Result<(), String> {
        self.stop();
        block_on(conclude(&self.workload, self.network.clone())).map(drop)
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.workload.end();
    }
}
