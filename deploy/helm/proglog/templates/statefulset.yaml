{{- include "proglog.checkValues" . }}
{{- include "proglog.checkUpgrade" . }}
{{- include "proglog.checkProtection" . }}
{{- include "proglog.checkPlacement" . }}
{{- $name := include "proglog.name" . }}
{{- $domain := include "proglog.domain" . }}
{{- $isCluster := gt (int .Values.replicas) 1 }}
{{- $tls := include "proglog.tlsSecret" . }}
{{- $peerTls := include "proglog.peerTlsSecret" . }}
{{- $bucket := ternary .Values.bucket dict (not (empty (.Values.bucket).url)) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote $name }}
  labels: {{- include "proglog.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-peers
  # No node is ready without a quorum, so pods must not wait for each other to start.
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{- include "proglog.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "proglog.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        kubectl.kubernetes.io/default-container: proglog
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      # Their PROGLOG_* variables would be taken for settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      # Not a hard spread constraint: once a Kubernetes node is added, that keeps pods from returning to local volumes.
      affinity:
        podAntiAffinity:
          {{- if eq .Values.podAntiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "proglog.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "proglog.selector" . | nindent 20 }}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "proglog.selector" . | nindent 14 }}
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
          image: {{ include "proglog.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - serve
            - --http-addr=0.0.0.0:8080
            - --grpc-addr=0.0.0.0:8400
            - --health-addr=0.0.0.0:8402
            {{- if $isCluster }}
            - --node-name=$(POD_NAME)
            {{- include "proglog.initialNodes" . | nindent 12 }}
            - --vote
            - --peer-addr=0.0.0.0:8401
            - --advertise-peer=$(POD_NAME).{{ $domain }}:8401
            {{- end }}
            - --advertise-http=$(POD_NAME).{{ $domain }}:8080
            - --advertise-grpc=$(POD_NAME).{{ $domain }}:8400
            {{- with .Values.external }}
            {{- if .enabled }}
            - --external-grpc-addr=0.0.0.0:8403
            {{- if eq .type "NodePort" }}
            - --advertise-external-grpc={{ .domain }}:{{ div .firstNodePort 10 }}$(POD_NUMBER)
            {{- else }}
            - --advertise-external-grpc=$(POD_NAME).{{ .domain }}:{{ .port }}
            {{- end }}
            {{- end }}
            {{- end }}
            {{- if (.Values.kafka).enabled }}
            - --kafka-addr=0.0.0.0:9092
            - --advertise-kafka=$(POD_NAME).{{ $domain }}:9092
            {{- with .Values.kafka.security }}
            - --kafka-security={{ . }}
            {{- end }}
            {{- if .Values.external.enabled }}
            - --external-kafka-addr=0.0.0.0:9094
            {{- with .Values.kafka.externalSecurity }}
            - --external-kafka-security={{ . }}
            {{- end }}
            {{- if eq .Values.external.type "NodePort" }}
            - --advertise-external-kafka={{ .Values.external.domain }}:{{ div .Values.kafka.firstNodePort 10 }}$(POD_NUMBER)
            {{- else }}
            - --advertise-external-kafka=$(POD_NAME).{{ .Values.external.domain }}:{{ .Values.kafka.externalPort }}
            {{- end }}
            {{- end }}
            {{- end }}
            {{- if $tls }}
            - --tls-cert=/etc/proglog/tls/tls.crt
            - --tls-key=/etc/proglog/tls/tls.key
            {{- if .Values.tls.clientCertificates }}
            - --tls-client-ca=/etc/proglog/tls/ca.crt
            {{- end }}
            {{- end }}
            {{- if and $isCluster $peerTls }}
            - --peer-tls-cert=/etc/proglog/peer-tls/tls.crt
            - --peer-tls-key=/etc/proglog/peer-tls/tls.key
            - --peer-tls-ca=/etc/proglog/peer-tls/ca.crt
            {{- end }}
            {{- if .Values.auth.usersSecret }}
            - --users-file=/etc/proglog/users/users
            {{- end }}
            {{- if .Values.auth.tokenSecret }}
            {{- range .Values.auth.tokenKeys }}
            - --token-key=/etc/proglog/tokens/{{ . }}
            {{- end }}
            {{- end }}
            {{- if .Values.auth.tokenKeysUrl }}
            - {{ printf "--token-key=%s" .Values.auth.tokenKeysUrl | quote }}
            {{- if .Values.auth.tokenKeysCaSecret }}
            - --token-key-ca=/etc/proglog/token-ca/ca.crt
            {{- else if $bucket.caSecret }}
            # The image's public CAs, since SSL_CERT_FILE has only that of the bucket.
            - --token-key-ca=/etc/ssl/certs/ca-certificates.crt
            {{- end }}
            {{- end }}
            {{- if .Values.auth.policySecret }}
            - --acl-policy-file=/etc/proglog/policy/policy.csv
            {{- end }}
            {{- if .Values.auth.policyModel }}
            - --acl-model-file=/etc/proglog/policy/model.conf
            {{- end }}
            {{- if .Values.auth.storedAccess }}
            - --stored-access
            {{- end }}
            {{- range $flag, $key := dict "bucket" "url" "bucket-interval" "interval" "bucket-keep" "keep" "bucket-cache" "cache" "local-age" "localAge" }}
            {{- with get $bucket $key }}
            - {{ printf "--%s=%s" $flag (kindIs "string" . | ternary . (toJson .)) | quote }}
            {{- end }}
            {{- end }}
            {{- if .Values.auth.admitAnyToken }}
            - --admit-any-token
            {{- end }}
            {{- if .Values.insecure }}
            - --insecure
            {{- end }}
            {{- if and $isCluster .Values.insecurePeers }}
            - --insecure-peers
            {{- end }}
            {{- if not (include "proglog.authenticates" .) }}
            # Without logins the server checks `Host`. It knows the names without a dot and those in .svc by itself.
            - --http-name={{ $name }}.$(POD_NAMESPACE)
            - --http-name={{ $name }}-peers.$(POD_NAMESPACE)
            - --http-name=$(POD_NAME).{{ $name }}-peers
            - --http-name=$(POD_NAME).{{ $name }}-peers.$(POD_NAMESPACE)
            {{- end }}
            {{- with .Values.compatibleWith }}
            - --compatible-with={{ . }}
            {{- end }}
            {{- /* Flags, not a ConfigMap: an upgrade would change that even if the API then rejects the StatefulSet. */}}
            {{- range $flag, $setting := .Values.settings }}
            {{- range kindIs "slice" $setting | ternary $setting (list $setting) }}
            {{- if not (kindIs "bool" .) }}
            - {{ printf "--%s=%s" $flag (kindIs "string" . | ternary . (toJson .)) | quote }}
            {{- else if . }}
            - --{{ $flag }}
            {{- end }}
            {{- end }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            {{- if and .Values.external.enabled (eq .Values.external.type "NodePort") }}
            - name: POD_NUMBER
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            {{- end }}
            # A subdirectory, since the volume's root may have a `lost+found`.
            - {name: PROGLOG_DIR, value: /data/log}
            - {name: PROGLOG_LOG_FORMAT, value: json}
            {{- with $bucket.endpoint }}
            - {name: AWS_ENDPOINT_URL, value: {{ quote . }}}
            {{- end }}
            {{- with $bucket.region }}
            - {name: AWS_REGION, value: {{ quote . }}}
            {{- end }}
            {{- with $secret := $bucket.keysSecret }}
            {{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" }}
            - name: {{ . }}
              valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: {{ . }}}}
            {{- end }}
            {{- end }}
            {{- if $bucket.caSecret }}
            - {name: SSL_CERT_FILE, value: /etc/proglog/bucket-ca/ca.crt}
            {{- end }}
          ports:
            - {name: http, containerPort: 8080}
            - {name: grpc, containerPort: 8400}
            {{- if $isCluster }}
            - {name: peers, containerPort: 8401}
            {{- end }}
            - {name: health, containerPort: 8402}
            {{- if .Values.external.enabled }}
            - {name: grpc-external, containerPort: 8403}
            {{- end }}
            {{- if (.Values.kafka).enabled }}
            - {name: kafka, containerPort: 9092}
            {{- if .Values.external.enabled }}
            - {name: kafka-external, containerPort: 9094}
            {{- end }}
            {{- end }}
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
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if $tls }}
            - {name: tls, mountPath: /etc/proglog/tls, readOnly: true}
            {{- end }}
            {{- if and $isCluster $peerTls }}
            - {name: peer-tls, mountPath: /etc/proglog/peer-tls, readOnly: true}
            {{- end }}
            {{- if .Values.auth.usersSecret }}
            - {name: users, mountPath: /etc/proglog/users, readOnly: true}
            {{- end }}
            {{- if .Values.auth.tokenSecret }}
            - {name: tokens, mountPath: /etc/proglog/tokens, readOnly: true}
            {{- end }}
            {{- if .Values.auth.tokenKeysCaSecret }}
            - {name: token-ca, mountPath: /etc/proglog/token-ca, readOnly: true}
            {{- end }}
            {{- if .Values.auth.policySecret }}
            - {name: policy, mountPath: /etc/proglog/policy, readOnly: true}
            {{- end }}
            {{- if $bucket.caSecret }}
            - {name: bucket-ca, mountPath: /etc/proglog/bucket-ca, readOnly: true}
            {{- end }}
      {{- if or $tls (and $isCluster $peerTls) .Values.auth.usersSecret .Values.auth.tokenSecret .Values.auth.tokenKeysCaSecret .Values.auth.policySecret $bucket.caSecret }}
      # Only the pod's group may read the secrets.
      volumes:
        {{- if $tls }}
        - name: tls
          secret: {secretName: {{ quote $tls }}, defaultMode: 0440}
        {{- end }}
        {{- if and $isCluster $peerTls }}
        - name: peer-tls
          secret: {secretName: {{ quote $peerTls }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.auth.usersSecret }}
        - name: users
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.auth.tokenSecret }}
        - name: tokens
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.auth.tokenKeysCaSecret }}
        - name: token-ca
          secret: {secretName: {{ quote . }}, defaultMode: 0440, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
        {{- with .Values.auth.policySecret }}
        - name: policy
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- with $bucket.caSecret }}
        - name: bucket-ca
          secret: {secretName: {{ quote . }}, defaultMode: 0440, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.storage.size }}
