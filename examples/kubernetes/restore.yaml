# Restores a backup to the first node: docs/kubernetes-recovery.md, "Restore a backup on Kubernetes". Set the image, and
# the claim's size and class. For `replicas: 1`, remove `--node-name, proglog-0`.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-proglog-0
  labels: {app.kubernetes.io/name: proglog, app.kubernetes.io/instance: proglog}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: restore}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: copy
          image: proglog:0.2.0
          args: [--dir, /data/log, restore, /backup/log]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: backup, mountPath: /backup, readOnly: true}, {name: data, mountPath: /data}]
      containers:
        - name: promote
          image: proglog:0.2.0
          args: [--dir, /data/log, promote, --yes, --node-name, proglog-0]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes:
        - {name: backup, persistentVolumeClaim: {claimName: log-backup, readOnly: true}}
        - {name: data, persistentVolumeClaim: {claimName: data-proglog-0}}
