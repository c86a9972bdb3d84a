# Restores the backup in a bucket to the first node: docs/kubernetes-recovery.md, "Restore from the bucket on
# Kubernetes". Set the image, the URL, the region or endpoint, and the claim's size and class. For `replicas: 1`, remove
# `--node-name, proglog-0`.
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
      # Their PROGLOG_* variables would be taken for settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: copy
          image: proglog:0.2.0
          args: [--dir, /data/log, restore, "s3://backups/proglog", --take-over, --yes]
          # For another server than Amazon's, add AWS_ENDPOINT_URL. For a private CA, mount it, and add SSL_CERT_FILE.
          env: [{name: AWS_REGION, value: eu-central-1}]
          # For a role, give the pod a serviceAccountName instead.
          envFrom: [{secretRef: {name: log-bucket}}]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: data, mountPath: /data}]
      containers:
        - name: promote
          image: proglog:0.2.0
          args: [--dir, /data/log, promote, --yes, --node-name, proglog-0]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: data-proglog-0}}
