//! Flags for Kafka's protocol, which is off by default.

use std::time::Duration;

use clap::{Args, value_parser};
use tokio::net::TcpListener;

use super::address::{ListenAddress, parse_advertised};
use super::binder::Binder;
use super::interface::Interface;
use super::security_args::SecurityArgs;
use crate::cli::parsing::typed_flags;
use crate::cli::reporting::failure::Failure;
use crate::log::MAX_PARTITIONS;
use crate::server::kafka::{Endpoint, GroupSettings, KafkaConfig, SecurityProtocol, TopicDefaults};
use crate::service::KafkaAddresses;
use crate::text::settings::parse_retain_age;
use crate::text::time::parse_duration;

/// The listeners for Kafka's clients, and their topics.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Kafka")]
pub(super) struct KafkaArgs {
    /// Where Kafka's clients connect, such as 127.0.0.1:9092; off by default
    #[arg(long, env = "PROGLOG_KAFKA_ADDR", value_name = "HOST:PORT")]
    #[arg(value_parser = ListenAddress::parse)]
    kafka_addr: Option<ListenAddress>,

    /// Where clients reach --kafka-addr; required if that is 0.0.0.0 or [::]
    // A client uses the address that it was given only to ask for this one.
    #[arg(long, env = "PROGLOG_ADVERTISE_KAFKA", value_name = "HOST:PORT")]
    #[arg(value_parser = parse_advertised, requires = "kafka_addr")]
    advertise_kafka: Option<String>,

    /// A second Kafka port, whose clients are told the addresses of --advertise-external-kafka
    #[arg(long, env = "PROGLOG_EXTERNAL_KAFKA_ADDR", value_name = "HOST:PORT")]
    #[arg(value_parser = ListenAddress::parse, requires_all = ["kafka_addr", "advertise_external_kafka"])]
    #[arg(help_heading = "Addresses for clients behind NAT or a load balancer")]
    external_kafka_addr: Option<ListenAddress>,

    /// Where clients reach --external-kafka-addr, such as log-0.example.com:9092
    #[arg(long, env = "PROGLOG_ADVERTISE_EXTERNAL_KAFKA", value_name = "HOST:PORT")]
    #[arg(value_parser = parse_advertised, requires = "external_kafka_addr")]
    #[arg(help_heading = "Addresses for clients behind NAT or a load balancer")]
    advertise_external_kafka: Option<String>,

    /// plaintext, ssl, sasl_plaintext or sasl_ssl [default: like the other ports]
    ///
    /// With SASL, clients log in with a password or a token. With ssl and --tls-client-ca, their certificate names
    /// them. All others are system:anonymous, and may do everything unless the server has an ACL.
    #[arg(long, env = "PROGLOG_KAFKA_SECURITY", value_name = "PROTOCOL")]
    #[arg(value_parser = SecurityProtocol::parse)]
    kafka_security: Option<SecurityProtocol>,

    /// Like --kafka-security, for --external-kafka-addr [default: like the other ports]
    #[arg(long, env = "PROGLOG_EXTERNAL_KAFKA_SECURITY", value_name = "PROTOCOL")]
    #[arg(value_parser = SecurityProtocol::parse)]
    #[arg(help_heading = "Addresses for clients behind NAT or a load balancer")]
    external_kafka_security: Option<SecurityProtocol>,

    /// The partitions of a new topic, unless its creator names a number
    #[arg(long, env = "PROGLOG_KAFKA_PARTITIONS", value_name = "N", default_value = "1")]
    #[arg(value_parser = value_parser!(i32).range(1..=i64::from(MAX_PARTITIONS)))]
    pub(super) kafka_partitions: i32,

    /// Don't create a topic when a client that may produce asks for it
    #[arg(long)]
    pub(super) no_kafka_auto_create: bool,

    /// Send all consumers uncompressed records, even those of a compressed topic
    #[arg(long, env = "PROGLOG_NO_KAFKA_FETCH_COMPRESSION")]
    pub(super) no_kafka_fetch_compression: bool,

    /// Delete the offsets of a group that has had no members and no commits for this long
    ///
    /// By default they stay. Offsets with a hold, and cursors of no group, never expire.
    #[arg(long, env = "PROGLOG_GROUP_RETENTION", value_name = "DURATION")]
    #[arg(allow_negative_numbers = true, value_parser = parse_group_retention, requires = "kafka_addr")]
    group_retention: Option<Duration>,

    /// Remove a member with group.protocol=consumer after this long without a heartbeat: 1s to 30m [default: 45s]
    // Classic members choose their own session timeout.
    #[arg(long, env = "PROGLOG_GROUP_SESSION_TIMEOUT", value_name = "DURATION")]
    #[arg(allow_negative_numbers = true, value_parser = parse_session_timeout, requires = "kafka_addr")]
    group_session_timeout: Option<Duration>,
}

fn parse_session_timeout(text: &str) -> Result<Duration, String> {
    let timeout = parse_duration(text)?;
    if !(Duration::from_secs(1)..=Duration::from_secs(1800)).contains(&timeout) {
        return Err("use a session timeout from 1s to 30m".to_owned());
    }
    Ok(timeout)
}

/// Parses an age as `--retain-age` does, whose error for zero speaks of records.
fn parse_group_retention(text: &str) -> Result<Duration, String> {
    if text == "0" || parse_duration(text) == Ok(Duration::ZERO) {
        return Err("offsets would expire at once: to keep them, leave it out".to_owned());
    }
    parse_retain_age(text)
}

/// The flags of one listener.
struct ListenerArgs<'a> {
    address_flag: &'static str,
    address: Option<&'a ListenAddress>,
    advertised: Option<&'a String>,
    security_flag: &'static str,
    security: Option<SecurityProtocol>,
    is_external: bool,
}

impl<'a> ListenerArgs<'a> {
    /// Rejects a listener for other machines that lacks TLS or authentication. With `--insecure`, it warns instead.
    fn look_up(
        &self,
        address: &'a ListenAddress,
        server: &SecurityArgs,
        is_insecure: bool,
    ) -> Result<Interface<'a>, Failure> {
        let Some(protocol) = self.security else {
            return Interface::new(self.address_flag, address, server.exposure(is_insecure));
        };
        self.check_offered(protocol, server)?;
        let interface = Interface::look_up(self.address_flag, address)?;
        if interface.is_public()
            && let Some(weakness) = weakness(protocol, server)
        {
            let message = format!(
                "{} {address} can be reached from other machines, and {} {} has {weakness}",
                self.address_flag,
                self.security_flag,
                protocol.name()
            );
            if !is_insecure {
                let hint = "use sasl_ssl, or ssl with --tls-client-ca; or use --insecure if the network is trusted";
                return Err(Failure::usage(message).hint(hint));
            }
            tracing::warn!("INSECURE: {message}");
        }
        Ok(interface)
    }

    /// Rejects a protocol that the server can't offer. The listener would be less protected than its flag says.
    fn check_offered(
        &self,
        protocol: SecurityProtocol,
        server: &SecurityArgs,
    ) -> Result<(), Failure> {
        let needed = if protocol.has_tls() && !server.has_tls() {
            "--tls-cert and --tls-key"
        } else if protocol.has_sasl() && !server.has_logins() && !server.stored_access {
            "--users-file or --token-key"
        } else {
            return Ok(());
        };
        Err(Failure::usage(format!("{} {} needs {needed}", self.security_flag, protocol.name())))
    }
}

/// What keeps a listener with this protocol from being safe for other machines, if anything.
const fn weakness(protocol: SecurityProtocol, server: &SecurityArgs) -> Option<&'static str> {
    match protocol {
        SecurityProtocol::SaslSsl => None,
        SecurityProtocol::Ssl if server.has_client_ca() => None,
        SecurityProtocol::Ssl => Some("no authentication without --tls-client-ca"),
        SecurityProtocol::SaslPlaintext => Some("no encryption"),
        SecurityProtocol::Plaintext => Some("neither encryption nor authentication"),
    }
}

/// The addresses that were looked up and may be listened on, with their flags.
pub(super) struct KafkaInterfaces<'a>(Vec<(Interface<'a>, ListenerArgs<'a>)>);

impl KafkaArgs {
    fn listeners(&self) -> [ListenerArgs<'_>; 2] {
        let internal = ListenerArgs {
            address_flag: "--kafka-addr",
            address: self.kafka_addr.as_ref(),
            advertised: self.advertise_kafka.as_ref(),
            security_flag: "--kafka-security",
            security: self.kafka_security,
            is_external: false,
        };
        let external = ListenerArgs {
            address_flag: "--external-kafka-addr",
            address: self.external_kafka_addr.as_ref(),
            advertised: self.advertise_external_kafka.as_ref(),
            security_flag: "--external-kafka-security",
            security: self.external_kafka_security,
            is_external: true,
        };
        [internal, external]
    }

    /// The addresses in the flags `--advertise-…`.
    pub(super) fn advertised_by_flags(&self) -> impl Iterator<Item = &String> {
        self.advertise_kafka.iter().chain(&self.advertise_external_kafka)
    }

    pub(super) fn has_listener_without_sasl(&self) -> bool {
        self.listeners().iter().filter_map(|args| args.security).any(|it| !it.has_sasl())
    }

    pub(super) fn look_up(
        &self,
        server: &SecurityArgs,
        is_insecure: bool,
    ) -> Result<KafkaInterfaces<'_>, Failure> {
        let mut interfaces = Vec::new();
        for args in self.listeners() {
            typed_flags::check(&[(
                args.security_flag,
                args.security.is_some(),
                args.address_flag,
                args.address.is_some(),
            )])?;
            let Some(address) = args.address else { continue };
            let interface = args.look_up(address, server, is_insecure)?;
            if interface.is_wildcard() && args.advertised.is_none() {
                let message = format!(
                    "Kafka's clients would be told to connect to {address}, which is their own machine"
                );
                return Err(Failure::usage(message).hint(
                    "add --advertise-kafka HOST:PORT, with the name at which they reach this one",
                ));
            }
            interfaces.push((interface, args));
        }
        Ok(KafkaInterfaces(interfaces))
    }

    /// The Kafka configuration; `None` without a listener.
    pub(super) fn to_config(
        &self,
        listeners: Vec<(TcpListener, Endpoint)>,
        topics: TopicDefaults,
    ) -> Option<KafkaConfig> {
        let retention = self.group_retention.filter(|retention| *retention != Duration::MAX);
        let groups = GroupSettings { retention, session_timeout: self.group_session_timeout };
        (!listeners.is_empty()).then_some(KafkaConfig { listeners, topics, groups })
    }
}

impl KafkaInterfaces<'_> {
    pub(super) const fn count(&self) -> usize {
        self.0.len()
    }

    /// The internal listener comes first.
    pub(super) fn bind(
        &self,
        binder: &mut Binder<'_>,
    ) -> Result<Vec<(TcpListener, Endpoint)>, Failure> {
        let mut listeners = Vec::new();
        for (interface, args) in &self.0 {
            let listener = binder.bind(interface)?;
            let bound =
                || listener.local_addr().map(|address| address.to_string()).unwrap_or_default();
            let address = args.advertised.cloned().unwrap_or_else(bound).into();
            let endpoint =
                Endpoint { address, is_external: args.is_external, security: args.security };
            listeners.push((listener, endpoint));
        }
        Ok(listeners)
    }
}

/// The addresses of these listeners, as a node advertises them to its peers.
pub(super) fn addresses(listeners: &[(TcpListener, Endpoint)]) -> KafkaAddresses {
    let address = |number: usize| Some(listeners.get(number)?.1.address.to_string());
    KafkaAddresses { internal: address(0), external: address(1) }
}
