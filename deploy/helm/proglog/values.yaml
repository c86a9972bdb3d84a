# The number of proglog nodes, one per pod.
#
# 1      a standalone server: the log is lost with its volume
# 3      a Raft cluster that tolerates the loss of one node
# 5      tolerates the loss of two
#
# The first three bootstrap the cluster. Further nodes join and become voters by themselves. Before you lower the number,
# remove the last nodes: docs/kubernetes.md, "Scale down".
replicas: 3

# One proglog node per Kubernetes node.
#
# required   always: a pod stays Pending until a Kubernetes node is free
# preferred  where possible, for a trial. The loss of a Kubernetes node with two pods may lose acknowledged records
podAntiAffinity: required

# The chart needs `tls`, a login in `auth`, and for a cluster `peerTls`, unless these values allow less.
# Lets clients connect without TLS or without a login, on any port. Without logins, it covers the peer port, too.
insecure: false
# Lets the nodes of a cluster with logins talk without `peerTls`, as in a service mesh that protects their port 8401.
insecurePeers: false

image:
  repository: proglog
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of secrets.
  pullSecrets: []

# During an upgrade: the previous release, such as "0.1.9". The nodes then write nothing that it can't read, so
# `helm rollback` stays possible. Newer features are off until this is empty again: docs/upgrading.md.
compatibleWith: ""

# Further flags of `proglog serve`, by their long names. A switch takes true, and a repeatable flag takes a list.
# The chart rejects the flags that it sets itself. It passes on all others, and a misspelled one stops the pod.
#
#   settings:
#     retain-age: 30d
#     no-kafka-auto-create: true
#     registry: true              # a schema registry on the HTTP port: docs/registry.md
#     http-name: [a.example, b.example]
settings: {}

storage:
  # The volume of each node, for all logs and a WAL of up to 5 % of it.
  # An upgrade alone can't change it: docs/kubernetes.md, "Resize volumes".
  size: 10Gi
  # Empty: the default storage class.
  className: ""

# Most of the memory is page cache, which the kernel reclaims under pressure.
resources:
  requests: {cpu: 250m, memory: 256Mi}
  limits: {memory: 1Gi}

# TLS for clients. The secret has tls.crt, tls.key and ca.crt.
tls:
  secret: ""
  # Mutual TLS: clients need a certificate from a CA in ca.crt.
  clientCertificates: false
  # A cert-manager issuer that creates the secret instead, such as {kind: ClusterIssuer, name: internal}.
  issuer: {}

# Mutual TLS between the nodes. The secret has tls.crt, tls.key and ca.crt, a CA that signs nothing else.
peerTls:
  secret: ""
  # Lets cert-manager create that CA and the secret.
  certManager: false

# Authentication by passwords or bearer tokens, and an ACL.
auth:
  # A secret with `users`, the file that `proglog users` edits.
  usersSecret: ""
  # A secret with the keys that verify tokens.
  tokenSecret: ""
  tokenKeys: [token.pub]
  # The URL of an identity provider's keys (JWKS). It needs `policySecret`, `settings.token-issuer`, and
  # `settings.token-audience` if the tokens have an `aud`.
  tokenKeysUrl: ""
  # Allows that URL without `policySecret`, so that everybody who gets a token for the audience may do everything.
  admitAnyToken: false
  # A secret with `ca.crt`, if a private CA has signed the certificate of that provider.
  tokenKeysCaSecret: ""
  # A secret with policy.csv.
  policySecret: ""
  # Whether that secret also has model.conf, a custom model such as deploy/acl/model.conf.
  policyModel: false
  # Lets Kafka's tools manage further users and ACL rules, which the servers store. It needs `policySecret`.
  storedAccess: false

# The service for clients inside Kubernetes.
service:
  type: ClusterIP
  annotations: {}

# Kafka's protocol, on port 9092.
kafka:
  enabled: false
  # How clients inside and outside Kubernetes connect: plaintext, ssl, sasl_plaintext or sasl_ssl (docs/kafka.md,
  # "Security for each listener"). Empty: with all that `tls` and `auth` turn on, like the other ports.
  security: ""
  externalSecurity: ""
  # With external.enabled: like external.port and external.firstNodePort, from which they must differ.
  externalPort: 9092
  firstNodePort: 30920

# gRPC and Kafka outside Kubernetes. Each node gets its own service and DNS name, since clients connect to the leader.
external:
  enabled: false
  # LoadBalancer or NodePort.
  type: LoadBalancer
  # LoadBalancer: the nodes are called proglog-0.DOMAIN and so on. external-dns creates these names if it runs.
  # NodePort: a name that resolves to the Kubernetes nodes, or the address of one.
  domain: ""
  # LoadBalancer: the port of every node.
  port: 8400
  # NodePort: the port of the first node. It must end in 0, since the pod's index replaces the last digit.
  firstNodePort: 30840
  annotations: {}

networkPolicy:
  # Restricts the peer port to the cluster's own pods. Outgoing connections, as to a bucket, aren't restricted.
  enabled: true
  # Who may connect as a client, as the `from` of a network policy. Empty: everybody.
  clients: []

metrics:
  # For the Prometheus operator.
  serviceMonitor: {enabled: false, interval: 30s, labels: {}}
  alerts: {enabled: false, labels: {}}
  # For Grafana's sidecar.
  dashboard: {enabled: false, labels: {grafana_dashboard: "1"}}

disruptionBudget:
  # How many pods may be evicted at a time. The chart rejects a number that would break the quorum.
  maxUnavailable: 1

# A backup in an S3 bucket, which the leader keeps current: docs/kubernetes.md, "Keep a backup in a bucket".
bucket:
  # s3://NAME/PREFIX. Empty: no bucket.
  url: ""
  # https://HOST or http://HOST:PORT. Empty: Amazon S3.
  endpoint: ""
  region: ""
  # A secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Leave it empty if `serviceAccountName` has a role.
  keysSecret: ""
  # A secret with ca.crt, if the endpoint's certificate is from a private CA.
  caSecret: ""
  interval: 1m
  keep: 3d
  # Counts towards `resources.limits.memory`, as do about 200 MiB for uploads.
  cache: 128MiB
  # Evicts older records from the volumes, so that the bucket has their only copy. Empty: nothing is evicted.
  localAge: ""

# A service account of your own, such as one with a cloud's role for the bucket. Empty: the default one.
serviceAccountName: ""

# A CronJob that runs `proglog backup`: docs/kubernetes.md, "Backup and restore".
backup:
  # A PersistentVolumeClaim of your own, so that it outlives the release. Empty: no backups.
  claimName: ""
  schedule: "17 * * * *"
  # A job that takes longer fails, and the next one continues its copy.
  activeDeadlineSeconds: 3600
  # Removes the records and logs that the cluster has removed.
  prune: false
  # Succeeds although the ACL hides topics from the backup's user.
  visibleOnly: false
  # Continues after retention has removed records before they were copied.
  acceptLoss: false
  # Credentials with the permission `consume`, as for `test`.
  user: ""
  passwordSecret: ""
  tokenSecret: ""
  certificateSecret: ""

# The credentials of `helm test`.
test:
  # A user's name, and a secret with `password`.
  user: ""
  passwordSecret: ""
  # A secret with `token`.
  tokenSecret: ""
  # A secret with tls.crt and tls.key.
  certificateSecret: ""

# Covers a preStop pause of 5 s, the leadership transfer, requests in flight (`settings.grace`, 10 s by default), and up
# to 10 s for a last upload to the bucket.
terminationGracePeriodSeconds: 60

nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
nameOverride: ""
fullnameOverride: ""
