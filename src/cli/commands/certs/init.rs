//! `proglog certs init`: creates a new CA.

use clap::Args;
use rcgen::{BasicConstraints, IsCa, KeyPair, KeyUsagePurpose};

use super::ca::{CA_NAME, CertsDirArgs, params};
use super::certificate_files::CertificateFiles;
use super::period::{Period, days};
use super::report::{CertificateReport, word};

const SUBJECT: &str = "proglog CA";

/// Create a CA that clients and servers trust
#[derive(Args, Clone, Debug)]
pub(super) struct InitArgs {
    #[command(flatten)]
    dir: CertsDirArgs,

    /// For how many days it is valid
    #[arg(long, env = "PROGLOG_DAYS", value_name = "N", default_value = "3650")]
    #[arg(value_parser = days())]
    days: u32,
}

/// Creates a CA. It never replaces an existing one, which would invalidate every certificate that it has issued.
pub(super) fn run(args: &InitArgs) -> anyhow::Result<CertificateReport> {
    let dir = &args.dir.out;
    let pair = CertificateFiles::new(dir, CA_NAME);
    pair.check_free().map_err(|failure| {
        failure.hint("a CA is never replaced: create another one with --out DIR")
    })?;

    let period = Period::from_now(args.days);
    let mut params = params(SUBJECT);
    period.set(&mut params);
    // Path length 0: no intermediate CAs.
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];

    let key = KeyPair::generate()?;
    let certificate = params.self_signed(&key)?;
    pair.write(&certificate.pem(), &key.serialize_pem())?;

    let out = match dir.to_str() {
        Some("certs") => String::new(),
        _ => format!(" --out {}", word(dir)),
    };
    // Only the directory's name tells that a CA is for a cluster's nodes. The manual calls it `peers`.
    let is_for_peers = dir.file_name().is_some_and(|name| name.to_string_lossy().contains("peer"));
    let peer = if is_for_peers { " --peer" } else { "" };
    let next = format!("proglog certs server{out}{peer} --name localhost --name 127.0.0.1");
    let mut report = CertificateReport::new(&pair, "CA", SUBJECT, period, next);
    report.about_key = "its key; anyone who has it can make trusted certificates";
    Ok(report)
}
