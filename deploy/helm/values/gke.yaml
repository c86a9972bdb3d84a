# Google Kubernetes Engine. A regional cluster spreads the pods over its zones.
storage:
  # SSDs. `standard-rwo` costs less, but makes appends slower.
  className: premium-rwo
  size: 50Gi

external:
  enabled: false
  annotations:
    # An address inside the VPC. Without this line it is public.
    networking.gke.io/load-balancer-type: Internal
