# Inspects or recovers one volume: docs/kubernetes-recovery.md, "Disaster recovery: quorum lost". Set the image and the
# claim.
apiVersion: v1
kind: Pod
metadata: {name: recover}
spec:
  restartPolicy: Never
  securityContext:
    {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: recover
      image: proglog:0.2.0
      args: [--dir, /data/log, cluster, recover]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: data, mountPath: /data}]
  volumes:
    - name: data
      persistentVolumeClaim: {claimName: data-proglog-1}
