//! Connects to Kafka with the TLS and the credentials of proglog's own flags, instead of a properties file.

use std::sync::Arc;

use super::calls::KafkaClient;
use super::config::{KafkaConfig, PasswordLogin, Sasl};
use super::error::{KafkaError, KafkaErrorKind};
use crate::client::Token;
use crate::security::Password;
use crate::security::syntax::credential::ScramHash;
use crate::security::tls::ClientTls;

pub(crate) struct FlagLogin {
    pub(crate) tls: Option<Arc<ClientTls>>,
    /// The name in the certificates of all brokers, if it isn't the host of each.
    pub(crate) server_name: Option<String>,
    pub(crate) credentials: Option<FlagCredentials>,
}

pub(crate) enum FlagCredentials {
    Password { user: String, password: Password },
    Bearer(Token),
}

impl FlagLogin {
    /// Connects to the brokers of `config`. `secret` is what the caller will send, as for [`KafkaConfig::protect`].
    pub(crate) fn connect(
        self,
        mut config: KafkaConfig,
        secret: Option<&'static str>,
    ) -> Result<KafkaClient, KafkaError> {
        config.client_id = "proglog".to_owned();
        config.tls = self.tls.map(|tls| tls.without_alpn());
        config.server_name = self.server_name;
        if let Some(secret) = self.credentials.as_ref().map(|_| "a login").or(secret) {
            config.protect(secret)?;
        }

        let connect = |sasl: Option<Sasl>| {
            let config = KafkaConfig { sasl: sasl.map(Arc::new), ..config.clone() };
            KafkaClient::new(config, || false)?.connected()
        };
        match self.credentials {
            None => connect(None),
            Some(FlagCredentials::Bearer(token)) => {
                let header = token.current();
                let bytes = header.as_bytes().strip_prefix(b"Bearer ").unwrap_or_default();
                connect(Some(Sasl::FixedToken(bytes.to_vec().into())))
            }
            // PLAIN is never tried, because it would give the password to whoever has that address.
            Some(FlagCredentials::Password { user, password }) => with_either_hash(|hash| {
                let password = password.expose().to_vec().into();
                let login = PasswordLogin { scram: Some(hash), user: user.clone(), password };
                connect(Some(Sasl::Password(login)))
            }),
        }
    }
}

/// Tries both SCRAM mechanisms. A user may have a password for only one, and a broker doesn't tell for which.
fn with_either_hash(
    connect: impl Fn(ScramHash) -> Result<KafkaClient, KafkaError>,
) -> Result<KafkaClient, KafkaError> {
    match connect(ScramHash::Sha512) {
        Err(first) if first.kind == KafkaErrorKind::Login => {
            connect(ScramHash::Sha256).map_err(|mut second| {
                if second.message != first.message {
                    second.message = format!("{first}; with SCRAM-SHA-256: {second}");
                }
                second
            })
        }
        result => result,
    }
}
