{{- /* The settings that all brokers share: the chart's defaults, merged with .Values.settings. */ -}}
{{- define "troupe.settings" -}}
{{- $chart := dict }}
{{- if not (hasKey .Values.settings "disk.auto.replace.enabled") }}
{{- $_ := set $chart "disk.auto.replace.enabled" true }}
{{- end }}
{{- if include "troupe.clientSecret" . }}
{{- $_ := set $chart "ssl.keystore.type" "PEM" }}
{{- $_ := set $chart "ssl.keystore.location" "/etc/troupe/client/tls.crt,/etc/troupe/client/tls.key" }}
{{- $names := include "troupe.userSettingNames" . }}
{{- if and (contains "ssl.client.auth" $names) (not (contains " ssl.truststore." $names)) }}
{{- $_ := set $chart "ssl.truststore.type" "PEM" }}
{{- $_ := set $chart "ssl.truststore.location" "/etc/troupe/client/ca.crt" }}
{{- end }}
{{- end }}
{{- if include "troupe.httpSecret" . }}
{{- $_ := set $chart "listener.name.https.ssl.keystore.type" "PEM" }}
{{- $_ := set $chart "listener.name.https.ssl.keystore.location"
  "/etc/troupe/https/tls.crt,/etc/troupe/https/tls.key" }}
{{- /* Kubernetes probes cannot present a client certificate. */ -}}
{{- if eq (get .Values.settings "ssl.client.auth" | toString | lower) "required" }}
{{- $_ := set $chart "listener.name.https.ssl.client.auth" "requested" }}
{{- end }}
{{- end }}
{{- if and .Values.external.enabled (has "registry" (.Values.external.expose | default list)) }}
{{- $host := include "troupe.externalHost" (list . "registry") }}
{{- $_ := set $chart "schema.registry.advertised.url" (printf "https://%s:%d" $host (int .Values.external.port)) }}
{{- end }}
{{- if .Values.sasl.secretName }}
{{- $_ := set $chart "sasl.scram.bootstrap.users.file" "/etc/troupe/sasl/users" }}
{{- end }}
{{- with .Values.superUsers }}
{{- $_ := set $chart "authorizer.class.name" "org.apache.kafka.metadata.authorizer.StandardAuthorizer" }}
{{- $_ := set $chart "super.users" (join ";" .) }}
{{- end }}
{{- range $name, $value := merge (deepCopy .Values.settings) $chart }}
{{- /* Helm parses numbers in files as float64, so toString would format 1048576 as 1.048576e+06. */}}
{{- if and (kindIs "float64" $value) (eq $value (floor $value)) }}
{{- if gt $value 9007199254740991.0 }}
{{- fail (printf "settings.%s: quote integers of 2^53 or more to preserve their precision" $name) }}
{{- end }}
{{- $value = int64 $value }}
{{- end }}
{{ $name }}: {{ $value | toString | quote }}
{{- end }}
{{- end }}

{{- /*
The control addresses of all other brokers. The argument is (list $ ID). An initial member with an empty volume queries
all of them before it forms a cluster. Running brokers do not need a new list, so the pod checksum excludes it.
*/ -}}
{{- define "troupe.join" -}}
{{- $root := first . }}
{{- $addresses := list }}
{{- range without (until (int $root.Values.replicas)) (last .) }}
{{- $addresses = append $addresses (printf "%s:9093" (include "troupe.podHost" (list $root .))) }}
{{- end }}
{{- join "," $addresses }}
{{- end }}

{{- /* The other settings of one broker. The argument is (list $ ID). It must not depend on replicas. */ -}}
{{- define "troupe.brokerConfig" -}}
{{- $root := first . }}
{{- $id := last . }}
{{- $v := $root.Values }}
{{- $host := include "troupe.podHost" . }}
{{- $peers := list }}
{{- range until (int $v.initialMembers) }}
{{- $control := printf "%s:9093" (include "troupe.podHost" (list $root .)) }}
{{- $peers = append $peers (printf "%d@%s/9095" . $control) }}
{{- end -}}
node.id: {{ $id }}
peers: {{ join "," $peers | quote }}
control.listen: ":9093"
control.advertised: "{{ $host }}:9093"
bulk.listen: ":9095"
bulk.advertised: "{{ $host }}:9095"
http.listen: "{{ if include "troupe.httpSecret" $root }}https://{{ end }}:9094"
{{- if $v.schemaRegistry.enabled }}
schema.registry.listen: "{{ if include "troupe.httpSecret" $root }}https://{{ end }}:8081"
{{- end }}
security.insecure: "{{ $v.insecure }}"
peer.allow.anonymous: "{{ $v.insecure }}"
{{- if $v.external.enabled }}
{{- $external := printf "%s:%s" (include "troupe.externalHost" .) (include "troupe.externalPort" .) }}
listeners: "{{ $v.security }}://:9092,EXTERNAL://:9096"
advertised.listeners: "{{ $v.security }}://{{ $host }}:9092,EXTERNAL://{{ $external }}"
listener.security.protocol.map: "{{ $v.security }}:{{ $v.security }},EXTERNAL:{{ $v.security }}"
{{- else }}
listeners: "{{ $v.security }}://:9092"
advertised.listeners: "{{ $v.security }}://{{ $host }}:9092"
{{- end }}
{{- if include "troupe.peerSecret" $root }}
peer.tls.certificate: /etc/troupe/tls/tls.crt,/etc/troupe/tls/tls.key
peer.tls.ca: /etc/troupe/tls/ca.crt
{{- end }}
peer.tls.stage: {{ $v.peerTLS.stage }}
{{- include "troupe.settings" $root }}
{{- end }}

{{- /* The names of the settings in .Values.settings and .Values.env, each preceded by a space. */ -}}
{{- define "troupe.userSettingNames" -}}
{{- range keys .Values.settings }} {{ . }}{{ end }}
{{- range .Values.env }}
{{- if and (hasPrefix "TROUPE_" .name) (not (hasPrefix "TROUPE_X_" .name)) }}
{{- print " " (trimPrefix "TROUPE_" .name | lower | replace "_" ".") }}
{{- end }}
{{- end }}
{{- end }}
