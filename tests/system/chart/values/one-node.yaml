# A standalone server, which may sync less often.
replicas: 1
settings: {fsync: "interval:1s"}
