# External clients, certificates by cert-manager, and monitoring.
tls: {issuer: {kind: ClusterIssuer, name: internal}}
peerTls: {certManager: true}
auth: {tokenSecret: log-tokens}
external: {enabled: true, domain: log.example.com, annotations: {example.com/network: internal}}
metrics:
  serviceMonitor: {enabled: true, labels: {release: prometheus}}
  alerts: {enabled: true}
  dashboard: {enabled: true}
kafka: {enabled: true}
insecure: false
