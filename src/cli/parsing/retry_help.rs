//! The help of `--retry-for` in the commands for which its default or its meaning is not the usual one.

use clap::Arg;

/// For `append`, which also waits for the lock of a directory.
pub(crate) fn of_append(flag: Arg) -> Arg {
    if !cfg!(feature = "program") {
        return flag;
    }
    with_help(
        flag,
        "How long to retry when the server can't be reached [default: 30s once it has responded]. Without a server: \
         how long to wait for another writer of the directory, and at least 2s",
    )
}

pub(crate) fn of_read(flag: Arg) -> Arg {
    with_help(
        flag,
        "How long to retry when the server can't be reached [default: 30s once it has responded, with --follow \
         forever]",
    )
}

pub(crate) fn of_info(flag: Arg) -> Arg {
    with_help(
        flag,
        "How long to retry when the server can't be reached [default: 30s once it has responded]",
    )
}

/// Leaves other flags as they are. A build without a client has no use for the flag, and hides it.
fn with_help(flag: Arg, help: &'static str) -> Arg {
    if flag.get_id() != "retry_for" {
        return flag;
    }
    flag.help(help).long_help(None::<&str>).hide(!cfg!(feature = "program"))
}
