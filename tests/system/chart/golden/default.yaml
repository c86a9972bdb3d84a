---
# Source: proglog/templates/network-policy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: "proglog"
  labels:
    app.kubernetes.io/name: "proglog"
    app.kubernetes.io/instance: "proglog"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: proglog-0.2.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "proglog"
      app.kubernetes.io/instance: "proglog"
  policyTypes: [Ingress]
  ingress:
    # Clients.
    - ports:
        - {port: http}
        - {port: grpc}
    # Probes, Prometheus and external clients.
    - ports:
        - {port: health}
    - ports:
        - {port: peers}
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: "proglog"
              app.kubernetes.io/instance: "proglog"

---
# Source: proglog/templates/disruption-budget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "proglog"
  labels:
    app.kubernetes.io/name: "proglog"
    app.kubernetes.io/instance: "proglog"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: proglog-0.2.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: "proglog"
      app.kubernetes.io/instance: "proglog"

---
# Source: proglog/templates/services.yaml
# For clients: routes to any ready node.
apiVersion: v1
kind: Service
metadata:
  name: "proglog"
  labels:
    app.kubernetes.io/name: "proglog"
    app.kubernetes.io/instance: "proglog"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: proglog-0.2.0
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: "proglog"
    app.kubernetes.io/instance: "proglog"
  ports:
    - {name: http, port: 8080, targetPort: http, appProtocol: http}
    - {name: grpc, port: 8400, targetPort: grpc, appProtocol: kubernetes.io/h2c}
---
# Source: proglog/templates/services.yaml
# Gives each node a DNS name, even before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: proglog-peers
  labels:
    app.kubernetes.io/name: "proglog"
    app.kubernetes.io/instance: "proglog"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: proglog-0.2.0
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "proglog"
    app.kubernetes.io/instance: "proglog"
  ports:
    - {name: health, port: 8402, targetPort: health}
    - {name: peers, port: 8401, targetPort: peers}

---
# Source: proglog/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "proglog"
  labels:
    app.kubernetes.io/name: "proglog"
    app.kubernetes.io/instance: "proglog"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: proglog-0.2.0
spec:
  replicas: 3
  serviceName: proglog-peers
  # No node is ready without a quorum, so pods must not wait for each other to start.
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels:
      app.kubernetes.io/name: "proglog"
      app.kubernetes.io/instance: "proglog"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: "proglog"
        app.kubernetes.io/instance: "proglog"
      annotations:
        kubectl.kubernetes.io/default-container: proglog
    spec:
      automountServiceAccountToken: false
      # Their PROGLOG_* variables would be taken for settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      # Not a hard spread constraint: once a Kubernetes node is added, that keeps pods from returning to local volumes.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: "proglog"
                  app.kubernetes.io/instance: "proglog"
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "proglog"
              app.kubernetes.io/instance: "proglog"
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise every start would change the owner of every file.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: proglog
          image: "proglog:0.2.0"
          imagePullPolicy: IfNotPresent
          args:
            - serve
            - --http-addr=0.0.0.0:8080
            - --grpc-addr=0.0.0.0:8400
            - --health-addr=0.0.0.0:8402
            - --node-name=$(POD_NAME)
            - --initial-nodes=proglog-0=proglog-0.proglog-peers.$(POD_NAMESPACE).svc:8401,proglog-1=proglog-1.proglog-peers.$(POD_NAMESPACE).svc:8401,proglog-2=proglog-2.proglog-peers.$(POD_NAMESPACE).svc:8401
            - --join=proglog-0.proglog-peers.$(POD_NAMESPACE).svc:8401,proglog-1.proglog-peers.$(POD_NAMESPACE).svc:8401,proglog-2.proglog-peers.$(POD_NAMESPACE).svc:8401
            - --vote
            - --peer-addr=0.0.0.0:8401
            - --advertise-peer=$(POD_NAME).proglog-peers.$(POD_NAMESPACE).svc:8401
            - --advertise-http=$(POD_NAME).proglog-peers.$(POD_NAMESPACE).svc:8080
            - --advertise-grpc=$(POD_NAME).proglog-peers.$(POD_NAMESPACE).svc:8400
            - --insecure
            # Without logins the server checks `Host`. It knows the names without a dot and those in .svc by itself.
            - --http-name=proglog.$(POD_NAMESPACE)
            - --http-name=proglog-peers.$(POD_NAMESPACE)
            - --http-name=$(POD_NAME).proglog-peers
            - --http-name=$(POD_NAME).proglog-peers.$(POD_NAMESPACE)
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # A subdirectory, since the volume's root may have a `lost+found`.
            - {name: PROGLOG_DIR, value: /data/log}
            - {name: PROGLOG_LOG_FORMAT, value: json}
          ports:
            - {name: http, containerPort: 8080}
            - {name: grpc, containerPort: 8400}
            - {name: peers, containerPort: 8401}
            - {name: health, containerPort: 8402}
          # Allows an hour for crash recovery and for catching up.
          startupProbe:
            httpGet: {path: /startupz, port: health}
            periodSeconds: 2
            failureThreshold: 1800
          # Depends on no other node.
          livenessProbe:
            httpGet: {path: /livez, port: health}
            timeoutSeconds: 5
            failureThreshold: 6
          # Paces rolling updates and evictions: a node is ready once it votes and has caught up. /readyz already rides
          # out elections, so one failure is enough to take a node out of the service.
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 1
          lifecycle:
            # Lets services drop the pod before it transfers leadership and finishes the requests in flight.
            preStop: {sleep: {seconds: 5}}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: "10Gi"
---
# Source: proglog/templates/tests/append.yaml
# `helm test`: appends a record through the service, which takes DNS, credentials, a leader and a quorum.
apiVersion: v1
kind: Pod
metadata:
  name: proglog-test
  labels:
    app.kubernetes.io/name: proglog-test
    app.kubernetes.io/instance: "proglog"
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
    record: appended by helm test
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  # Only one: `helm test --logs` doesn't show why an init container or a second container failed.
  containers:
    - name: append
      image: "proglog:0.2.0"
      imagePullPolicy: IfNotPresent
      args: [append, /input/record]
      env:
        - {name: PROGLOG_SERVER, value: "proglog:8400"}
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 128Mi}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: input, mountPath: /input, readOnly: true}
  # Secrets are optional so that the command names a missing file, instead of the pod waiting for it.
  volumes:
    - name: input
      downwardAPI:
        items: [{path: record, fieldRef: {fieldPath: "metadata.annotations['record']"}}]

---
# Clients reach the log in this namespace at proglog:8400 (gRPC) and proglog:8080 (HTTP).
#
# Show the nodes and any problems:
#
#   kubectl -n logs exec proglog-0 -- /proglog cluster status
