//! `proglog certs server` and `certs client`: the certificates that the CA issues.

use clap::Args;
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose};

use super::ca::{Ca, CertsDirArgs, params};
use super::certificate_files::CertificateFiles;
use super::names::{parse_client_name, parse_common_name, parse_host};
use super::period::days;
use super::report::{CertificateReport, word};
use crate::cli::reporting::failure::Failure;

/// Issue a server certificate
#[derive(Args, Clone, Debug)]
pub(super) struct ServerCertArgs {
    /// A DNS name or an IP address by which clients reach the server; repeatable
    #[arg(long = "name", env = "PROGLOG_NAME", value_name = "HOST", value_delimiter = ',')]
    #[arg(default_values = ["localhost", "127.0.0.1", "::1"], value_parser = parse_host)]
    names: Vec<String>,

    /// The common name [default: the first --name]
    #[arg(long, env = "PROGLOG_CN", value_name = "NAME", value_parser = parse_common_name)]
    cn: Option<String>,

    /// For how many days it is valid, at most as long as the CA
    #[arg(long, env = "PROGLOG_DAYS", value_name = "N", default_value = "90")]
    #[arg(value_parser = days())]
    days: u32,

    /// For mutual TLS between the nodes of a cluster: the files are named after the common name
    #[arg(long)]
    peer: bool,

    #[command(flatten)]
    dir: CertsDirArgs,

    /// Replace an existing certificate
    #[arg(long)]
    force: bool,
}

pub(super) fn server(args: &ServerCertArgs) -> anyhow::Result<CertificateReport> {
    let dir = &args.dir.out;
    let first = args.names.first().map_or("server", String::as_str);
    let cn = match &args.cn {
        Some(cn) => cn.clone(),
        None => parse_common_name(first)
            .map_err(|reason| Failure::usage(format!("{reason}: give a shorter one with --cn")))?,
    };
    let name = if args.peer { &cn } else { "server" };
    let pair = CertificateFiles::new(dir, name).replacing(args.force);
    pair.check_free().map_err(|failure| failure.hint("--force replaces it"))?;

    let ca = Ca::load(dir)?;
    let hosts = CertificateParams::new(args.names.clone())?;
    let mut subject = params(&cn);
    subject.subject_alt_names = hosts.subject_alt_names;
    // Nodes connect to each other, so each is also a client.
    let purposes = [ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let purposes = if args.peer { &purposes[..] } else { &purposes[..1] };
    let period = ca.issue(subject, purposes, args.days, &pair)?;

    let peer = if args.peer { "peer-" } else { "" };
    let ca_flag = if args.peer { "--peer-tls-ca" } else { "--tls-client-ca" };
    let next = format!(
        "proglog serve --{peer}tls-cert {} --{peer}tls-key {} {ca_flag} {}",
        word(&pair.certificate),
        word(&pair.key),
        word(&dir.join("ca.pem")),
    );
    let mut report = CertificateReport::new(&pair, "server", &cn, period, next);
    report.names.clone_from(&args.names);
    Ok(report)
}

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

pub(super) fn client(args: &ClientCertArgs) -> anyhow::Result<CertificateReport> {
    let dir = &args.dir.out;
    let pair = CertificateFiles::new(dir, &args.cn).replacing(args.force);
    pair.check_free().map_err(|failure| failure.hint("--force replaces it"))?;

    let purposes = [ExtendedKeyUsagePurpose::ClientAuth];
    let period = Ca::load(dir)?.issue(params(&args.cn), &purposes, args.days, &pair)?;

    let next = format!(
        "proglog read --server localhost:8400 --tls-ca {} --client-cert {} --client-key {}",
        word(&dir.join("ca.pem")),
        word(&pair.certificate),
        word(&pair.key),
    );
    Ok(CertificateReport::new(&pair, "client", &args.cn, period, next))
}
