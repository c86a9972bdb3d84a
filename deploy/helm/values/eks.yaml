# Amazon Elastic Kubernetes Service, with the EBS CSI driver and the AWS load balancer controller.
storage:
  # EKS has no storage class for gp3: examples/kubernetes/gp3.yaml has one.
  className: gp3
  size: 50Gi

external:
  enabled: false
  annotations:
    service.beta.kubernetes.io/aws-load-balancer-type: external
    service.beta.kubernetes.io/aws-load-balancer-nlb-target-type: ip
    # An address inside the VPC. `internet-facing` makes it public.
    service.beta.kubernetes.io/aws-load-balancer-scheme: internal
