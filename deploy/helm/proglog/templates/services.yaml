{{- $name := include "proglog.name" . }}
# For clients: routes to any ready node.
apiVersion: v1
kind: Service
metadata:
  name: {{ quote $name }}
  labels: {{- include "proglog.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "proglog.selector" . | nindent 4 }}
  ports:
    {{- if include "proglog.tlsSecret" . }}
    - {name: http, port: 8080, targetPort: http, appProtocol: https}
    - {name: grpc, port: 8400, targetPort: grpc}
    {{- else }}
    - {name: http, port: 8080, targetPort: http, appProtocol: http}
    - {name: grpc, port: 8400, targetPort: grpc, appProtocol: kubernetes.io/h2c}
    {{- end }}
    {{- if (.Values.kafka).enabled }}
    - {name: kafka, port: 9092, targetPort: kafka}
    {{- end }}
---
# Gives each node a DNS name, even before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels:
    {{- include "proglog.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "proglog.selector" . | nindent 4 }}
  ports:
    - {name: health, port: 8402, targetPort: health}
{{- if gt (int .Values.replicas) 1 }}
    - {name: peers, port: 8401, targetPort: peers}
{{- end }}
{{- if .Values.external.enabled }}
{{- range $number := until (int .Values.replicas) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-external-{{ $number }}
  labels: {{- include "proglog.labels" $ | nindent 4 }}
  {{- with $.Values.external }}
  {{- if or .annotations (eq .type "LoadBalancer") }}
  annotations:
    {{- if eq .type "LoadBalancer" }}
    external-dns.alpha.kubernetes.io/hostname: {{ $name }}-{{ $number }}.{{ .domain }}
    {{- end }}
    {{- with .annotations }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- end }}
  {{- end }}
spec:
  type: {{ $.Values.external.type }}
  # Clients choose this node by name. A node with a nearly full disk isn't ready, but still serves reads and deletions.
  publishNotReadyAddresses: true
  # A node port must work on every Kubernetes node. A load balancer needs no second hop.
  externalTrafficPolicy: {{ ternary "Cluster" "Local" (eq $.Values.external.type "NodePort") }}
  selector:
    {{- include "proglog.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $number }}
  ports:
    - name: grpc
      port: {{ $.Values.external.port }}
      targetPort: grpc-external
      {{- if eq $.Values.external.type "NodePort" }}
      nodePort: {{ add $.Values.external.firstNodePort $number }}
      {{- end }}
    {{- if ($.Values.kafka).enabled }}
    - name: kafka
      port: {{ $.Values.kafka.externalPort }}
      targetPort: kafka-external
      {{- if eq $.Values.external.type "NodePort" }}
      nodePort: {{ add $.Values.kafka.firstNodePort $number }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
