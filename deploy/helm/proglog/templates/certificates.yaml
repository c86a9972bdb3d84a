{{- $name := include "proglog.name" . }}
{{- $domain := printf "%s-peers.%s.svc" $name .Release.Namespace }}
{{- if and .Values.tls.issuer.name (not .Values.tls.secret) }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-tls
  labels: {{- include "proglog.labels" . | nindent 4 }}
spec:
  secretName: {{ $name }}-tls
  issuerRef: {{- toYaml .Values.tls.issuer | nindent 4 }}
  usages: [digital signature, key encipherment, server auth]
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  dnsNames:
    - {{ quote $name }}
    - {{ $name }}.{{ .Release.Namespace }}
    - {{ include "proglog.service" . }}
    - "*.{{ $domain }}"
    # For commands in the pod itself.
    - localhost
    {{- if .Values.external.enabled }}
    {{- if eq .Values.external.type "LoadBalancer" }}
    - "*.{{ .Values.external.domain }}"
    {{- else if regexMatch "^[0-9.]+$" .Values.external.domain }}
  ipAddresses: [{{ quote .Values.external.domain }}]
    {{- else }}
    - {{ quote .Values.external.domain }}
    {{- end }}
    {{- end }}
{{- end }}
{{- if and .Values.peerTls.certManager (not .Values.peerTls.secret) }}
---
# Any certificate from this CA is trusted as a node, so it signs nothing else.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-self-signed
  labels: {{- include "proglog.labels" . | nindent 4 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-peer-ca
  labels: {{- include "proglog.labels" . | nindent 4 }}
spec:
  isCA: true
  commonName: {{ $name }} peers
  secretName: {{ $name }}-peer-ca
  duration: 87600h
  privateKey: {algorithm: ECDSA}
  issuerRef: {kind: Issuer, name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-peers
  labels: {{- include "proglog.labels" . | nindent 4 }}
spec:
  ca: {secretName: {{ $name }}-peer-ca}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-peer-tls
  labels: {{- include "proglog.labels" . | nindent 4 }}
spec:
  secretName: {{ $name }}-peer-tls
  issuerRef: {kind: Issuer, name: {{ $name }}-peers}
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  dnsNames: ["*.{{ $domain }}"]
{{- end }}
