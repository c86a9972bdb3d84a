apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "proglog.name" . | quote }}
  labels: {{- include "proglog.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.disruptionBudget.maxUnavailable }}
  selector:
    matchLabels: {{- include "proglog.selector" . | nindent 6 }}
