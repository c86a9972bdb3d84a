{{- $name := include "proglog.name" . }}
{{- $tls := include "proglog.tlsSecret" . }}
# `helm test`: appends a record through the service, which takes DNS, credentials, a leader and a quorum.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  labels:
    app.kubernetes.io/name: {{ default .Chart.Name .Values.nameOverride }}-test
    app.kubernetes.io/instance: {{ quote .Release.Name }}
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
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ quote . }}
    {{- end }}
  {{- end }}
  # Only one: `helm test --logs` doesn't show why an init container or a second container failed.
  containers:
    - name: append
      image: {{ include "proglog.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args: [append, /input/record]
      env:
        - {name: PROGLOG_SERVER, value: "{{ $name }}:8400"}
        {{- if $tls }}
        - {name: PROGLOG_TLS_CA, value: /tls/ca.crt}
        {{- end }}
        {{- if .Values.test.certificateSecret }}
        - {name: PROGLOG_CLIENT_CERT, value: /client/tls.crt}
        - {name: PROGLOG_CLIENT_KEY, value: /client/tls.key}
        {{- end }}
        {{- if .Values.test.tokenSecret }}
        - {name: PROGLOG_TOKEN_FILE, value: /token/token}
        {{- end }}
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 128Mi}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: input, mountPath: /input, readOnly: true}
        {{- if $tls }}
        - {name: tls, mountPath: /tls, readOnly: true}
        {{- end }}
        {{- if .Values.test.certificateSecret }}
        - {name: client, mountPath: /client, readOnly: true}
        {{- end }}
        {{- if .Values.test.tokenSecret }}
        - {name: token, mountPath: /token, readOnly: true}
        {{- end }}
  # Secrets are optional so that the command names a missing file, instead of the pod waiting for it.
  volumes:
    - name: input
      downwardAPI:
        items: [{path: record, fieldRef: {fieldPath: "metadata.annotations['record']"}}]
    {{- with $tls }}
    - name: tls
      secret: {secretName: {{ quote . }}, defaultMode: 0440, optional: true, items: [{key: ca.crt, path: ca.crt}]}
    {{- end }}
    {{- with .Values.test.certificateSecret }}
    - name: client
      secret: {secretName: {{ quote . }}, defaultMode: 0440, optional: true}
    {{- end }}
    {{- with .Values.test.tokenSecret }}
    - name: token
      secret: {secretName: {{ quote . }}, defaultMode: 0440, optional: true}
    {{- end }}
