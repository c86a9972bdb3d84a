//! What `-h` shows for the subcommands that have too many flags for one screen.

/// The short help of one subcommand.
pub(super) struct Screen {
    pub(super) command: &'static str,
    /// What follows the options in the usage.
    pub(super) operands: &'static str,
    /// The flags that most people need, with a summary. Their own texts are too long for one line each.
    pub(super) flags: &'static [(&'static str, &'static str)],
    pub(super) end: &'static str,
}

pub(super) const SCREENS: [Screen; 4] = [APPEND, READ, SERVE, DEV];

const DIR: (&str, &str) = ("dir", "The directory of the logs");
const SERVER: (&str, &str) = ("server", "Use this server instead of a directory");

const APPEND: Screen = Screen {
    command: "append",
    operands: " [FILE]...",
    flags: &[
        DIR,
        ("log", "Append to this named log"),
        ("retain-bytes", "Remove the oldest records beyond this size"),
        ("compress", "Compress what --retain-bytes keeps"),
        ("format", "line, json, raw or base64"),
        ("key", "The key of each record"),
        ("key-separator", "Take each line's key from before this, such as :"),
        ("header", "A header of each record; repeatable"),
        ("expect-offset", "Append only if the first record gets this offset"),
        ("fsync", "always, interval:1s or never"),
        ("print-offsets", "Print each record's offset once it is stored"),
        ("topic", "Append to the partitions of this topic"),
        SERVER,
    ],
    end: "
Examples:
  echo hello | proglog append
  ./service | proglog append --retain-bytes 1GiB --compress
  echo ann:tea | proglog append --topic orders --key-separator :

`proglog append --help` shows all options, also those for TLS and logins.",
};

const READ: Screen = Screen {
    command: "read",
    operands: " [-- COMMAND...]",
    flags: &[
        DIR,
        ("log", "Read this named log"),
        ("offset", "start, end, N, -N, A:B or @TIME"),
        ("since", "Only records from this time on: 1h, 22:00, 2026-12-19"),
        ("until", "Only records before this time"),
        ("tail", "Only the last N matches"),
        ("follow", "Wait for more records at the end"),
        ("format", "value, json, raw, or a template such as '%o %v'"),
        ("key", "Only records with this key"),
        ("grep", "Only records whose value matches"),
        ("decode", "Print Avro and Protobuf as JSON"),
        ("cursor", "Start at this cursor, and move it past what is printed"),
        ("topic", "Read all partitions of this topic, merged by time"),
        SERVER,
    ],
    end: "
Examples:
  proglog read --grep ERROR --tail 10 --follow
  proglog read --topic orders --group mailer -- ./send

`proglog read --help` shows all options, also those for TLS and logins.",
};

const SERVE: Screen = Screen {
    command: "serve",
    operands: "",
    flags: &[
        DIR,
        ("config", "A TOML file with values for flags"),
        ("kafka-addr", "Where Kafka's clients connect; off by default"),
        ("http-addr", "Where HTTP listens"),
        ("grpc-addr", "Where gRPC listens"),
        ("fsync", "always, interval:DURATION or never"),
        ("retain-age", "Remove records older than this, such as 30d"),
        ("retain-bytes", "Limit the size of each log, such as 100GiB"),
        ("bucket", "Keep a backup in s3://NAME/PREFIX"),
        ("tls-cert", "The server's certificate; turns TLS on"),
        ("tls-key", "The private key of that certificate"),
        ("users-file", "The users who may log in with a password"),
        ("acl-policy-file", "The rules for who may do what"),
        ("insecure", "Allow other machines without TLS and logins"),
        ("check-config", "Check and print the settings, instead of serving"),
    ],
    end: "
Example:
  proglog serve --kafka-addr 127.0.0.1:9092 --retain-age 30d

`proglog serve --help` shows all options, also those for a cluster.",
};

const DEV: Screen = Screen {
    command: "dev",
    operands: " [-- COMMAND...]",
    flags: &[
        ("topic", "Create this topic first; repeatable"),
        ("free-ports", "Use free ports, as is always done with a COMMAND"),
        ("kafka-addr", "Where Kafka listens"),
        ("http-addr", "Where HTTP listens"),
        ("grpc-addr", "Where gRPC listens"),
        ("kafka-partitions", "The partitions of a new topic"),
        ("no-kafka-auto-create", "Don't create the topics that clients ask for"),
        ("dir", "Keep the records here [default: they are removed]"),
        ("output", "Print the addresses as text or json"),
    ],
    end: "
A COMMAND finds the server in KAFKA_BOOTSTRAP_SERVERS and PROGLOG_SERVER.

Examples:
  proglog dev --topic orders:6 --topic prices:cleanup.policy=compact
  proglog dev --topic orders:6 -- npm test

`proglog dev --help` shows all options, also those for TLS, logins and ACLs.",
};
