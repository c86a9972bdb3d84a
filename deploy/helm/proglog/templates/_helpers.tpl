{{/* The name of all objects: the release's, plus the chart's unless it contains that. A service's name must begin with a
letter. */}}
{{- define "proglog.name" -}}
{{- $chart := default .Chart.Name .Values.nameOverride -}}
{{- $name := ternary .Release.Name (printf "%s-%s" .Release.Name $chart) (contains $chart .Release.Name) -}}
{{- if regexMatch "^[0-9]" $name -}}
{{- $name = printf "%s-%s" $chart .Release.Name -}}
{{- end -}}
{{- default $name .Values.fullnameOverride | replace "." "-" | trunc 45 | trimSuffix "-" -}}
{{- end }}

{{/* A StatefulSet's selector is immutable, so these labels never change. */}}
{{- define "proglog.selector" -}}
app.kubernetes.io/name: {{ default .Chart.Name .Values.nameOverride | quote }}
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{- define "proglog.labels" -}}
{{ include "proglog.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
{{- end }}

{{- define "proglog.image" -}}
{{ .Values.image.repository }}:{{ default .Chart.AppVersion .Values.image.tag }}
{{- end }}

{{/* The pods' DNS domain, for container arguments. Some tools set the namespace after Helm has rendered. The cluster
domain is left out, since it varies. */}}
{{- define "proglog.domain" -}}
{{ include "proglog.name" . }}-peers.$(POD_NAMESPACE).svc
{{- end }}

{{- define "proglog.service" -}}
{{ include "proglog.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The first three nodes bootstrap the cluster, and later ones join through them. Scaling never removes them. */}}
{{- define "proglog.initialNodes" -}}
{{- $nodes := list -}}
{{- $addresses := list -}}
{{- range $index := until 3 -}}
{{- $pod := printf "%s-%d" (include "proglog.name" $) $index -}}
{{- $address := printf "%s.%s:8401" $pod (include "proglog.domain" $) -}}
{{- $nodes = append $nodes (printf "%s=%s" $pod $address) -}}
{{- $addresses = append $addresses $address -}}
{{- end -}}
- --initial-nodes={{ join "," $nodes }}
- --join={{ join "," $addresses }}
{{- end }}

{{/* The secret with the certificate for clients; empty without TLS. */}}
{{- define "proglog.tlsSecret" -}}
{{- if .Values.tls.secret -}}
{{ .Values.tls.secret }}
{{- else if .Values.tls.issuer.name -}}
{{ include "proglog.name" . }}-tls
{{- end -}}
{{- end }}

{{- define "proglog.peerTlsSecret" -}}
{{- if .Values.peerTls.secret -}}
{{ .Values.peerTls.secret }}
{{- else if .Values.peerTls.certManager -}}
{{ include "proglog.name" . }}-peer-tls
{{- end -}}
{{- end }}

{{/* Whether clients must authenticate; empty if not. */}}
{{- define "proglog.authenticates" -}}
{{- if or .Values.tls.clientCertificates .Values.auth.usersSecret .Values.auth.tokenSecret .Values.auth.tokenKeysUrl }}yes{{ end -}}
{{- end }}

{{/* The security protocols that are set for Kafka's enabled listeners, by the names of their values, as YAML. */}}
{{- define "proglog.kafkaSecurity" -}}
{{- if (.Values.kafka).enabled }}
{{- with .Values.kafka.security }}
kafka.security: {{ . }}
{{- end }}
{{- if and .Values.external.enabled .Values.kafka.externalSecurity }}
kafka.externalSecurity: {{ .Values.kafka.externalSecurity }}
{{- end }}
{{- end }}
{{- end }}

{{/* What protection the clients' ports lack, in words; empty if nothing is. */}}
{{- define "proglog.unprotected" -}}
{{- $missing := list -}}
{{- if not (include "proglog.tlsSecret" .) -}}{{- $missing = append $missing "TLS for clients" -}}{{- end -}}
{{- if not (include "proglog.authenticates" .) -}}{{- $missing = append $missing "authentication" -}}{{- end -}}
{{- range $name, $protocol := include "proglog.kafkaSecurity" . | fromYaml -}}
{{- $lacks := get (dict "plaintext" "TLS and authentication" "sasl_plaintext" "TLS") $protocol -}}
{{- if and (eq $protocol "ssl") (not $.Values.tls.clientCertificates) -}}{{- $lacks = "authentication" -}}{{- end -}}
{{- with $lacks -}}{{- $missing = append $missing (printf "%s on the listener of %s" . $name) -}}{{- end -}}
{{- end -}}
{{- join ", " $missing -}}
{{- end }}
