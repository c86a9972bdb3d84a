//! The flag and the certificate parameters that all `certs` subcommands share.

use std::path::PathBuf;

use clap::Args;
use rcgen::{CertificateParams, DistinguishedName, DnType};

/// The directory of certificates and keys.
#[derive(Args, Clone, Debug)]
pub(super) struct CertsDirArgs {
    /// The CA's directory, where new files are written, too
    #[arg(long, env = "PROGLOG_OUT", value_name = "DIR", default_value = "certs")]
    pub(super) out: PathBuf,
}

/// Parameters of a certificate whose only name is `common_name`.
pub(super) fn params(common_name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params
}
