{{- if .Values.backup | default dict | dig "claimName" "" }}
{{- $backup := .Values.backup }}
{{- $client := dict "root" . "credentials" $backup }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "proglog.name" . }}-backup
  labels: {{- include "proglog.labels" . | nindent 4 }}
spec:
  schedule: {{ $backup.schedule | default "17 * * * *" | quote }}
  # One backup at a time can write to the directory.
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      # A job whose pod can't start would otherwise block all later ones.
      activeDeadlineSeconds: {{ $backup.activeDeadlineSeconds | default 3600 | int64 }}
      template:
        metadata:
          labels:
            app.kubernetes.io/name: {{ default .Chart.Name .Values.nameOverride }}-backup
            app.kubernetes.io/instance: {{ quote .Release.Name }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          {{- with .Values.nodeSelector }}
          nodeSelector: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.tolerations }}
          tolerations: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.image.pullSecrets }}
          imagePullSecrets:
            {{- range . }}
            - name: {{ quote . }}
            {{- end }}
          {{- end }}
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              image: {{ include "proglog.image" . | quote }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              args:
                - backup
                - /backup/log
                - --retry-for=2m
                {{- if $backup.prune }}
                - --prune
                {{- end }}
                {{- if $backup.visibleOnly }}
                - --visible-only
                {{- end }}
                {{- if $backup.acceptLoss }}
                - --accept-loss
                {{- end }}
              env:
                {{- include "proglog.clientEnv" $client | nindent 16 }}
              resources:
                requests: {cpu: 100m, memory: 64Mi}
                limits: {memory: 512Mi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: backup, mountPath: /backup}
                {{- with include "proglog.clientMounts" $client }}{{ trim . | nindent 16 }}{{ end }}
          volumes:
            - name: backup
              persistentVolumeClaim: {claimName: {{ quote $backup.claimName }}}
            {{- with include "proglog.clientVolumes" $client }}{{ trim . | nindent 12 }}{{ end }}
{{- end }}
