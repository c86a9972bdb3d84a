//! The four ways in which a listener can be secured, which Kafka's clients choose with `security.protocol`.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SecurityProtocol {
    /// No TLS, and all clients are anonymous.
    Plaintext,
    /// TLS. Clients need a certificate if the server has CAs for them, and are anonymous otherwise.
    Ssl,
    /// No TLS, and clients log in.
    SaslPlaintext,
    /// TLS without client certificates, and clients log in.
    SaslSsl,
}

impl SecurityProtocol {
    /// Parses a name in any case, since Java's clients write it in capitals.
    pub(crate) fn parse(text: &str) -> Result<SecurityProtocol, &'static str> {
        let all = [Self::Plaintext, Self::Ssl, Self::SaslPlaintext, Self::SaslSsl];
        let found = all.into_iter().find(|protocol| protocol.name().eq_ignore_ascii_case(text));
        found.ok_or("use plaintext, ssl, sasl_plaintext or sasl_ssl")
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Plaintext => "plaintext",
            Self::Ssl => "ssl",
            Self::SaslPlaintext => "sasl_plaintext",
            Self::SaslSsl => "sasl_ssl",
        }
    }

    pub(crate) const fn has_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    pub(crate) const fn has_sasl(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }
}
