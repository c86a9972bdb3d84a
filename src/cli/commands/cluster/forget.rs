//! `proglog cluster forget`: releases a node from a cluster that never finished bootstrapping.

use std::io::Write;

use serde_json::json;

use super::hints::not_done;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, print_result};
use crate::cli::reporting::suggestions::fill_name;
use crate::cluster::StoppedServer;
use crate::error::StableCode;

pub(super) fn run(context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    let found = StoppedServer::inspect(&context.dir).map_err(|error| not_done(&error))?;
    let cluster = format!("{:016x}", found.membership.cluster);
    if !StoppedServer::forget(&context.dir)? {
        return Err(has_begun(&found, &cluster).into());
    }
    let dir = context.dir.display();
    let sentence = format!("{dir} belongs to no cluster any more; it was promised to {cluster}");
    print_result(out, context.output, &sentence, &json!({ "forgotten": cluster }))?;
    Ok(Exit::Done)
}

fn has_begun(found: &StoppedServer, cluster: &str) -> Failure {
    let n_records = found.offsets.end.0 - found.offsets.start.0;
    let message = format!(
        "cluster {cluster} has begun, and this node has {} of it: nothing was changed",
        counted(n_records, "record")
    );
    let hint = "`proglog cluster remove NAME` takes a node out of a cluster that has others; keep the directory until \
                that has succeeded";
    let name = found.membership.server.as_ref().map_or("NAME", |peer| &peer.name);
    Failure::new(StableCode::HasBegun, message).hint(fill_name(hint, name))
}
