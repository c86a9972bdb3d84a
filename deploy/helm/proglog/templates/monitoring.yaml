{{- $name := include "proglog.name" . }}
{{- $job := printf "proglog/%s/%s" .Release.Namespace $name }}
{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ quote $name }}
  labels:
    {{- include "proglog.labels" $ | nindent 4 }}
    {{- with .labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "proglog.selector" $ | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: health
      interval: {{ quote .interval }}
      relabelings:
        # Alerts tell clusters apart by job.
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
{{- end }}
{{- end }}
{{- with .Values.metrics.alerts }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ quote $name }}
  labels:
    {{- include "proglog.labels" $ | nindent 4 }}
    {{- with .labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- /* Selects this release, so that the pods of another one can't hide that its own are gone. */}}
  {{- $rules := $.Files.Get "files/alerts.yml" }}
  {{- if ($.Values.metrics.serviceMonitor).enabled }}
  {{- $rules = replace `job=~"proglog(/.*)?"` (printf "job=%q" $job) $rules }}
  {{- end }}
  {{- replace `owner_name=~".*proglog.*-backup"` (printf `owner_name="%s-backup"` $name) $rules | nindent 2 }}
{{- end }}
{{- end }}
{{- with .Values.metrics.dashboard }}
{{- if .enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels:
    {{- include "proglog.labels" $ | nindent 4 }}
    {{- with .labels }}{{ toYaml . | nindent 4 }}{{ end }}
data:
  proglog.json: |
    {{- $.Files.Get "files/dashboard.json" | nindent 4 }}
{{- end }}
{{- end }}
