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

pub(super) const SCREENS: [Screen; 2] = [SERVE, DEV];

const SERVE: Screen = Screen {
    command: "serve",
    operands: "",
    flags: &[
        ("dir", "The directory of the logs"),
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
