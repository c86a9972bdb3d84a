# Everything is protected, by secrets that exist.
image: {repository: registry.example.com/proglog, tag: "1.2.3", pullSecrets: [registry]}
tls: {secret: log-tls, clientCertificates: true}
peerTls: {secret: log-peer-tls}
auth: {tokenSecret: log-tokens, tokenKeys: [new.pub, old.pub], policySecret: log-policy}
networkPolicy:
  clients: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}}]
test: {tokenSecret: log-test, certificateSecret: log-test-tls}
backup: {claimName: log-backup, prune: true, visibleOnly: true, acceptLoss: true, tokenSecret: log-backup, certificateSecret: log-backup-tls}
insecure: false
