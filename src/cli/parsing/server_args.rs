//! Flags that name a server to use instead of a directory, and that say how to reach it.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;

use super::typed_flags;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::blocking_client::BlockingClient;
use crate::cli::system::stop::Stop;
use crate::cli::target::Target;
use crate::client::kafka::{FlagCredentials, FlagLogin};
use crate::client::{ClientConfig, ClientError, LogStatus, RetryConfig, Token};
use crate::error::StableCode;
use crate::log::LogName;
use crate::security::tls::{ClientTls, ClientTlsOptions, IdentityFiles};
use crate::security::{Password, PasswordError};
use crate::text::time::parse_duration;
use crate::text::values::parse_positive;

/// How long a single call is retried by default: long enough for a server that is just starting.
const SHORT_RETRY_TIMEOUT: Duration = Duration::from_secs(3);

/// The port on which `serve` listens for gRPC by default.
const DEFAULT_PORT: u16 = 8400;

/// Adds the default port to each address in the list that has none. The client rejects what is no address.
pub(crate) fn parse_servers(list: &str) -> Result<String, Infallible> {
    let with_port = |address: &str| {
        let host = address.trim();
        // A number alone is meant as a port, and an IPv6 address has its colons in brackets.
        let is_name = !host.contains([':', '/']) && host.contains(|c: char| !c.is_ascii_digit());
        if is_name || host.ends_with(']') {
            format!("{host}:{DEFAULT_PORT}")
        } else {
            address.to_owned()
        }
    };
    Ok(list.split(',').map(with_port).collect::<Vec<_>>().join(","))
}

/// Flags for a log that is reached through a server.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct ServerArgs {
    /// Use the server at this address (gRPC, port 8400 if none is given) instead of a directory; for a cluster, list
    /// all: a:8400,b:8400
    #[arg(long, env = "PROGLOG_SERVER", value_name = "HOST:PORT", value_parser = parse_servers)]
    pub(crate) server: Option<String>,

    /// How long to retry when the server can't be reached [default: 30s once it has responded, with --follow
    /// forever; 3s for `logs`, `topics`, `cursors`, `groups`, `transactions`, `truncate` and `cluster`]
    #[arg(long, env = "PROGLOG_RETRY_FOR", value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) retry_for: Option<Duration>,

    #[command(flatten)]
    auth: AuthArgs,
}

/// Flags for measuring a server instead of this machine's disk.
#[derive(Args, Clone, Debug)]
pub(crate) struct CallArgs {
    /// Call the server at this address, over gRPC
    #[arg(long, env = "PROGLOG_SERVER", value_name = "HOST:PORT", value_parser = parse_servers)]
    pub(crate) server: Option<String>,

    /// Number of clients that call the server at once, in the second run
    #[arg(long, env = "PROGLOG_CLIENTS", value_name = "N", default_value = "64")]
    #[arg(value_parser = parse_positive)]
    pub(crate) clients: u64,
}

/// The flag for measuring a server over HTTP.
#[derive(Args, Clone, Debug)]
pub(crate) struct HttpArgs {
    /// Call the server at this address, over HTTP
    #[arg(long, env = "PROGLOG_HTTP", value_name = "HOST:PORT", conflicts_with = "server")]
    pub(crate) http: Option<String>,
}

/// The client's TLS settings and credentials.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct AuthArgs {
    /// Connect with TLS, and accept only servers with a certificate from these CAs (PEM)
    #[arg(long, env = "PROGLOG_TLS_CA", value_name = "FILE")]
    tls_ca: Option<PathBuf>,

    /// The client's certificate (PEM), for servers that require one
    #[arg(long, env = "PROGLOG_CLIENT_CERT", value_name = "FILE")]
    client_cert: Option<PathBuf>,

    /// The private key of the client's certificate (PEM), readable only by its owner
    #[arg(long, env = "PROGLOG_CLIENT_KEY", value_name = "FILE")]
    client_key: Option<PathBuf>,

    /// The name in the server's certificate, if it isn't the host of the address
    #[arg(long, env = "PROGLOG_TLS_SERVER_NAME", value_name = "NAME")]
    tls_server_name: Option<String>,

    /// A file with a bearer token, readable only by its owner [default: the token in PROGLOG_TOKEN]
    #[arg(long, env = "PROGLOG_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<PathBuf>,

    /// Log in as this user, with the password from --password-file or PROGLOG_PASSWORD
    #[arg(long, env = "PROGLOG_USER", value_name = "NAME")]
    user: Option<String>,

    /// A file with the user's password, readable only by its owner
    #[arg(long, env = "PROGLOG_PASSWORD_FILE", value_name = "FILE")]
    password_file: Option<PathBuf>,
}

impl AuthArgs {
    fn tls(&self) -> Result<Option<Arc<ClientTls>>, Failure> {
        let cert = self.client_cert.is_some();
        let key = self.client_key.is_some();
        let ca = self.tls_ca.is_some();
        let name = self.tls_server_name.is_some();
        typed_flags::check(&[
            ("--client-cert", cert, "--client-key", key),
            ("--client-key", key, "--client-cert", cert),
            ("--client-cert", cert, "--tls-ca", ca),
            ("--tls-server-name", name, "--tls-ca", ca),
        ])?;
        let Some(ca) = self.tls_ca.clone() else { return Ok(None) };
        let identity = self.client_cert.clone().zip(self.client_key.clone());
        let identity = identity.map(|(cert, key)| IdentityFiles { cert, key });
        let options = ClientTlsOptions { ca, identity, server_name: self.tls_server_name.clone() };
        let tls = ClientTls::load(options);
        let tls = tls.map_err(|error| Failure::new(StableCode::Tls, error.to_string()))?;
        Ok(Some(Arc::new(tls)))
    }

    fn token(&self) -> Result<Option<Token>, Failure> {
        let has_file = self.password_file.is_some();
        typed_flags::check(&[("--password-file", has_file, "--user", self.user.is_some())])?;
        if let Some(user) = &self.user {
            let token = self.password(
                |path| Token::password_file(user, path),
                |text| Token::password(user, text),
            );
            return token.map(Some);
        }
        let token = match (&self.token_file, variable("PROGLOG_TOKEN")) {
            (Some(path), _) => Token::file(path),
            (None, Some(token)) => Token::fixed(&token),
            (None, None) => return Ok(None),
        };
        token
            .map(Some)
            .map_err(|error| Failure::new(StableCode::Token, error.to_string()).exit(Exit::Usage))
    }

    /// Passes the password of `--user` to one of two functions, depending on where it is.
    fn password<T>(
        &self,
        of_file: impl FnOnce(&Path) -> Result<T, PasswordError>,
        of_text: impl FnOnce(&str) -> Result<T, PasswordError>,
    ) -> Result<T, Failure> {
        if self.token_file.is_some() {
            let message = "--user and --token-file both say who is calling";
            return Err(Failure::usage(message).hint("leave one out"));
        }
        let password = match (&self.password_file, variable("PROGLOG_PASSWORD")) {
            (Some(path), _) => of_file(path),
            (None, Some(password)) => of_text(&password),
            (None, None) => {
                let hint = "add --password-file, or set PROGLOG_PASSWORD";
                return Err(Failure::usage("--user needs a password").hint(hint));
            }
        };
        password.map_err(|error| Failure::new(StableCode::Password, error.to_string()))
    }

    /// The configuration of a client that uses these flags.
    pub(crate) fn config(&self) -> Result<ClientConfig, Failure> {
        Ok(ClientConfig { tls: self.tls()?, token: self.token()?, ..ClientConfig::default() })
    }

    /// The same TLS and login, for Kafka's protocol.
    pub(crate) fn for_kafka(&self) -> Result<FlagLogin, Failure> {
        let credentials = match &self.user {
            Some(user) => {
                let password = self.password(Password::read, Password::new)?;
                Some(FlagCredentials::Password { user: user.clone(), password })
            }
            None => self.token()?.map(FlagCredentials::Bearer),
        };
        Ok(FlagLogin { tls: self.tls()?, server_name: self.tls_server_name.clone(), credentials })
    }

    /// Whether a flag or a variable asks for TLS or a login. A password alone does neither.
    pub(crate) fn is_given(&self) -> bool {
        let files = [&self.tls_ca, &self.client_cert, &self.client_key, &self.token_file];
        files.iter().any(|file| file.is_some())
            || self.user.is_some()
            || variable("PROGLOG_TOKEN").is_some()
    }

    /// Returns the value of `--password-file`, for a command in which that flag names a new password and has no
    /// variable. The caller's own password then comes only from the environment.
    pub(crate) fn take_new_password_file(&mut self) -> Option<PathBuf> {
        let own = std::env::var_os("PROGLOG_PASSWORD_FILE").filter(|it| !it.is_empty());
        std::mem::replace(&mut self.password_file, own.map(PathBuf::from))
    }

    /// Whether `--user` is given without any password.
    pub(crate) fn lacks_password(&self) -> bool {
        self.user.is_some()
            && self.password_file.is_none()
            && variable("PROGLOG_PASSWORD").is_none()
    }
}

/// The value of a variable that has no flag, because it is a secret.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

impl ServerArgs {
    /// The server that the flags name, or else the directory at `root`.
    pub(crate) fn target(&self, root: &Path) -> Result<Target, Failure> {
        let Some(address) = &self.server else { return Ok(Target::directory(root)) };
        self.client(address).map(Target::Server)
    }

    /// Like [`ServerArgs::target`], for a long command: connects as [`ServerArgs::connect`] does, and `stop` interrupts
    /// later calls.
    pub(crate) fn lasting_target(
        &self,
        root: &Path,
        log: &LogName,
        follows: bool,
        stop: &Stop,
    ) -> Result<Target, Failure> {
        let Some(address) = &self.server else { return Ok(Target::directory(root)) };
        let mut server = self.connect(address, log, follows, &[])?.0;
        server.stop = stop.clone();
        Ok(Target::Server(server))
    }

    /// A client of the server that the flags name, or else of the one at `default`.
    pub(crate) fn client(&self, default: &str) -> Result<BlockingClient, Failure> {
        let total = self.retry_for.unwrap_or(SHORT_RETRY_TIMEOUT);
        let retry = RetryConfig { total, ..RetryConfig::default() };
        let config = ClientConfig { retry, ..self.auth.config()? };
        BlockingClient::lazy(self.server.as_deref().unwrap_or(default), config)
    }

    /// Connects to the server at `address`, as [`BlockingClient::connect`] says. With `follows`, later calls are
    /// retried forever unless `--retry-for` is given.
    pub(crate) fn connect(
        &self,
        address: &str,
        log: &LogName,
        follows: bool,
        times: &[u64],
    ) -> Result<(BlockingClient, Result<LogStatus, ClientError>), Failure> {
        let default = if follows { Duration::MAX } else { RetryConfig::default().total };
        let total = self.retry_for.unwrap_or(default);
        let retry = RetryConfig { total, ..RetryConfig::default() };
        let config = ClientConfig { retry, ..self.auth.config()? };
        let retry_for = self.retry_for.unwrap_or_default();
        BlockingClient::connect(address, log, config, retry_for, times).map_err(|mut failure| {
            let may_be_starting = failure.code == StableCode::Unavailable
                && !failure.message.contains(crate::client::EXPECTS_TLS);
            if may_be_starting && self.retry_for.is_none() {
                let hint = failure.hint.get_or_insert_default();
                hint.push_str("; --retry-for 1m waits for a server that is being started");
            }
            failure
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_without_a_port_gets_the_default_one() {
        for (given, meant) in [
            ("localhost", "localhost:8400"),
            ("10.0.0.7", "10.0.0.7:8400"),
            ("[::1]", "[::1]:8400"),
            ("a, b:1,c", "a:8400, b:1,c:8400"),
        ] {
            assert_eq!(parse_servers(given), Ok(meant.to_owned()));
        }
        for unchanged in ["a:1", "[::1]:1", "", "8400", "a:", "::1", "http://a", "./data"] {
            assert_eq!(parse_servers(unchanged), Ok(unchanged.to_owned()));
        }
    }

    #[test]
    fn an_incomplete_identity_is_rejected_wherever_it_comes_from() {
        let file = |name: &str| Some(PathBuf::from(name));
        let none = AuthArgs::default;
        for (auth, said) in [
            (AuthArgs { client_cert: file("a"), tls_ca: file("b"), ..none() }, "--client-key"),
            (AuthArgs { client_key: file("a"), tls_ca: file("b"), ..none() }, "--client-cert"),
            (AuthArgs { client_cert: file("a"), client_key: file("b"), ..none() }, "--tls-ca"),
            (AuthArgs { tls_server_name: Some("a".to_owned()), ..none() }, "--tls-ca"),
        ] {
            let failure = auth.config().expect_err(said);
            assert!(failure.message.ends_with(&format!(" needs {said}")), "{failure}");
        }
    }
}
