{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "proglog.name" . | quote }}
  labels: {{- include "proglog.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "proglog.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Clients.
    - ports:
        - {port: http}
        - {port: grpc}
        {{- if (.Values.kafka).enabled }}
        - {port: kafka}
        {{- end }}
      {{- with .Values.networkPolicy.clients }}
      from:
        {{- toYaml . | nindent 8 }}
        # `helm test` and backups.
        - podSelector:
            matchLabels: {app.kubernetes.io/instance: {{ quote $.Release.Name }}}
      {{- end }}
    # Probes, Prometheus and external clients.
    - ports:
        - {port: health}
        {{- if .Values.external.enabled }}
        - {port: grpc-external}
        {{- if (.Values.kafka).enabled }}
        - {port: kafka-external}
        {{- end }}
        {{- end }}
    {{- if gt (int .Values.replicas) 1 }}
    - ports:
        - {port: peers}
      from:
        - podSelector:
            matchLabels: {{- include "proglog.selector" . | nindent 14 }}
    {{- end }}
{{- end }}
