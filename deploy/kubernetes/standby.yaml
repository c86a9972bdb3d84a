# A warm standby on Kubernetes: a pod that keeps copying a cluster in another site into its volume.
#
# Fill in the image, the servers and the size of the volume. The user needs `consume` on `*`, since the copy counts as
# stalled while the ACL hides a topic. Then create the secret, and apply this file:
#
#     kubectl create secret generic proglog-standby --from-file=ca.crt=ca.pem --from-file=password=backup.password
#     kubectl apply -f standby.yaml
#
# With --prune, the standby repeats every deletion in its source, so it replaces no backup.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: proglog-standby
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 100Gi}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: proglog-standby
spec:
  replicas: 1
  # Only one process can write to the copy.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: proglog-standby}
  template:
    metadata:
      labels: {app.kubernetes.io/name: proglog-standby}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: standby
          image: registry.example.com/proglog:0.2.0
          args: [backup, /backup/log, --follow, --prune, "--metrics-addr=0.0.0.0:9400"]
          env:
            - {name: PROGLOG_SERVER, value: "log-a:8400,log-b:8400,log-c:8400"}
            - {name: PROGLOG_TLS_CA, value: /login/ca.crt}
            - {name: PROGLOG_USER, value: backup}
            - {name: PROGLOG_PASSWORD_FILE, value: /login/password}
          # Let Prometheus scrape this port as the job `proglog/standby`. It has no login, and names no topic.
          ports:
            - {name: metrics, containerPort: 9400}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: backup, mountPath: /backup}
            - {name: login, mountPath: /login, readOnly: true}
      volumes:
        - name: backup
          persistentVolumeClaim: {claimName: proglog-standby}
        - name: login
          secret: {secretName: proglog-standby, defaultMode: 0440}
