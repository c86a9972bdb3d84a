# Azure Kubernetes Service. Choose node pools in three zones.
storage:
  # Premium SSDs, which stay in the zone of the first pod that uses them.
  className: managed-csi-premium
  size: 64Gi

external:
  enabled: false
  annotations:
    # An address inside the virtual network. Without this line it is public.
    service.beta.kubernetes.io/azure-load-balancer-internal: "true"
