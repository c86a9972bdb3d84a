//! The output of `bucket`.

use std::io::{self, Write};

use serde_json::json;

use crate::bucket::Verified;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::output::{binary_bytes, print_json, print_result, print_table};
use crate::log::LogName;
use crate::log::copies::bucket::BucketCopy;
use crate::service::BucketStatus;
use crate::text::printable::printable;
use crate::text::time::display_time;

pub(super) fn status(
    status: &BucketStatus,
    context: &Context,
    out: &mut impl Write,
) -> io::Result<Exit> {
    let exit = if status.problems.is_empty() { Exit::Done } else { Exit::Failed };
    if context.is_json() {
        return print_json(out, status).map(|()| exit);
    }

    let state = match status {
        BucketStatus { fenced: true, .. } => "fenced".to_owned(),
        BucketStatus { age_seconds: 0, cut_time: Some(_), .. } => {
            "current as of the last cycle".to_owned()
        }
        BucketStatus { age_seconds: BucketStatus::UNKNOWN_AGE, .. } => {
            "behind for an unknown time".to_owned()
        }
        BucketStatus { age_seconds, .. } => format!("behind for {age_seconds} s"),
    };
    let rows = [
        ("bucket", status.url.clone()),
        ("state", state),
        ("backup of", status.cut_time.clone().unwrap_or_else(|| "-".to_owned())),
        ("stored", binary_bytes(status.stored_bytes)),
        ("waiting", binary_bytes(status.waiting_bytes)),
        ("eviction", if status.evicts { "on" } else { "off" }.to_owned()),
    ];

    let omitted = "the stored ACL rules and users; `proglog acl export` saves the rules";
    let omitted = status.omits_stored_access.then(|| ("left out", omitted.to_owned()));
    let problems = status.problems.iter().map(|it| ("problem", it.clone()));
    for (name, value) in rows.into_iter().chain(omitted).chain(problems) {
        writeln!(out, "{:11}{}", format!("{name}:"), printable(&context.complete(&value)))?;
    }
    out.flush().map(|()| exit)
}

pub(super) fn confirmed(
    status: &BucketStatus,
    context: &Context,
    out: &mut impl Write,
) -> io::Result<Exit> {
    let url = (!status.url.is_empty()).then_some(&status.url);
    let mut text = match url {
        Some(url) => format!("confirmed that the backup is in {}", printable(url)),
        None => "confirmed that the server has no backup in a bucket".to_owned(),
    };
    // The operator's next step may be to delete the former backup.
    let problems = &status.problems;
    text.extend(
        problems
            .iter()
            .map(|problem| format!("\nproblem: {}", printable(&context.complete(problem)))),
    );
    print_result(out, context.output, &text, &json!({"url": url, "problems": problems}))?;
    Ok(if problems.is_empty() { Exit::Done } else { Exit::Failed })
}

pub(super) fn verified(
    verified: &Verified,
    context: &Context,
    out: &mut impl Write,
) -> io::Result<Exit> {
    let Verified { root, manifest, catalog, damage } = verified;
    let logs = Vec::from_iter(catalog.logs().map(|log| (&log.name, &manifest.logs[&log.id])));
    let behind = logs.iter().filter(|(_, log)| log.is_behind).map(|(name, _)| {
        format!("the log {name} lacks records that the server couldn't upload; see `proglog bucket status`")
    });
    let mut problems = Vec::from_iter(damage.iter().map(ToString::to_string).chain(behind));
    let (exit, verdict) = if !problems.is_empty() {
        (Exit::Damaged, "damaged")
    } else if logs.iter().all(|(_, log)| log.copy.end.0 == 0) {
        problems.push(
            "the backup has no record; if its server has some, `proglog bucket status` says why"
                .to_owned(),
        );
        (Exit::Failed, "empty")
    } else {
        (Exit::Done, "sound")
    };

    let mut saved = Vec::from_iter(root.manifests().map(|it| it.cut_us).filter(|time| *time > 0));
    saved.sort_unstable();
    saved.dedup();
    let saved = Vec::from_iter(saved.into_iter().map(display_time));
    let time = display_time(manifest.cut_us);
    let lowest = |name: &LogName, copy: &BucketCopy| copy.start.max(catalog.deleted_to(name));

    if context.is_json() {
        let logs = logs.iter().map(|(name, log)| json!({"log": name.as_str(), "lowest_offset": lowest(name, &log.copy).0, "next_offset": log.copy.end.0}));
        let document = json!({"time": time, "logs": Vec::from_iter(logs), "saved": saved, "problems": problems});
        return print_json(out, &document).map(|()| exit);
    }

    let rows = logs.iter().map(|(name, log)| {
        let packed_bytes = binary_bytes(log.copy.packs.iter().map(|pack| pack.info.n_bytes).sum());
        [
            name.to_string(),
            lowest(name, &log.copy).to_string(),
            log.copy.end.to_string(),
            packed_bytes,
        ]
    });
    print_table(out, ["LOG", " LOWEST", " NEXT", " IN PACKS"], rows)?;
    saved.iter().try_for_each(|time| writeln!(out, "saved: {time}"))?;
    problems.iter().try_for_each(|problem| writeln!(out, "problem: {}", printable(problem)))?;
    writeln!(out, "the backup of {time} is {verdict}")?;
    out.flush().map(|()| exit)
}
