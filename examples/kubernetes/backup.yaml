# The claim for backups: docs/kubernetes.md, "Backup and restore". Use a storage class apart from that of the nodes.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: log-backup}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
