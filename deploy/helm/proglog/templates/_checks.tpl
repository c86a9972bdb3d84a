{{/* The flags that follow from other values, and so can't be among `settings`. */}}
{{- define "proglog.ownFlags" -}}
dir http-addr grpc-addr health-addr advertise-http advertise-grpc external-grpc-addr advertise-external-grpc
node-name initial-nodes join vote peer-addr advertise-peer peer-tls-cert peer-tls-key peer-tls-ca
kafka-addr advertise-kafka kafka-security external-kafka-addr advertise-external-kafka external-kafka-security
tls-cert tls-key tls-client-ca users-file token-key token-key-ca acl-policy-file acl-model-file stored-access
insecure insecure-peers admit-any-token
bucket bucket-interval bucket-keep bucket-cache local-age compatible-with
{{- end }}

{{/* Rejects values that pass the schema but contradict each other. */}}
{{- define "proglog.checkValues" -}}
{{- $replicas := int .Values.replicas -}}
{{- if eq $replicas 2 -}}
{{- fail "replicas: two nodes lose their quorum as soon as one stops: use 3, or 1 for a log that isn't replicated" -}}
{{- end -}}
{{- $ownFlags := list -}}
{{- range regexFindAll "\\S+" (include "proglog.ownFlags" .) -1 -}}
{{- if hasKey $.Values.settings . -}}
{{- $ownFlags = append $ownFlags . -}}
{{- end -}}
{{- end -}}
{{- with $ownFlags -}}
{{- fail (printf "settings: the chart sets these flags itself, from its other values: %s" (join ", " .)) -}}
{{- end -}}
{{- $diskHigh := index .Values.settings "disk-high" | default 95 | toString | trimSuffix "%" | int -}}
{{- $diskLow := index .Values.settings "disk-low" | default 90 | toString | trimSuffix "%" | int -}}
{{- if and (le $diskHigh $diskLow) (lt $diskHigh 100) -}}
{{- fail (printf "settings.disk-high: %d is not above disk-low, %d: appends stop at the first, and resume below the second" $diskHigh $diskLow) -}}
{{- end -}}
{{- $retainBytes := index .Values.settings "retain-bytes" | toJson | trimAll "\"" -}}
{{- if and (regexMatch "^[0-9.]+$" $retainBytes) (lt (float64 $retainBytes) 1048576.0) -}}
{{- fail (printf "settings.retain-bytes: %s has no unit, and so few bytes would keep next to nothing: write a size such as 100MiB, or 500000B if you mean bytes" $retainBytes) -}}
{{- end -}}
{{- $unavailable := int .Values.disruptionBudget.maxUnavailable -}}
{{- $tolerated := div (sub $replicas 1) 2 | int -}}
{{- if and (gt $replicas 1) (gt $unavailable $tolerated) -}}
{{- fail (printf "disruptionBudget.maxUnavailable: %d of %d nodes are no quorum: use %d or less" (sub $replicas $unavailable) $replicas $tolerated) -}}
{{- end -}}
{{- if and .Values.tls.clientCertificates (not (include "proglog.tlsSecret" .)) -}}
{{- fail "tls.clientCertificates needs tls.secret or tls.issuer" -}}
{{- end -}}
{{- if and .Values.tls.issuer (not .Values.tls.issuer.name) -}}
{{- fail "tls.issuer has no name" -}}
{{- end -}}
{{- if and .Values.auth.policySecret (not (include "proglog.authenticates" .)) -}}
{{- fail "auth.policySecret alone lets nobody in, because no client can authenticate: set auth.usersSecret, auth.tokenSecret, auth.tokenKeysUrl or tls.clientCertificates" -}}
{{- end -}}
{{- if and .Values.auth.tokenKeysUrl (not (and (index .Values.settings "token-issuer") (or (index .Values.settings "token-audience") .Values.auth.policySecret))) -}}
{{- fail "auth.tokenKeysUrl needs settings.token-issuer, and settings.token-audience or auth.policySecret, because a provider signs the tokens for other services with the same keys" -}}
{{- end -}}
{{- if and .Values.auth.tokenKeysCaSecret (not .Values.auth.tokenKeysUrl) -}}
{{- fail "auth.tokenKeysCaSecret needs auth.tokenKeysUrl" -}}
{{- end -}}
{{- if and .Values.auth.policyModel (not .Values.auth.policySecret) -}}
{{- fail "auth.policyModel needs auth.policySecret" -}}
{{- end -}}
{{- if and .Values.auth.storedAccess (not .Values.auth.policySecret) -}}
{{- fail "auth.storedAccess needs auth.policySecret, whose policy names the first administrator" -}}
{{- end -}}
{{- range $name, $protocol := include "proglog.kafkaSecurity" . | fromYaml -}}
{{- if and (hasSuffix "ssl" $protocol) (not (include "proglog.tlsSecret" $)) -}}
{{- fail (printf "%s: %s needs tls.secret or tls.issuer" $name $protocol) -}}
{{- end -}}
{{- if and (hasPrefix "sasl" $protocol) (not (or $.Values.auth.usersSecret $.Values.auth.tokenSecret $.Values.auth.tokenKeysUrl $.Values.auth.storedAccess)) -}}
{{- fail (printf "%s: %s needs auth.usersSecret, auth.tokenSecret or auth.tokenKeysUrl" $name $protocol) -}}
{{- end -}}
{{- end -}}
{{- range $name, $credentials := dict "backup" .Values.backup "test" .Values.test -}}
{{- if ne (empty $credentials.user) (empty $credentials.passwordSecret) -}}
{{- fail (printf "%s.user and %s.passwordSecret need each other" $name $name) -}}
{{- end -}}
{{- if and $credentials.user $credentials.tokenSecret -}}
{{- fail (printf "%s.user and %s.tokenSecret both say who is calling: leave one out" $name $name) -}}
{{- end -}}
{{- end -}}
{{- with .Values.bucket -}}
{{- if and (not .url) (or .endpoint .keysSecret .localAge) -}}
{{- fail "bucket.url is missing, so there would be no backup: set it to s3://NAME/PREFIX" -}}
{{- end -}}
{{- if and .url (not .keysSecret) (not $.Values.serviceAccountName) -}}
{{- fail "bucket.url needs credentials: set bucket.keysSecret, or a serviceAccountName that has a role" -}}
{{- end -}}
{{- end -}}
{{- if .Values.external.enabled -}}
{{- if not .Values.external.domain -}}
{{- fail "external.domain is missing: the nodes advertise names in it to external clients" -}}
{{- end -}}
{{- if and (eq .Values.external.type "NodePort") (gt $replicas 10) -}}
{{- fail "external.type: NodePort supports at most ten replicas" -}}
{{- end -}}
{{- if (.Values.kafka).enabled -}}
{{- $port := int .Values.external.port -}}
{{- if eq $port (int .Values.kafka.externalPort) -}}
{{- fail (printf "kafka.externalPort: %d is also external.port: gRPC and Kafka need a port each" $port) -}}
{{- end -}}
{{- $nodePort := int .Values.external.firstNodePort -}}
{{- if and (eq .Values.external.type "NodePort") (eq $nodePort (int .Values.kafka.firstNodePort)) -}}
{{- fail (printf "kafka.firstNodePort: %d is also external.firstNodePort: gRPC and Kafka need ten ports each" $nodePort) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Rejects an upgrade that would stop or expose the installed log. `lookup` finds nothing under `helm template`. */}}
{{- define "proglog.checkUpgrade" -}}
{{- $name := include "proglog.name" . -}}
{{- $replicas := int .Values.replicas -}}
{{- $isCluster := gt $replicas 1 -}}
{{- $hint := "If you didn't mean to change this, pass all your values again with -f, since --set alone forgets earlier ones" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $installed := toJson .spec.template.spec.containers -}}
{{- $losesTls := and (contains "--tls-cert" $installed) (not (include "proglog.tlsSecret" $)) -}}
{{- $losesAuthentication := and (regexMatch "--users-file|--token-key|--tls-client-ca" $installed) (not (include "proglog.authenticates" $)) -}}
{{- if or $losesTls $losesAuthentication -}}
{{- fail (printf "tls, auth: these values turn off TLS or authentication: for that, uninstall the release, which keeps the volumes, and install it again. %s" $hint) -}}
{{- end -}}
{{- if and (contains "--bucket=" $installed) (not ($.Values.bucket).url) -}}
{{- fail (printf "bucket: these values end the backup, and make evicted records unreadable: for that, uninstall the release, which keeps the volumes, and install it again. %s" $hint) -}}
{{- end -}}
{{- if ne $isCluster (contains "--node-name" $installed) -}}
{{- fail (printf "replicas: a standalone server can't become a cluster, nor the reverse: back it up, and restore it to a new installation (docs/kubernetes.md, \"Migrate from one replica to three\"). %s" $hint) -}}
{{- end -}}
{{- if and $isCluster (ne (include "proglog.peerTlsSecret" $ | empty | not) (contains "--peer-tls-cert" $installed)) -}}
{{- fail (printf "peerTls: nodes with and without it can't talk to each other: uninstall the release, which keeps the volumes, and install it again. %s" $hint) -}}
{{- end -}}
{{- /* A removed node is never ready, so a ready one still counts towards the quorum. */ -}}
{{- $voters := list -}}
{{- range $index := untilStep $replicas (int .spec.replicas) 1 -}}
{{- $pod := printf "%s-%d" $name $index -}}
{{- range lookup "v1" "Pod" $.Release.Namespace $pod | dig "status" "conditions" list -}}
{{- if and (eq .type "Ready") (eq .status "True") -}}
{{- $voters = prepend $voters (printf "`proglog cluster remove %s`" $pod) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- with $voters -}}
{{- fail (printf "replicas: %d would stop nodes that still count towards the Raft quorum: first run %s, and wait until those pods are no longer ready (docs/kubernetes.md, \"Scale down\"). %s" $replicas (join ", then " .) $hint) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Rejects `required` if installed pods share a Kubernetes node. One with a local volume could never return. */}}
{{- define "proglog.checkPlacement" -}}
{{- if eq .Values.podAntiAffinity "required" -}}
{{- $podOfHost := dict -}}
{{- range $index := until (int .Values.replicas) -}}
{{- $pod := printf "%s-%d" (include "proglog.name" $) $index -}}
{{- with $host := lookup "v1" "Pod" $.Release.Namespace $pod | dig "spec" "nodeName" "" -}}
{{- with get $podOfHost $host -}}
{{- fail (printf "podAntiAffinity: %s and %s share the Kubernetes node %s, so `required` could leave one of them Pending: set `podAntiAffinity: preferred`, or first move one (docs/kubernetes.md, \"Survive the loss of a machine\")" . $pod $host) -}}
{{- end -}}
{{- $_ := set $podOfHost $host $pod -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Rejects a lack of protection that the user hasn't asked for, with which the pods wouldn't start. */}}
{{- define "proglog.checkProtection" -}}
{{- $missing := include "proglog.unprotected" . -}}
{{- if and $missing (not .Values.insecure) -}}
{{- fail (printf "tls, auth: whoever reaches the pods could use the log, which lacks %s: add those (docs/kubernetes.md, \"TLS and authentication\"), or set `insecure: true` if the network is trusted" $missing) -}}
{{- end -}}
{{- if and (gt (int .Values.replicas) 1) (include "proglog.authenticates" .) (not (include "proglog.peerTlsSecret" .)) (not .Values.insecurePeers) -}}
{{- fail "peerTls: whoever reaches the peer port could use the log without a login: set `insecurePeers: true` if a service mesh or the network protects that port, or set peerTls.secret or peerTls.certManager, for which an installed release has to be uninstalled first" -}}
{{- end -}}
{{- if and .Values.auth.tokenKeysUrl (not .Values.auth.policySecret) (not .Values.auth.admitAnyToken) -}}
{{- fail "auth.tokenKeysUrl needs an ACL, because some providers give any of their users a token for any audience: set auth.policySecret, or `auth.admitAnyToken: true` if everybody with such a token may do everything" -}}
{{- end -}}
{{- end }}
