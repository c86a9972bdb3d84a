{{- $name := include "proglog.name" . }}
{{- $client := dict "root" . "credentials" .Values.test }}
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
        {{- include "proglog.clientEnv" $client | nindent 8 }}
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 128Mi}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: input, mountPath: /input, readOnly: true}
        {{- with include "proglog.clientMounts" $client }}{{ trim . | nindent 8 }}{{ end }}
  # Secrets are optional so that the command names a missing file, instead of the pod waiting for it.
  volumes:
    - name: input
      downwardAPI:
        items: [{path: record, fieldRef: {fieldPath: "metadata.annotations['record']"}}]
    {{- with include "proglog.clientVolumes" $client }}{{ trim . | nindent 4 }}{{ end }}
