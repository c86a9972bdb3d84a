# The storage class that deploy/helm/values/eks.yaml names. EKS has none for gp3.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: gp3}
provisioner: ebs.csi.aws.com
parameters: {type: gp3}
allowVolumeExpansion: true
volumeBindingMode: WaitForFirstConsumer
