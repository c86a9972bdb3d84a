//! `proglog certs client`: makes a client's certificate, which tells servers who the client is.

use clap::Args;
use rcgen::ExtendedKeyUsagePurpose;

use super::ca::Ca;
use super::certificate_files::CertificateFiles;
use super::common::{CertsDirArgs, params};
use super::names::parse_client_name;
use super::period::days;
use super::report::{CertificateFacts, CertificateReport, word};

/// Issue a client certificate for mutual TLS; ACLs identify the client by its common name
#[derive(Args, Clone, Debug)]
pub(super) struct ClientCertArgs {
    /// The common name; the files are named after it
    #[arg(long, env = "PROGLOG_CN", value_name = "NAME", value_parser = parse_client_name)]
    cn: String,

    /// For how many days it is valid, at most as long as the CA
    #[arg(long, env = "PROGLOG_DAYS", value_name = "N", default_value = "90")]
    #[arg(value_parser = days())]
    days: u32,

    #[command(flatten)]
    dir: CertsDirArgs,

    /// Replace an existing certificate
    #[arg(long)]
    force: bool,
}

pub(super) fn run(args: &ClientCertArgs) -> anyhow::Result<CertificateReport> {
    let dir = &args.dir.out;
    let pair = CertificateFiles::new(dir, &args.cn).replacing(args.force);
    pair.check_free().map_err(|failure| failure.hint("--force replaces it"))?;
    let ca = Ca::load(dir)?;
    let purposes = [ExtendedKeyUsagePurpose::ClientAuth];
    let issued = ca.issue(params(&args.cn), &purposes, args.days)?;
    pair.write(&issued.certificate, &issued.key)?;
    let next = format!(
        "proglog read --server localhost:8400 --tls-ca {} --client-cert {} --client-key {}",
        word(&dir.join("ca.pem")),
        word(&pair.certificate),
        word(&pair.key),
    );
    Ok(CertificateReport::new(
        &pair,
        CertificateFacts {
            what: "client",
            subject: &args.cn,
            names: &[],
            not_after: issued.period.end(),
            about_key: "its key; keep it secret",
            next,
        },
    ))
}
