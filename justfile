# What is done to this project by hand. `just` lists it.

# The harnesses try a binary of this profile. `just profile=quick e2e` rebuilds it much sooner after an edit.
profile := "release"
binary := justfile_directory() / "target" / profile / "proglog"

_default:
    @just --list --unsorted

# Before a commit: the formatter, clippy and the tests, incrementally. Edits nothing.
check:
    .ci/run quick

# Builds target/PROFILE/proglog.
build:
    cargo build --profile {{ profile }} --locked

# What CI runs: lints, tests and end-to-end checks, or only the jobs named. `just ci release` adds kills, power cuts, failing calls and fuzzing.
ci *JOBS:
    .ci/run {{ JOBS }}

# Formats the code and applies clippy's suggestions.
fix:
    cargo fmt
    cargo clippy --all-targets --locked --fix --allow-dirty --allow-staged
    cargo fmt
    cargo fmt --manifest-path benches/peers/Cargo.toml
    cargo fmt --manifest-path tests/faults/machines/Cargo.toml
    cargo fmt --manifest-path tests/faults/power_cut/Cargo.toml
    cargo fmt --manifest-path tests/faults/shuttle/Cargo.toml

# Accepts what the tests now print, and writes docs/reference. Golden logs and lists of what was released are written
# only where there is none yet.
bless:
    TRYCMD=overwrite PROGLOG_BLESS=1 cargo test --locked
    git status --short

# Measures the log next to plain programs that do the same work.
bench *ARGS:
    cargo bench --profile {{ profile }} --locked {{ ARGS }}

# Measures the log and its server next to others. Redis, NATS and etcd take part if they are installed.
peers *ARGS:
    benches/peers/run {{ ARGS }}

# Builds a release in dist/: the archive with a static binary, the wheel, the Debian package, the image, checksums.
dist *TARGET:
    deploy/dist {{ TARGET }}

# Licenses, advisories and duplicates of all dependencies; needs cargo-deny.
deny:
    cargo deny check

# All harnesses in small numbers, or only those named: `just prove kills memory`.
prove *NAMES: build
    PROGLOG_BIN={{ quote(binary) }} tests/faults/prove small {{ NAMES }}

# All harnesses in numbers that take hours: 10,000 kills, 20,000 power cuts, every bit, range and cut.
soak *NAMES:
    cargo build --profile soak --locked
    tests/faults/prove soak {{ NAMES }}

# The end-to-end checks, or only those named: `just e2e tokens_decide_who_gets_in`.
e2e *NAMES: build
    PROGLOG_BIN={{ quote(binary) }} tests/system/e2e/run {{ NAMES }}

# Cuts the power under the binary, on a file system of the tests' own; needs root and /dev/fuse.
power-cut CUTS="1000": build
    PROGLOG_BIN={{ quote(binary) }} tests/faults/power_cut/run {{ CUTS }}

# Lets each system call of the binary fail in turn, or of one scenario: `just faults append`.
faults *NAMES: build
    PROGLOG_BIN={{ quote(binary) }} tests/faults/system-calls {{ NAMES }}

# Runs the binary on hostile directories under a cap on memory.
memory *NAMES: build
    PROGLOG_BIN={{ quote(binary) }} tests/faults/memory {{ NAMES }}

# Plants known bugs, and shows that the tests catch each, or one: `just plants torn-tail`.
plants *NAMES:
    tests/faults/plants/run {{ NAMES }}

# Runs threads on one log in many interleavings, chosen by a scheduler.
shuttle SCHEDULES="2000" *NAMES:
    tests/faults/shuttle/run {{ SCHEDULES }} {{ NAMES }}

# Threads under ThreadSanitizer, the rest under Miri; installs the parts of a nightly toolchain that are missing.
sanitize *NAMES:
    tests/faults/sanitize {{ NAMES }}

# Every fuzz target for some seconds; installs a nightly toolchain if there is none.
fuzz SECONDS="20":
    tests/faults/fuzz {{ SECONDS }}
