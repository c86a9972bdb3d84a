//! The client's settings: the addresses of the brokers, and the login from a properties file.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::certificates;
use super::error::{KafkaError, KafkaErrorKind, bad_config};
use super::properties::{Jaas, Properties};
use super::token_command::TokenCommand;
use crate::client::address::is_loopback;
use crate::net::strip_brackets;
use crate::security::syntax::credential::ScramHash;
use crate::security::{Secret, read_shared_secret};
use crate::text::printable::printable;

/// The port of an address without one, as in librdkafka.
const DEFAULT_PORT: u16 = 9092;

/// The keys that name Java classes, which take part in a SASL login.
const LOGIN_CLASSES: [&str; 3] =
    ["sasl.client.callback.handler.class", "sasl.login.callback.handler.class", "sasl.login.class"];

const OTHER_LOGIN: &str = "use a listener with SCRAM, PLAIN, OAUTHBEARER or client certificates; \
    kafka-configs.sh creates a user for SCRAM";

/// The mechanisms for which a command prints a token. A listener for Amazon's IAM takes OAUTHBEARER, too.
const OF_TOKENS: [&str; 2] = ["OAUTHBEARER", "AWS_MSK_IAM"];

/// How to reach a cluster.
#[derive(Clone, Debug)]
pub(crate) struct KafkaConfig {
    /// What the user should know about the properties file, such as the keys that have no effect.
    pub(crate) notes: Vec<String>,
    /// How long a call is retried without progress.
    pub(crate) retry_for: Duration,
    /// How long the first contact is retried. That is shorter, since its failure is often a mistake in the address.
    pub(crate) contact_for: Duration,
    pub(super) bootstrap: Vec<Address>,
    pub(super) client_id: String,
    pub(super) tls: Option<Arc<rustls::ClientConfig>>,
    /// The name in the certificates of all brokers, if it isn't the host of each.
    pub(super) server_name: Option<String>,
    /// What must not reach another machine without TLS, such as "a password".
    pub(super) secret: Option<&'static str>,
    pub(super) sasl: Option<Arc<Sasl>>,
    /// All clients with a clone of these settings share this.
    pub(super) logins: Arc<LoginHistory>,
}

/// The host and port of a broker. An IPv6 address has no brackets.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Address {
    pub(super) host: String,
    pub(super) port: u16,
}

#[derive(Debug)]
pub(super) enum Sasl {
    Password(PasswordLogin),
    Token(TokenLogin),
    FixedToken(Secret),
}

#[derive(Debug)]
pub(super) struct TokenLogin {
    pub(super) command: TokenCommand,
    /// Pairs like `logicalCluster=lkc-1`, which some hosted services need beside the token (KIP-342).
    pub(super) extensions: Vec<String>,
}

#[derive(Debug)]
pub(super) struct PasswordLogin {
    /// `None` stands for PLAIN.
    pub(super) scram: Option<ScramHash>,
    pub(super) user: String,
    pub(super) password: Secret,
}

impl KafkaConfig {
    /// `bootstrap` is a list like `HOST:PORT,HOST:PORT`. Without it, the file has to name the brokers.
    pub(crate) fn load(
        bootstrap: Option<&str>,
        file: Option<&Path>,
        token_command: Option<&str>,
    ) -> Result<KafkaConfig, KafkaError> {
        let mut config = KafkaConfig {
            notes: Vec::new(),
            retry_for: Duration::from_secs(60),
            contact_for: Duration::from_secs(10),
            bootstrap: addresses(bootstrap.unwrap_or_default())?,
            client_id: "proglog-backup".to_owned(),
            tls: None,
            server_name: None,
            secret: None,
            sasl: None,
            logins: Arc::default(),
        };
        if let Some(path) = file {
            config.read(path, token_command)?;
        } else if token_command.is_some() {
            return Err(token_needs_tls());
        }
        if config.bootstrap.is_empty() {
            let error = bad_config("no address of a Kafka broker is given");
            return Err(error.hint("name one, as in `--kafka localhost:9092`"));
        }
        Ok(config)
    }

    /// Refuses to send `secret` to another machine without TLS. That also holds for the brokers that these advertise.
    pub(crate) fn protect(&mut self, secret: &'static str) -> Result<(), KafkaError> {
        self.secret = Some(secret);
        self.bootstrap.iter().try_for_each(|address| self.check_protected(address))
    }

    pub(super) fn check_protected(&self, address: &Address) -> Result<(), KafkaError> {
        match self.secret {
            Some(secret) if self.tls.is_none() && !is_loopback(&address.host) => {
                let message =
                    format!("{secret} needs TLS, because {address} isn't a loopback address");
                Err(bad_config(message)
                    .hint("set security.protocol=SASL_SSL or SSL in the file of --kafka-config"))
            }
            _ => Ok(()),
        }
    }

    fn read(&mut self, path: &Path, token_command: Option<&str>) -> Result<(), KafkaError> {
        let (bytes, exposure) =
            read_shared_secret(path).map_err(|it| bad_config(it.to_string()))?;
        let in_file = |error: KafkaError| KafkaError {
            message: format!("{}: {error}", path.display()),
            ..error
        };
        let mut properties =
            Properties::parse(bytes.expose()).map_err(bad_config).map_err(in_file)?;
        self.apply(&mut properties, token_command).map_err(in_file)?;
        let has_password = matches!(self.sasl.as_deref(), Some(Sasl::Password(_)));
        let has_secret = has_password || certificates::contains(&bytes, "PRIVATE KEY");
        if has_secret && let Some(exposure) = exposure {
            self.notes.push(exposure.to_string());
        }
        let unused = properties.unused();
        if !unused.is_empty() {
            let unused = unused.join(", ");
            self.notes.push(format!("{}: these settings aren't used: {unused}", path.display()));
        }
        Ok(())
    }

    fn apply(
        &mut self,
        properties: &mut Properties,
        token_command: Option<&str>,
    ) -> Result<(), KafkaError> {
        if properties.take("config.providers").is_some() {
            let error = bad_config("config.providers can't be used, because it names Java classes");
            return Err(error.hint("remove it, and replace each ${...} by its value"));
        }
        if self.bootstrap.is_empty() {
            let list = properties.take("bootstrap.servers");
            let list = list.or_else(|| properties.take("metadata.broker.list"));
            self.bootstrap = addresses(&list.unwrap_or_default())?;
        }
        if let Some(client_id) = properties.take("client.id") {
            self.client_id = client_id;
        }
        let protocol = properties.take("security.protocol").map(|it| it.to_ascii_uppercase());
        let protocol = protocol.as_deref().unwrap_or("PLAINTEXT");
        if !["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"].contains(&protocol) {
            let error = bad_config("security.protocol has an unknown value");
            return Err(error.hint("use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"));
        }
        let extensions = jaas_extensions(properties);
        if !extensions.is_empty() {
            self.notes.push(match token_command {
                Some(_) => "of sasl.jaas.config, only the extension_* settings are used".to_owned(),
                None => "the extension_* settings of sasl.jaas.config are ignored, because only a login with \
                         --kafka-token-command sends them"
                    .to_owned(),
            });
        }
        if let Some(command) = token_command {
            if protocol != "SASL_SSL" {
                return Err(token_needs_tls());
            }
            self.sasl = Some(Arc::new(Sasl::Token(token_login(properties, command, extensions)?)));
        } else if protocol.starts_with("SASL") {
            self.sasl = Some(Arc::new(Sasl::Password(password_login(properties)?)));
        }
        if protocol.ends_with("SSL") {
            self.tls = Some(certificates::tls(properties, &mut self.notes)?);
        }
        Ok(())
    }
}

fn token_needs_tls() -> KafkaError {
    bad_config("--kafka-token-command needs TLS, because whoever reads a token can use it")
        .hint("set security.protocol=SASL_SSL in the file of --kafka-config")
}

/// The extensions of a login as Java's clients get them, such as `extension_logicalCluster="lkc-1"`.
fn jaas_extensions(properties: &Properties) -> Vec<String> {
    let jaas = properties.get("sasl.jaas.config").and_then(Jaas::parse);
    let options = jaas.into_iter().flat_map(|jaas| jaas.options);
    options
        .filter_map(|(name, value)| Some(format!("{}={value}", name.strip_prefix("extension_")?)))
        .collect()
}

/// The settings with which Kafka's own clients get a token stay unused, so the same file serves both.
fn token_login(
    properties: &mut Properties,
    command: &str,
    of_jaas: Vec<String>,
) -> Result<TokenLogin, KafkaError> {
    if mechanism_name(properties).is_some_and(|name| !OF_TOKENS.contains(&name.as_str())) {
        let error =
            bad_config("sasl.mechanism isn't one for tokens, but --kafka-token-command is given");
        return Err(error.hint("set it to OAUTHBEARER, or leave out the command"));
    }
    let list = properties.take("sasl.oauthbearer.extensions").unwrap_or_default();
    let pairs = list.split(',').map(str::trim).filter(|pair| !pair.is_empty());
    let mut extensions = Vec::from_iter(pairs.map(str::to_owned));
    if extensions.iter().any(|pair| !pair.contains('=') || pair.contains(char::is_control)) {
        let error = bad_config("sasl.oauthbearer.extensions is malformed");
        return Err(error.hint("write it as NAME=VALUE,NAME=VALUE"));
    }

    if !of_jaas.is_empty() {
        properties.take("sasl.jaas.config");
    }
    for pair in of_jaas {
        if pair.contains(char::is_control) {
            return Err(bad_config(
                "an extension_* setting of sasl.jaas.config has a control character",
            ));
        }
        let name = pair.split('=').next();
        match extensions.iter().find(|given| given.split('=').next() == name) {
            None => extensions.push(pair),
            Some(given) if *given == pair => {}
            Some(_) => {
                let message =
                    "sasl.oauthbearer.extensions and sasl.jaas.config give an extension two values";
                return Err(bad_config(message).hint("remove one of them"));
            }
        }
    }
    Ok(TokenLogin { command: TokenCommand::new(command), extensions })
}

fn password_login(properties: &mut Properties) -> Result<PasswordLogin, KafkaError> {
    let scram = mechanism(properties)?;
    if let Some(key) = LOGIN_CLASSES.iter().find(|key| properties.take(key).is_some()) {
        let error = bad_config(format!("{key} can't be used, because it names a Java class"));
        return Err(error.hint("remove it, and set sasl.username and sasl.password"));
    }
    let credentials = match properties.take("sasl.username") {
        Some(user) => properties.take("sasl.password").map(|password| (user, password)),
        None => properties.take("sasl.jaas.config").map(|it| jaas_credentials(&it)).transpose()?,
    };
    let (user, password) = credentials.ok_or_else(|| {
        bad_config("security.protocol asks for SASL, but the user or the password is missing")
            .hint("set sasl.jaas.config, or sasl.username and sasl.password")
    })?;
    Ok(PasswordLogin { scram, user, password: password.into_bytes().into() })
}

fn mechanism_name(properties: &mut Properties) -> Option<String> {
    let name = properties.take("sasl.mechanism").or_else(|| properties.take("sasl.mechanisms"));
    name.map(|name| name.to_ascii_uppercase())
}

fn mechanism(properties: &mut Properties) -> Result<Option<ScramHash>, KafkaError> {
    match mechanism_name(properties).as_deref() {
        Some("PLAIN") => Ok(None),
        Some("SCRAM-SHA-256") => Ok(Some(ScramHash::Sha256)),
        Some("SCRAM-SHA-512") => Ok(Some(ScramHash::Sha512)),
        Some("GSSAPI") => {
            Err(bad_config("sasl.mechanism is GSSAPI (Kerberos), which isn't supported")
                .hint(OTHER_LOGIN))
        }
        Some(name) if OF_TOKENS.contains(&name) => {
            Err(bad_config(format!("sasl.mechanism is {name}, which needs a token"))
                .hint("give --kafka-token-command a command that prints one"))
        }
        _ => Err(bad_config("sasl.mechanism is missing, or has an unknown value").hint(
            "use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER; Kerberos isn't supported",
        )),
    }
}

fn jaas_credentials(text: &str) -> Result<(String, String), KafkaError> {
    let malformed = || {
        bad_config("sasl.jaas.config is malformed, or lacks the user or the password").hint(
            "write it as `MODULE required username=\"NAME\" password=\"PASSWORD\";`, \
             and end each of its lines but the last with a backslash",
        )
    };
    let Jaas { module, mut options } = Jaas::parse(text).ok_or_else(malformed)?;
    let is_token = options.get("tokenauth").is_some_and(|it| it.eq_ignore_ascii_case("true"));
    if is_token || !(module.ends_with("PlainLoginModule") || module.ends_with("ScramLoginModule")) {
        let message = "sasl.jaas.config can only be used with a password, \
            for PlainLoginModule or ScramLoginModule";
        return Err(bad_config(message).hint(OTHER_LOGIN));
    }
    options.remove("username").zip(options.remove("password")).ok_or_else(malformed)
}

fn addresses(list: &str) -> Result<Vec<Address>, KafkaError> {
    let parse = |(index, text)| {
        // The text isn't quoted, since a URL or a wrongly continued line may hold a password.
        let error = || bad_config(format!("address {index} of the Kafka brokers is malformed"));
        Address::parse(text)
            .ok_or_else(|| error().hint("write it as HOST:PORT, as in kafka-1:9092"))
    };
    (1..).zip(list.split(',').map(str::trim).filter(|text| !text.is_empty())).map(parse).collect()
}

impl Address {
    /// Like Kafka's clients, this ignores a listener's name in front, as in `SASL_SSL://HOST:PORT`.
    fn parse(text: &str) -> Option<Address> {
        let text = text.split_once("://").map_or(text, |(_, rest)| rest);
        let (host, port) = match text.rsplit_once(':') {
            // The colons of an IPv6 address in brackets don't begin a port.
            Some((host, port)) if !text.ends_with(']') => (host, port.parse().ok()?),
            _ => (text, DEFAULT_PORT),
        };
        let host = strip_brackets(host);
        let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:%".contains(&byte);
        (!host.is_empty() && host.bytes().all(is_valid))
            .then(|| Address { host: host.to_owned(), port })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Address { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

// Remembers whether a login has succeeded, since a later rejection is then likely to pass.

/// How the logins of a run have gone so far.
#[derive(Debug, Default)]
pub(super) struct LoginHistory {
    has_succeeded: AtomicBool,
    /// Whether the user has been warned of a rejection since the last success.
    has_warned: AtomicBool,
}

impl LoginHistory {
    /// Notes the result of a login. A rejection becomes an outage if the same login has worked before, because Amazon's
    /// brokers reject valid logins for a moment, when too many clients connect or a role's keys are renewed.
    pub(super) fn judge<T>(&self, login: Result<T, KafkaError>) -> Result<T, KafkaError> {
        let Err(error) = login else {
            self.has_succeeded.store(true, Ordering::Relaxed);
            self.has_warned.store(false, Ordering::Relaxed);
            return login;
        };
        if error.kind != KafkaErrorKind::Login || !self.has_succeeded.load(Ordering::Relaxed) {
            return Err(error);
        }
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            let reason = printable(&error.message);
            tracing::warn!("{reason}; an earlier login has succeeded, so this one is retried");
        }
        Err(KafkaError { kind: KafkaErrorKind::Unavailable, ..error })
    }
}
