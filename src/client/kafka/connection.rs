//! One connection to one broker, with one request at a time. Its errors explain the usual mistakes in a setup.

use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rustls::pki_types::ServerName;
use rustls::{CertificateError, Error as TlsError};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::config::{Address, KafkaConfig};
use super::error::{KafkaError, KafkaErrorKind, bad_config, check_code};
use crate::net::{self, Transport};
use crate::wire::kafka::api_key::ApiKey;
use crate::wire::kafka::queries::session::ApiVersions;
use crate::wire::kafka::queries::{Query, decode_response, encode_request};

/// The largest batch that can be read, as it is stored and when it is decompressed.
pub(super) const MAX_BATCH_BYTES: usize = 64 << 20;

/// A response has room for the largest batch, and for the fields around it.
const MAX_RESPONSE_BYTES: usize = MAX_BATCH_BYTES + (1 << 20);

/// The timeout for a TCP connection, and then for the TLS handshake and for the first response.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a broker may send nothing while a response is due. A slow network may take longer for the whole response.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(30);

const USE_TLS: &str = "set security.protocol=SSL or SASL_SSL in the file of --kafka-config";
const CHECK_PORT: &str = "check that this is the port of a Kafka broker's listener";

pub(super) struct BrokerConnection {
    pub(super) address: Address,
    stream: Box<dyn Transport>,
    config: Arc<KafkaConfig>,
    /// The versions of each API key that the broker offers. They are empty until its first response.
    versions: Vec<(i16, RangeInclusive<i16>)>,
    /// The number of requests that were sent, which is also the correlation id of the last one.
    n_requests: i32,
}

impl BrokerConnection {
    /// Connects, and asks for the broker's versions.
    pub(super) async fn open(
        address: &Address,
        config: &Arc<KafkaConfig>,
    ) -> Result<BrokerConnection, KafkaError> {
        let mut connection = BrokerConnection {
            address: address.clone(),
            stream: dial(address, config).await?,
            config: Arc::clone(config),
            versions: Vec::new(),
            n_requests: 0,
        };
        let (code, versions) = connection.exchange(&ApiVersions, 0).await?;
        check_code(code, "the request for the broker's versions")?;
        connection.versions = versions;
        Ok(connection)
    }

    /// Sends a request in the highest version that both sides have. After an error, the connection is unusable.
    pub(super) async fn ask<Q: Query>(&mut self, query: &Q) -> Result<Q::Response, KafkaError> {
        let offered = self.versions.iter().find(|(key, _)| *key == Q::API.number());
        let version =
            offered.and_then(|(_, offered)| query.versions().rfind(|it| offered.contains(it)));
        let version = version.ok_or_else(|| {
            let message = format!("{} offers no known version of {}", self.address, Q::API.name());
            let hint = match Q::API {
                ApiKey::DescribeAcls | ApiKey::CreateAcls => {
                    "name a broker of Kafka 2.1 or later, or a proglog that has --stored-access"
                }
                ApiKey::DescribeUserScramCredentials | ApiKey::AlterUserScramCredentials => {
                    "name a broker of Kafka 2.7 or later, or a proglog that has --stored-access"
                }
                _ => "name a broker of Kafka 2.1 or later, and not a controller",
            };
            KafkaErrorKind::Protocol.because(message).hint(hint)
        })?;
        self.exchange(query, version).await
    }

    async fn exchange<Q: Query>(
        &mut self,
        query: &Q,
        version: i16,
    ) -> Result<Q::Response, KafkaError> {
        self.n_requests = self.n_requests.wrapping_add(1);
        let request = encode_request(query, version, self.n_requests, &self.config.client_id);
        let length = self.send(&request).await.map_err(|error| self.broken(&error))?;
        let length = self.check_length(length)?;
        let response = self.receive(length).await.map_err(|error| self.broken(&error))?;
        decode_response::<Q>(response, version, self.n_requests).map_err(|reason| {
            let address = &self.address;
            let api = Q::API.name();
            let message = format!("the response of {address} to {api} is malformed: {}", reason.0);
            KafkaErrorKind::Protocol.because(message).hint(CHECK_PORT)
        })
    }

    /// Sends a request, and returns the length of its response.
    async fn send(&mut self, request: &[u8]) -> io::Result<u32> {
        let limit = if self.n_requests == 1 { CONNECT_TIMEOUT } else { SILENCE_TIMEOUT };
        within(limit, async {
            self.stream.write_all(request).await?;
            self.stream.flush().await?;
            self.stream.read_u32().await
        })
        .await
    }

    async fn receive(&mut self, length: usize) -> io::Result<Bytes> {
        let mut response = Vec::with_capacity(length);
        let mut rest = (&mut self.stream).take(length as u64);
        while response.len() < length {
            if within(SILENCE_TIMEOUT, rest.read_buf(&mut response)).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(response.into())
    }

    fn check_length(&self, length: u32) -> Result<usize, KafkaError> {
        let address = &self.address;
        if self.n_requests > 1 && length as usize > MAX_RESPONSE_BYTES {
            let message = format!("a response of {address} has {length} bytes, which is too large");
            return Err(KafkaErrorKind::TooLarge { offset: 0 }.because(message));
        }
        // The first response, a list of versions, is short. A large length means that the peer isn't Kafka.
        match length.to_be_bytes() {
            [0, 0, ..] => Ok(length as usize),
            _ if self.n_requests > 1 => Ok(length as usize),
            [0x15 | 0x16, 3, ..] => {
                Err(KafkaErrorKind::Login.because(format!("{address} expects TLS")).hint(USE_TLS))
            }
            _ => {
                let message = format!("{address} doesn't respond in Kafka's protocol");
                Err(KafkaErrorKind::Protocol.because(message).hint(CHECK_PORT))
            }
        }
    }

    /// A broker closes a connection without a word if it expects TLS or a login, so the hint depends on the moment.
    fn broken(&self, error: &io::Error) -> KafkaError {
        if let Some(rejection) = tls_rejection(&self.address, error) {
            return rejection;
        }
        let hint = match (self.n_requests, &self.config.tls, &self.config.sasl) {
            (1, None, _) => format!("{CHECK_PORT}; if that uses TLS, {USE_TLS}"),
            (1, Some(_), _) => format!("{CHECK_PORT}, and whether it requires a client certificate"),
            (2, _, None) => "if the listener requires a login, set security.protocol=SASL_SSL or \
                SASL_PLAINTEXT, the mechanism, the user and the password in the file of --kafka-config"
                .to_owned(),
            _ => "check that the broker is running, and try again".to_owned(),
        };
        let message = match error.kind() {
            io::ErrorKind::UnexpectedEof => format!("{} has closed the connection", self.address),
            _ => format!("the connection to {} has failed: {error}", self.address),
        };
        KafkaErrorKind::Unavailable.because(message).hint(hint)
    }
}

async fn within<T>(limit: Duration, io: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(limit, io).await.map_err(|_| io::Error::other(net::no_response(limit)))?
}

async fn dial(address: &Address, config: &KafkaConfig) -> Result<Box<dyn Transport>, KafkaError> {
    config.check_protected(address)?;
    let Address { host, port } = address;
    let connected = net::connect(host, *port, |it| within(CONNECT_TIMEOUT, net::tcp(it))).await;
    let stream = connected.map_err(|error| {
        let hint = if config.bootstrap.contains(address) {
            "check the address, and that the broker is running"
        } else {
            "Kafka advertises this address for a broker (advertised.listeners): \
             check that the broker is running, and that this machine can reach it there"
        };
        let message = format!("can't connect to Kafka at {}", error.describe(host, *port));
        KafkaErrorKind::Unavailable.because(message).hint(hint)
    })?;
    let Some(tls) = &config.tls else { return Ok(Box::new(stream)) };
    let name = ServerName::try_from(config.server_name.as_ref().unwrap_or(host).clone());
    let name = name.map_err(|_| bad_config(format!("{host} isn't a valid name for TLS")))?;
    let handshake = TlsConnector::from(Arc::clone(tls)).connect(name, stream);
    match within(CONNECT_TIMEOUT, handshake).await {
        Ok(stream) => Ok(Box::new(stream)),
        Err(error) => Err(tls_rejection(address, &error).unwrap_or_else(|| {
            let message = format!("the TLS handshake with {address} has failed: {error}");
            KafkaErrorKind::Unavailable.because(message).hint(
                "check that this listener uses TLS, and whether it requires a client certificate; \
                 without TLS, security.protocol is PLAINTEXT or SASL_PLAINTEXT",
            )
        })),
    }
}

/// The error if one side has rejected the other in TLS, which a retry wouldn't change.
fn tls_rejection(address: &Address, error: &io::Error) -> Option<KafkaError> {
    use CertificateError::{NotValidForName, NotValidForNameContext, UnknownIssuer};

    let error = error.get_ref()?.downcast_ref::<TlsError>()?;
    let hint = match error {
        TlsError::InvalidCertificate(UnknownIssuer) => {
            "name the CA of the brokers in ssl.ca.location, as a PEM file"
        }
        TlsError::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }) => {
            "use a name that is among the certificate's subject alternative names, \
             or set ssl.endpoint.identification.algorithm=none"
        }
        TlsError::InvalidCertificate(_) => {
            "the broker needs a current X.509 v3 certificate that a trusted CA has signed, and that isn't a CA itself"
        }
        TlsError::AlertReceived(_) => {
            "the broker may require a client certificate from a CA that it trusts: \
             set ssl.certificate.location and ssl.key.location"
        }
        _ => "check that this listener uses TLS 1.2 or 1.3",
    };
    let message = format!("TLS with {address} has failed: {error}");
    Some(KafkaErrorKind::Login.because(message).hint(hint))
}
