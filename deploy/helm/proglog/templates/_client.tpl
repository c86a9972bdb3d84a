{{/* What a pod needs to call the service. Each takes `root`, the chart, and `credentials`, the names of secrets. */}}
{{- define "proglog.clientEnv" -}}
- {name: PROGLOG_SERVER, value: "{{ include "proglog.name" .root }}:8400"}
{{- if include "proglog.tlsSecret" .root }}
- {name: PROGLOG_TLS_CA, value: /tls/ca.crt}
{{- end }}
{{- if .credentials.certificateSecret }}
- {name: PROGLOG_CLIENT_CERT, value: /client/tls.crt}
- {name: PROGLOG_CLIENT_KEY, value: /client/tls.key}
{{- end }}
{{- with .credentials.user }}
- {name: PROGLOG_USER, value: {{ quote . }}}
- {name: PROGLOG_PASSWORD_FILE, value: /password/password}
{{- end }}
{{- if .credentials.tokenSecret }}
- {name: PROGLOG_TOKEN_FILE, value: /token/token}
{{- end }}
{{- end }}

{{- define "proglog.clientMounts" -}}
{{- if include "proglog.tlsSecret" .root }}
- {name: tls, mountPath: /tls, readOnly: true}
{{- end }}
{{- if .credentials.certificateSecret }}
- {name: client, mountPath: /client, readOnly: true}
{{- end }}
{{- if .credentials.passwordSecret }}
- {name: password, mountPath: /password, readOnly: true}
{{- end }}
{{- if .credentials.tokenSecret }}
- {name: token, mountPath: /token, readOnly: true}
{{- end }}
{{- end }}

{{- define "proglog.clientVolumes" -}}
{{- with include "proglog.tlsSecret" .root }}
- name: tls
  secret: {secretName: {{ quote . }}, defaultMode: 0440, optional: true, items: [{key: ca.crt, path: ca.crt}]}
{{- end }}
{{- with .credentials.certificateSecret }}
- name: client
  secret: {secretName: {{ quote . }}, defaultMode: 0440, optional: true}
{{- end }}
{{- with .credentials.passwordSecret }}
- name: password
  secret: {secretName: {{ quote . }}, defaultMode: 0440, optional: true}
{{- end }}
{{- with .credentials.tokenSecret }}
- name: token
  secret: {secretName: {{ quote . }}, defaultMode: 0440, optional: true}
{{- end }}
{{- end }}
