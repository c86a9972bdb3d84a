//! What the harness needs, and how to get it.

use std::ffi::OsString;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The programs that have to be there, each with its Debian package.
const PROGRAMS: [(&str, &str); 6] = [
    ("nft", "nftables"),
    ("ip", "iproute2"),
    ("mount", "mount"),
    ("unshare", "util-linux"),
    ("nsenter", "util-linux"),
    ("setpriv", "util-linux"),
];

/// The program under test: the release binary, or the one that `PROGLOG_BIN` names.
pub(crate) fn proglog() -> OsString {
    let release = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../target/release/proglog");
    std::env::var_os("PROGLOG_BIN").unwrap_or_else(|| OsString::from(release))
}

/// The library that changes the clock of a program.
pub(crate) fn clock_library() -> Option<PathBuf> {
    let dirs = fs::read_dir("/usr/lib").ok()?;
    let of_dir = |dir: PathBuf| dir.join("faketime/libfaketimeMT.so.1");
    dirs.flatten().map(|dir| of_dir(dir.path())).find(|library| library.exists())
}

/// Checks whether everything is there.
///
/// # Errors
/// All that is missing, a line each.
pub(crate) fn check() -> Result<(), String> {
    let mut missing = Vec::new();
    if !rustix::process::geteuid().is_root() {
        missing.push("root: run it with sudo, or in a container".to_owned());
    }
    if !Path::new("/dev/fuse").exists() {
        missing.push(
            "/dev/fuse: modprobe fuse, or a container with --device /dev/fuse --cap-add SYS_ADMIN"
                .to_owned(),
        );
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_there = |name| std::env::split_paths(&path).any(|dir| dir.join(name).exists());
    for (name, package) in PROGRAMS.into_iter().filter(|(name, _)| !is_there(*name)) {
        missing.push(format!("{name}: apt-get install {package}"));
    }
    if clock_library().is_none() {
        missing.push("libfaketime: apt-get install faketime".to_owned());
    }
    let version = Command::new(proglog()).arg("--version").output();
    if !version.is_ok_and(|output| output.status.success()) {
        missing.push(format!(
            "{}: cargo build --release --locked, or name another binary with PROGLOG_BIN",
            proglog().display()
        ));
    }
    if missing.is_empty() { Ok(()) } else { Err(format!("missing\n{}", missing.join("\n"))) }
}

/// Makes sure that the process has a network and mounts of its own. If it hasn't, it begins anew as the same process,
/// and is told by its argument which network it came from.
///
/// # Errors
/// It can't get its own.
pub(crate) fn enter_own_namespaces() -> Result<(), String> {
    let failed = |error| format!("can't enter namespaces of its own: {error}");
    let network = fs::read_link("/proc/self/ns/net").map_err(failed)?.into_os_string();
    if std::env::args_os().nth(1).is_some_and(|before| before != network) {
        return Ok(());
    }
    let program = std::env::current_exe().map_err(failed)?;
    let mut unshare = Command::new("unshare");
    Err(failed(unshare.args(["--net", "--mount"]).arg(program).arg(network).exec()))
}
