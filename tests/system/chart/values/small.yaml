# Three nodes on a laptop.
podAntiAffinity: preferred
storage: {size: 1Gi}
resources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {memory: 256Mi}
settings:
  segment-bytes: 4MiB
  retain-bytes: 536870912
  max-connections: 100
  http-name: [a.example, b.example]
  no-console: true
