//! A network of three machines and the clients, in namespaces that end with the harness.
//!
//! Each machine is a network namespace, joined by a pair of virtual cards to a bridge. The bridge lies in the namespace
//! of the harness, where the clients run, too. Nothing leads from there to any other network.

use std::io::Write;
use std::process::{Command, Stdio};

/// The names of the machines, and of the nodes on them.
pub(crate) const NAMES: [&str; 3] = ["a", "b", "c"];

/// The rules that drop what one machine sends to another one while the pair is in a set.
const RULES: &str = "table bridge machines {
    set any { type ipv4_addr . ipv4_addr; }
    set large { type ipv4_addr . ipv4_addr; }
    set calls { type ipv4_addr . ipv4_addr; }
    chain forward {
        type filter hook forward priority 0;
        ip saddr . ip daddr @any counter drop
        ip saddr . ip daddr @large meta length > 1200 counter drop
        ip saddr . ip daddr @calls tcp dport 8401 counter drop
    }
}";

/// Which packets a link loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    All,
    /// Large ones, as with a wrong MTU. Heartbeats still arrive.
    Large,
    /// Those to the peer port, as with a firewall. Connections in the other direction work.
    Calls,
}

impl Loss {
    const KINDS: [Loss; 3] = [Loss::All, Loss::Large, Loss::Calls];

    const fn set(self) -> &'static str {
        match self {
            Loss::All => "any",
            Loss::Large => "large",
            Loss::Calls => "calls",
        }
    }
}

/// The address of a machine.
pub(crate) fn address(number: usize) -> String {
    format!("10.99.0.{}", number + 1)
}

/// Builds the network. The process has to be in namespaces of its own.
pub(crate) fn build() -> Result<(), String> {
    // Names of namespaces, and memory that libfaketime shares, are files. They are to vanish, too.
    for dir in ["/run", "/dev/shm"] {
        run("mount", &format!("-t tmpfs tmpfs {dir}"))?;
    }
    run("ip", "link add name bridge type bridge")?;
    run("ip", "addr add 10.99.0.254/24 dev bridge")?;
    run("ip", "link set bridge up")?;
    for (number, name) in NAMES.iter().enumerate() {
        run("ip", &format!("netns add {name}"))?;
        run("ip", &format!("link add to-{name} type veth peer name card netns {name}"))?;
        run("ip", &format!("link set to-{name} master bridge up"))?;
        run("ip", &format!("-n {name} addr add {}/24 dev card", address(number)))?;
        run("ip", &format!("-n {name} link set card up"))?;
        run("ip", &format!("-n {name} link set lo up"))?;
    }
    change_rules(RULES)
}

/// Drops packets that the first machine of each pair sends to the second one.
pub(crate) fn cut(loss: Loss, pairs: &[(usize, usize)]) -> Result<(), String> {
    let pairs = pairs.iter().map(|(from, to)| format!("{} . {}", address(*from), address(*to)));
    let pairs = pairs.collect::<Vec<_>>().join(", ");
    change_rules(&format!("add element bridge machines {} {{ {pairs} }}", loss.set()))
}

/// Lets all machines reach each other again.
pub(crate) fn heal() -> Result<(), String> {
    change_rules(
        &Loss::KINDS.map(|loss| format!("flush set bridge machines {}\n", loss.set())).concat(),
    )
}

/// The number of packets that links with this loss have dropped so far.
pub(crate) fn n_dropped(loss: Loss) -> Result<u64, String> {
    let rules = run("nft", "list chain bridge machines forward")?;
    let words = rules.split_whitespace().skip_while(|word| *word != format!("@{}", loss.set()));
    let mut words = words.skip_while(|word| *word != "packets");
    let number = words.nth(1).and_then(|number| number.parse().ok());
    number.ok_or_else(|| format!("no number of packets: {rules}"))
}

/// Runs a program, and returns what it has printed.
fn run(program: &str, args: &str) -> Result<String, String> {
    let output = Command::new(program).args(args.split(' ')).output();
    let output = output.map_err(|error| format!("can't run {program}: {error}"))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    Err(format!("{program} {args}: {}", String::from_utf8_lossy(&output.stderr)))
}

fn change_rules(rules: &str) -> Result<(), String> {
    let failed = |error| format!("can't run nft: {error}");
    let mut nft = Command::new("nft");
    let mut child = nft.args(["-f", "-"]).stdin(Stdio::piped()).spawn().map_err(failed)?;
    child.stdin.take().expect("a pipe").write_all(rules.as_bytes()).map_err(failed)?;
    let status = child.wait().map_err(failed)?;
    if status.success() { Ok(()) } else { Err(format!("nft rejected: {rules}")) }
}
