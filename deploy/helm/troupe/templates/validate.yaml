{{- /* Rules that involve several values. values.schema.json validates individual values. */ -}}
{{- $v := .Values }}
{{- $names := include "troupe.userSettingNames" . }}
{{- $replicas := int $v.replicas }}

{{- if lt $replicas (int $v.initialMembers) }}
{{- fail "replicas must be at least initialMembers" }}
{{- end }}

{{- $gibPerUnit := dict "k" 9.3e-7 "Ki" 9.54e-7 "M" 9.3e-4 "Mi" 9.77e-4 "G" 0.93 "Gi" 1 }}
{{- with get $gibPerUnit (regexFind "[A-Za-z]+" $v.storage.size) }}
{{- if and (lt (mulf . (regexFind "[0-9.]+" $v.storage.size)) 3.0) (not (contains "disk.free.min.bytes" $names)) }}
{{- fail "storage.size must be at least 3Gi, unless you lower disk.free.min.bytes in settings" }}
{{- end }}
{{- end }}

{{- $managed := list "node.id" "broker.id" "data.dir" "peers" "join" "listeners" "advertised.listeners"
  "listener.security.protocol.map" "control.listen" "control.advertised" "bulk.listen" "bulk.advertised"
  "http.listen" "schema.registry.listen" "security.insecure" "peer.allow.anonymous" "peer.tls.stage" }}
{{- if $v.rackAwareness.enabled }}{{ $managed = append $managed "broker.rack" }}{{ end }}
{{- if $v.superUsers }}{{ $managed = concat $managed (list "super.users" "authorizer.class.name") }}{{ end }}
{{- if $v.sasl.secretName }}{{ $managed = append $managed "sasl.scram.bootstrap.users.file" }}{{ end }}
{{- if include "troupe.clientSecret" . }}{{ $managed = append $managed "ssl.keystore.location" }}{{ end }}
{{- if include "troupe.peerSecret" . }}
{{- $managed = concat $managed (list "peer.tls.certificate" "peer.tls.ca") }}
{{- end }}
{{- range splitList " " $names }}
{{- if has . $managed }}
{{- fail (print . " is managed by the chart: remove it from settings and env, and see values.yaml") }}
{{- end }}
{{- end }}
{{- range keys (include "troupe.labels" . | fromYaml) }}
{{- if hasKey $v.podLabels . }}{{ fail (print "podLabels: " . " is managed by the chart") }}{{ end }}
{{- end }}

{{- $sasl := hasPrefix "SASL" $v.security }}
{{- $mtls := and (eq $v.security "SSL") (eq (get $v.settings "ssl.client.auth" | toString | lower) "required") }}
{{- if not (or $v.insecure $sasl $mtls) }}
{{- fail (print "clients are not authenticated: set security to SASL_SSL, or to SSL with ssl.client.auth: required "
  "in settings, or set insecure=true") }}
{{- end }}
{{- $stage := include "troupe.peerStage" . }}
{{- if not (or $v.insecure (eq $stage "required")) }}
{{- fail (print "peers are not authenticated: set peerTLS.secretName or certManager.enabled=true, with "
  "peerTLS.stage=required, or set insecure=true") }}
{{- end }}
{{- if and (hasSuffix "SSL" $v.security) (not (include "troupe.clientSecret" .))
  (not (contains "ssl.keystore." $names)) }}
{{- fail (print $v.security " requires a certificate: set tls.secretName or certManager.enabled=true") }}
{{- end }}
{{- if and $sasl (not $v.sasl.secretName) (not (regexMatch "users\\.file|jaas\\.config|jwks" $names)) }}
{{- fail (print $v.security " requires users: set sasl.secretName, or configure PLAIN or OAUTHBEARER in settings") }}
{{- end }}
{{- if and $v.schemaRegistry.enabled (or $sasl $mtls) (not (include "troupe.httpSecret" .)) }}
{{- fail "schemaRegistry accepts credentials only over TLS: set httpTLS.secretName or certManager.enabled=true" }}
{{- end }}
{{- if and $v.sasl.secretName (not $sasl) }}
{{- fail "sasl.secretName requires security to be SASL_SSL or SASL_PLAINTEXT" }}
{{- end }}
{{- if eq (get $v.settings "listener.name.https.ssl.client.auth" | toString | lower) "required" }}
{{- fail "probes cannot present a certificate: set listener.name.https.ssl.client.auth to requested" }}
{{- end }}
{{- if and $v.certManager.enabled (not $v.certManager.issuerRef.name) }}
{{- fail "certManager.enabled requires certManager.issuerRef.name" }}
{{- end }}
{{- if and $v.cli.secretName (eq $v.security "PLAINTEXT") }}
{{- fail "cli.secretName requires security to be SASL_SSL, SASL_PLAINTEXT or SSL" }}
{{- end }}
{{- if and $v.apply.resources (or $sasl $mtls) (not (or $v.cli.secretName $v.apply.env)) }}
{{- fail "apply.resources requires credentials: set cli.secretName, or TROUPE_X_ variables in apply.env" }}
{{- end }}

{{- if $v.external.enabled }}
{{- if not $v.external.host }}{{ fail "external.enabled requires external.host" }}{{ end }}
{{- $range := splitList "-" $v.external.nodePortRange }}
{{- $base := int $v.external.baseNodePort }}
{{- $last := add $base $replicas }}
{{- if and (eq $v.external.type "NodePort") (or (lt $base (atoi (first $range))) (gt $last (atoi (last $range)))) }}
{{- fail (printf "external.baseNodePort: ports %d-%d must be within external.nodePortRange (%s)"
  $base $last $v.external.nodePortRange) }}
{{- end }}
{{- if and (ne $v.external.type "NodePort") (not (contains "{id}" $v.external.host)) }}
{{- fail "external.host must contain {id}, because each broker has its own load balancer or route" }}
{{- end }}

{{- $exposed := $v.external.expose | default list }}
{{- if eq $v.external.type "TLSRoute" }}
{{- if not $v.external.parentRefs }}{{ fail "external.type TLSRoute requires external.parentRefs" }}{{ end }}
{{- if not (hasSuffix "SSL" $v.security) }}
{{- fail "a TLSRoute selects the broker by its TLS server name: set security to SASL_SSL or SSL" }}
{{- end }}
{{- if $v.external.loadBalancerSourceRanges }}
{{- fail "external.loadBalancerSourceRanges cannot restrict a TLSRoute: remove it, and restrict the Gateway instead" }}
{{- end }}
{{- else if $exposed }}
{{- fail "external.expose requires external.type TLSRoute" }}
{{- end }}
{{- if and $exposed (not (include "troupe.httpSecret" .)) }}
{{- fail "external.expose requires HTTPS: set tls.secretName or httpTLS.secretName" }}
{{- end }}
{{- if and (has "registry" $exposed) (not $v.schemaRegistry.enabled) }}
{{- fail "external.expose contains registry, which requires schemaRegistry.enabled" }}
{{- end }}
{{- end }}

{{- $hasZoneLabels := or $v.rackAwareness.customLabeling (semverCompare ">=1.35-0" .Capabilities.KubeVersion.Version) }}
{{- if and $v.rackAwareness.enabled (not $hasZoneLabels) }}
{{- fail "rackAwareness requires Kubernetes 1.35 or later, or rackAwareness.customLabeling=true" }}
{{- end }}

{{- if $v.serviceMonitor.enabled }}
{{- $protected := or $sasl $mtls $v.superUsers (regexMatch "admin\\.token|authorizer\\.class" $names) }}
{{- $anonymous := eq (get $v.settings "metrics.allow.anonymous" | toString | lower) "true" }}
{{- if and $protected (not $anonymous) (not $v.serviceMonitor.basicAuthSecretName) }}
{{- fail (print "metrics require authentication: set serviceMonitor.basicAuthSecretName, "
  "or metrics.allow.anonymous in settings") }}
{{- end }}
{{- if and $v.serviceMonitor.basicAuthSecretName (not (include "troupe.httpSecret" .)) }}
{{- fail "serviceMonitor.basicAuthSecretName requires HTTPS: set tls.secretName or httpTLS.secretName" }}
{{- end }}
{{- end }}

{{- /*
Compare the values with the live StatefulSet and claims. lookup returns nothing in helm template, so
these checks apply only to helm install and upgrade.
*/ -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "troupe.name" .) }}
{{- $members := dig "annotations" "troupe-mq/initial-members" $v.initialMembers .metadata | int }}
{{- if ne $members (int $v.initialMembers) }}
{{- fail (printf "initialMembers cannot change after installation: set it to %d" $members) }}
{{- end }}
{{- if ne (dig "annotations" "troupe-mq/storage-size" $v.storage.size .metadata) $v.storage.size }}
{{- fail "storage.size cannot change in place: see \"Expand the volumes\" in docs/guides/kubernetes.md" }}
{{- end }}
{{- end }}
{{- $claim := printf "data-%s-%d" (include "troupe.name" .) $replicas }}
{{- if and .Release.IsInstall (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim) }}
{{- fail (print "an earlier installation had more brokers: raise replicas, or delete the claim " $claim
  " if its broker was decommissioned") }}
{{- end }}
