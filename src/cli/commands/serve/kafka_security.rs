//! Checks the security of one Kafka listener against the server's other flags.

use super::address::ListenAddress;
use super::security_args::SecurityArgs;
use crate::cli::reporting::failure::Failure;
use crate::server::kafka::SecurityProtocol;

/// The value of `--kafka-security` or `--external-kafka-security`, with the server's settings that it relies on.
pub(super) struct ListenerSecurity<'a> {
    pub(super) flag: &'static str,
    pub(super) protocol: SecurityProtocol,
    pub(super) server: &'a SecurityArgs,
}

impl ListenerSecurity<'_> {
    /// Rejects a protocol that the server can't offer. The listener would be less protected than its flag says.
    pub(super) fn check_offered(&self) -> Result<(), Failure> {
        let needed = if self.protocol.has_tls() && !self.server.has_tls() {
            "--tls-cert and --tls-key"
        } else if self.protocol.has_sasl()
            && !self.server.has_logins()
            && !self.server.stored_access
        {
            "--users-file or --token-key"
        } else {
            return Ok(());
        };
        Err(Failure::usage(format!("{} {} needs {needed}", self.flag, self.protocol.name())))
    }

    /// Rejects a listener for other machines that lacks TLS or authentication. With `--insecure`, it warns instead.
    pub(super) fn allow_public(
        &self,
        address_flag: &str,
        address: &ListenAddress,
        is_insecure: bool,
    ) -> Result<(), Failure> {
        let weakness = match self.protocol {
            SecurityProtocol::SaslSsl => return Ok(()),
            SecurityProtocol::Ssl if self.server.has_client_ca() => return Ok(()),
            SecurityProtocol::Ssl => "no authentication without --tls-client-ca",
            SecurityProtocol::SaslPlaintext => "no encryption",
            SecurityProtocol::Plaintext => "neither encryption nor authentication",
        };
        let flag = self.flag;
        let protocol = self.protocol.name();
        let message = format!(
            "{address_flag} {address} can be reached from other machines, and {flag} {protocol} has {weakness}"
        );
        if !is_insecure {
            let hint = "use sasl_ssl, or ssl with --tls-client-ca; or use --insecure if the network is trusted";
            return Err(Failure::usage(message).hint(hint));
        }
        tracing::warn!("INSECURE: {message}");
        Ok(())
    }
}
