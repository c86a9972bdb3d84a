//! Kafka's clients on the simulated network.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};
use turmoil::net::TcpStream;

use crate::kafka::Response;
use crate::pace;
use crate::transactions::client::{Network, RETRIABLE};
use crate::transactions::requests::Request;

pub(crate) const PORT: u16 = 9092;

/// The way to the nodes with these names.
#[derive(Clone)]
pub(crate) struct Simulated(pub(crate) Vec<&'static str>);

impl Network for Simulated {
    type Connection = TcpStream;

    /// Kafka's clients wait for 100 to 1,000 ms.
    const RETRY_PAUSE: Duration = Duration::from_millis(250);

    async fn connect(&self, server: usize) -> io::Result<TcpStream> {
        timeout(Simulated::TIMEOUT, TcpStream::connect((self.0[server % self.0.len()], PORT)))
            .await?
    }

    async fn exchange(stream: &mut TcpStream, frame: &[u8]) -> io::Result<Vec<u8>> {
        let exchange = async {
            stream.write_all(frame).await?;
            let mut response = vec![0; stream.read_u32().await? as usize];
            stream.read_exact(&mut response).await.map(|_| response)
        };
        timeout(Simulated::TIMEOUT, exchange).await?
    }

    async fn sleep(time: Duration) {
        sleep(time).await;
    }

    async fn pause(time: Duration) {
        pace::TRANSACTIONS.pause(time).await;
    }
}

/// A client whose requests all have to succeed in the end.
pub(crate) struct Client {
    network: Simulated,
    server: usize,
    connection: Option<TcpStream>,
}

impl Client {
    pub(crate) const fn new(network: Simulated) -> Client {
        Client { network, server: 0, connection: None }
    }

    /// Retries a request at one node after the other.
    pub(crate) async fn call<T>(&mut self, request: &Request<T>) -> T {
        loop {
            if let Ok(response) = self.exchange(&request.frame).await {
                match (request.parse)(Response(response.into()).skip(4)) {
                    Ok(result) => return result,
                    Err(code) => assert!(RETRIABLE.contains(&code), "WRONG: the error code {code}"),
                }
            }
            self.connection = None;
            self.server += 1;
            sleep(Simulated::RETRY_PAUSE).await;
        }
    }

    async fn exchange(&mut self, frame: &[u8]) -> io::Result<Vec<u8>> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.network.connect(self.server).await?,
        };
        Simulated::exchange(self.connection.insert(connection), frame).await
    }
}
