//! Flags for TLS, authentication and authorization, and the files that they name.

use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use clap::builder::{BoolishValueParser, NonEmptyStringValueParser};

use super::http_origin::parse_origin;
use super::interface::Exposure;
use crate::cli::parsing::typed_flags;
use crate::cli::reporting::failure::Failure;
use crate::client::identity_provider::{as_url, keys_at};
use crate::error::StableCode;
use crate::security::tls::{IdentityFiles, ServerTls, TlsFiles};
use crate::security::{
    AccessList, AccessListConfig, AclLimits, DEFAULT_LEEWAY, Guard, GuardConfig, ProviderKeys,
    TokenConfig, Users, Verifier,
};
use crate::server::Protection;
use crate::service::health::Safeguards;

/// TLS, authentication and authorization.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "TLS and logins")]
pub(super) struct SecurityArgs {
    /// The server's certificate, followed by its intermediate CAs (PEM); turns TLS on
    #[arg(long, env = "PROGLOG_TLS_CERT", value_name = "FILE")]
    tls_cert: Option<PathBuf>,

    /// The private key of the certificate (PEM), readable only by its owner
    #[arg(long, env = "PROGLOG_TLS_KEY", value_name = "FILE")]
    tls_key: Option<PathBuf>,

    /// Accept only clients with a certificate from these CAs (PEM): mutual TLS
    #[arg(long, env = "PROGLOG_TLS_CLIENT_CA", value_name = "FILE")]
    tls_client_ca: Option<PathBuf>,

    /// Accept the names and passwords of the users in this file, which `proglog users` edits
    #[arg(long, env = "PROGLOG_USERS_FILE", value_name = "FILE")]
    users_file: Option<PathBuf>,

    /// Accept bearer tokens (JWT) that this key verifies: PEM, JWKS, a secret, or the URL of a JWKS; repeatable
    #[arg(long, env = "PROGLOG_TOKEN_KEY", value_name = "FILE|URL")]
    token_key: Vec<PathBuf>,

    /// The CAs that sign the certificate of that URL's server (PEM) [default: those of the system]
    #[arg(long, env = "PROGLOG_TOKEN_KEY_CA", value_name = "FILE")]
    token_key_ca: Option<PathBuf>,

    /// The audience that tokens have to name
    #[arg(long, env = "PROGLOG_TOKEN_AUDIENCE", value_name = "NAME")]
    token_audience: Option<String>,

    /// The issuer that tokens have to name
    #[arg(long, env = "PROGLOG_TOKEN_ISSUER", value_name = "NAME")]
    token_issuer: Option<String>,

    /// The claim that names the caller, if a key from a URL verifies the token [default: sub]
    #[arg(long, env = "PROGLOG_TOKEN_SUBJECT_CLAIM", value_name = "CLAIM")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    token_subject_claim: Option<String>,

    /// Use a URL in --token-key without an ACL, so that every valid token may do everything
    ///
    /// Some providers, such as Kubernetes, Google and GitHub, give any of their users a token for any audience.
    #[arg(long, env = "PROGLOG_ADMIT_ANY_TOKEN", value_parser = BoolishValueParser::new())]
    admit_any_token: bool,

    /// The ACL policy: one rule per line, such as `p, root, *, produce`
    #[arg(long, env = "PROGLOG_ACL_POLICY_FILE", value_name = "FILE")]
    #[arg(help_heading = "Access control")]
    acl_policy_file: Option<PathBuf>,

    /// The Casbin model of the policy [default: built in; subject, log and action have to be equal]
    #[arg(long, env = "PROGLOG_ACL_MODEL_FILE", value_name = "FILE")]
    #[arg(help_heading = "Access control")]
    acl_model_file: Option<PathBuf>,

    /// Let Kafka's tools manage further ACL rules and users, which the server stores; they only add to the files
    ///
    /// Give it to every node. Whoever has `admin` on `*` in the policy can then grant any right to anybody. Backups
    /// and buckets have neither these rules nor these users.
    #[arg(long, env = "PROGLOG_STORED_ACCESS", value_parser = BoolishValueParser::new())]
    #[arg(help_heading = "Access control")]
    pub(super) stored_access: bool,

    /// Leave the modes of the log's files to the umask; otherwise a server with logins keeps other users out of them
    #[arg(long, env = "PROGLOG_KEEP_FILE_MODES", value_parser = BoolishValueParser::new())]
    #[arg(help_heading = "Access control")]
    keep_file_modes: bool,

    /// The name of the default log in the policy; no named log may have it
    #[arg(long, env = "PROGLOG_LOG_NAME", value_name = "NAME", default_value = "log")]
    #[arg(help_heading = "Access control")]
    log_name: String,

    /// Another host name of the server, such as that of a proxy; repeatable
    ///
    /// Web pages of that host may send requests. A server without logins rejects requests for names that it doesn't
    /// know, unless this is `*`.
    #[arg(long, env = "PROGLOG_HTTP_NAME", value_name = "NAME", value_parser = parse_host_name)]
    #[arg(help_heading = "Access control")]
    pub(super) http_name: Vec<String>,

    /// Let web pages of this origin use HTTP (CORS), such as https://app.example.com; repeatable
    #[arg(long, env = "PROGLOG_HTTP_ORIGIN", value_name = "ORIGIN", value_parser = parse_origin)]
    #[arg(help_heading = "Access control")]
    pub(super) http_origin: Vec<String>,
}

impl SecurityArgs {
    /// Which addresses a port with these settings may listen on.
    pub(super) fn exposure(&self, is_insecure: bool) -> Exposure {
        match (self.is_protected(), is_insecure) {
            (true, _) => Exposure::Protected,
            (false, true) => Exposure::Insecure,
            (false, false) => Exposure::Private,
        }
    }

    /// Whether connections are encrypted and clients have to authenticate, so that other machines may reach the server.
    fn is_protected(&self) -> bool {
        self.has_tls() && self.knows_callers()
    }

    pub(super) const fn has_tls_or_logins(&self) -> bool {
        self.has_tls() || self.has_logins()
    }

    pub(super) fn safeguards(&self) -> Safeguards {
        Safeguards {
            has_tls: self.has_tls(),
            has_logins: self.knows_callers(),
            has_acl: self.acl_policy_file.is_some(),
            has_key_url: self.has_key_url(),
        }
    }

    /// Whether the machine's other users are kept out of the log's files, where they would need no login.
    pub(super) fn has_private_files(&self) -> bool {
        self.knows_callers() && !self.keep_file_modes
    }

    fn has_key_url(&self) -> bool {
        self.token_key.iter().any(|key| as_url(key).is_some())
    }

    fn knows_callers(&self) -> bool {
        self.has_client_ca() || self.has_logins()
    }

    pub(super) const fn has_tls(&self) -> bool {
        self.tls_cert.is_some() && self.tls_key.is_some()
    }

    pub(super) const fn has_client_ca(&self) -> bool {
        self.tls_client_ca.is_some()
    }

    /// Whether clients can log in with a password or a token.
    pub(super) const fn has_logins(&self) -> bool {
        self.users_file.is_some() || !self.token_key.is_empty()
    }

    fn check_pairs(&self) -> Result<(), Failure> {
        let cert = self.tls_cert.is_some();
        let key = self.tls_key.is_some();
        let policy = self.acl_policy_file.is_some();
        let model = self.acl_model_file.is_some();
        let takes_tokens = !self.token_key.is_empty();
        let has_url = self.has_key_url();
        let has_claim = self.token_subject_claim.is_some();
        let logins = "--users-file, --token-key or --tls-client-ca";
        typed_flags::check(&[
            ("--tls-cert", cert, "--tls-key", key),
            ("--tls-key", key, "--tls-cert", cert),
            ("--tls-client-ca", self.tls_client_ca.is_some(), "--tls-cert", cert),
            ("--token-audience", self.token_audience.is_some(), "--token-key", takes_tokens),
            ("--token-issuer", self.token_issuer.is_some(), "--token-key", takes_tokens),
            ("--token-key-ca", self.token_key_ca.is_some(), "a URL in --token-key", has_url),
            ("--token-subject-claim", has_claim, "a URL in --token-key", has_url),
            ("--acl-model-file", model, "--acl-policy-file", policy),
            // So the server stays closed, and open to its administrator, if what it has stored is lost or ignored.
            ("--stored-access", self.stored_access, "--acl-policy-file", policy),
            ("--stored-access", self.stored_access, logins, self.knows_callers()),
        ])
    }

    /// Loads the files of certificates, keys, users and policies. An ACL needs callers that can authenticate, or a
    /// Kafka listener for anonymous ones.
    pub(super) fn load(&self, admits_anonymous: bool) -> Result<Protection, Failure> {
        self.check_pairs()?;
        if self.acl_policy_file.is_some() && !self.knows_callers() && !admits_anonymous {
            let message =
                "--acl-policy-file alone lets nobody in, because no client can authenticate";
            return Err(
                Failure::usage(message).hint("add --users-file, --token-key or --tls-client-ca")
            );
        }
        let mut guard = Guard::new(GuardConfig {
            verifier: self.verifier()?,
            access_list: self.access_list()?,
            log_name: self.log_name.clone(),
            has_client_ca: self.tls_client_ca.is_some(),
        });
        if self.stored_access {
            guard = guard.with_stored_access(Arc::default());
        }
        if let Some(path) = &self.users_file {
            let users = Users::open(path).map_err(|error| unusable(StableCode::Users, &error))?;
            guard = guard.with_users(users);
        }
        Ok(Protection { tls: self.tls()?.map(Arc::new), guard: Some(Arc::new(guard)) })
    }

    fn tls(&self) -> Result<Option<ServerTls>, Failure> {
        let (Some(cert), Some(key)) = (self.tls_cert.clone(), self.tls_key.clone()) else {
            return Ok(None);
        };
        let client_ca = self.tls_client_ca.clone();
        let files = TlsFiles { identity: IdentityFiles { cert, key }, client_ca };
        ServerTls::load(files).map(Some).map_err(|error| unusable(StableCode::Tls, &error))
    }

    fn verifier(&self) -> Result<Option<Verifier>, Failure> {
        if self.token_key.is_empty() {
            return Ok(None);
        }
        let mut key_files = Vec::new();
        let mut providers = Vec::new();
        for key in &self.token_key {
            match as_url(key) {
                Some(url) => providers.push(Arc::new(self.provider(url)?)),
                None => key_files.push(key.clone()),
            }
        }
        let config = TokenConfig {
            key_files,
            audience: self.token_audience.clone(),
            issuer: self.token_issuer.clone(),
            leeway: DEFAULT_LEEWAY,
        };
        Verifier::with_providers(config, providers)
            .map(|verifier| Some(verifier.with_subject_claim(self.token_subject_claim.clone())))
            .map_err(|error| unusable(StableCode::Key, &error))
    }

    fn provider(&self, url: &str) -> Result<ProviderKeys, Failure> {
        let keys = keys_at(url, self.token_key_ca.clone(), "--token-key-ca")
            .map_err(|reason| Failure::new(StableCode::Key, format!("--token-key: {reason}")))?;
        let has_acl = self.safeguards().has_acl;
        if self.token_issuer.is_none() || (self.token_audience.is_none() && !has_acl) {
            let message = "a URL in --token-key needs --token-issuer, and --token-audience or an ACL, because a \
                           provider signs the tokens for other services with the same keys";
            let hint = "give the `iss` and the `aud` that `proglog token inspect` shows for a client's token; \
                        if that has no `aud`, give --acl-policy-file";
            return Err(Failure::usage(message).hint(hint));
        }
        if !has_acl && !self.admit_any_token {
            let message = "a URL in --token-key needs an ACL, because some providers give any of their users a token \
                           for any audience";
            let hint = "add --acl-policy-file; or add --admit-any-token if everybody who gets a token for this \
                        audience may do everything";
            return Err(Failure::usage(message).hint(hint));
        }
        Ok(keys)
    }

    pub(super) const fn has_custom_model(&self) -> bool {
        self.acl_model_file.is_some()
    }

    fn access_list(&self) -> Result<Option<AccessList>, Failure> {
        let Some(policy_file) = self.acl_policy_file.clone() else { return Ok(None) };
        let config = AccessListConfig { policy_file, model_file: self.acl_model_file.clone() };
        let limits = AclLimits { forbids_deny: self.stored_access };
        AccessList::open_within(config, limits)
            .map(Some)
            .map_err(|error| unusable(StableCode::Acl, &error))
    }
}

/// Parses a host name, which has neither a scheme nor a port, or `*`.
fn parse_host_name(text: &str) -> Result<String, String> {
    let is_of_a_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    if text != "*" && (text.is_empty() || !text.bytes().all(is_of_a_name)) {
        return Err(format!(
            "`{text}` is not a name: use a host without scheme and port, such as log.example"
        ));
    }
    Ok(text.to_owned())
}

/// The failure for a file that can't be used. The server doesn't start without the protection that was asked for.
fn unusable(code: StableCode, error: &dyn std::error::Error) -> Failure {
    Failure::new(code, error.to_string())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Only {
        #[command(flatten)]
        security: SecurityArgs,
    }

    fn parse(words: &str) -> SecurityArgs {
        Only::parse_from(std::iter::once("test").chain(words.split(' '))).security
    }

    #[test]
    fn half_of_a_pair_is_rejected() {
        for (words, missing) in [
            ("--tls-cert a --token-key k", "--tls-key"),
            ("--tls-key a", "--tls-cert"),
            ("--tls-client-ca a", "--tls-cert"),
            ("--token-audience a", "--token-key"),
            ("--token-issuer a", "--token-key"),
            ("--token-key k --token-key-ca a", "a URL in --token-key"),
            ("--token-key k --token-subject-claim a", "a URL in --token-key"),
            ("--acl-model-file a", "--acl-policy-file"),
            ("--stored-access --users-file u", "--acl-policy-file"),
            ("--stored-access --acl-policy-file p", "--users-file, --token-key or --tls-client-ca"),
        ] {
            let security = parse(words);
            assert!(!security.is_protected(), "{words}");
            let failure = security.load(false).expect_err(words);
            assert!(failure.message.ends_with(&format!(" needs {missing}")), "{failure}");
        }
        assert!(parse("--tls-cert a --tls-key b --token-key k").is_protected());
        assert!(parse("--tls-cert a --tls-key b --users-file u").is_protected());
        assert!(!parse("--users-file u").is_protected());
    }

    #[test]
    fn a_url_of_keys_needs_an_issuer_and_either_an_acl_or_an_audience_and_consent() {
        let policy = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&policy, "p, root, *, admin\n").expect("written");
        let acl = format!("--acl-policy-file {}", policy.path().display());
        let load =
            |more: &str| parse(&format!("--token-key http://127.0.0.1:1 {more}")).load(false);
        for half in ["--token-issuer a --admit-any-token", "--token-audience a", acl.as_str()] {
            let failure = load(half).expect_err(half);
            assert!(
                failure.message.contains("needs --token-issuer, and --token-audience or an ACL")
            );
        }
        let failure = load("--token-issuer a --token-audience a").expect_err("no ACL");
        assert!(failure.hint.is_some_and(|hint| hint.contains("--admit-any-token")));
        assert!(load("--token-issuer a --token-audience a --admit-any-token").is_ok());
        assert!(load(&format!("--token-issuer a {acl}")).is_ok());
    }

    #[test]
    fn a_host_name_has_no_scheme_and_no_port() {
        assert_eq!(parse_host_name("log.example"), Ok("log.example".to_owned()));
        assert_eq!(parse_host_name("*"), Ok("*".to_owned()));
        for bad in
            ["", "log.example:443", "https://log.example", "[::1]", "a b", "a/b", "*.example"]
        {
            assert!(parse_host_name(bad).is_err(), "{bad}");
        }
    }
}
