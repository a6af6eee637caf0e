#!/usr/bin/env bash
# Lints the chart, checks its rendered output and verifies that it rejects invalid values. Usage:
# check.sh HELM
set -euo pipefail
helm=$1
chart=$(dirname "${BASH_SOURCE[0]}")/troupe
"$helm" lint --strict "$chart" --set insecure=true
# Helm warns about the symbolic link to the alert rules on every run.
render() {
	"$helm" template orders "$chart" --namespace shop --kube-version 1.35.0 --set insecure=true "$@" 2>&1 |
		grep -v 'found symbolic link'
}
has() { grep -qF -- "$1" <<<"$2" || { echo "rendered chart is missing: $1" >&2; exit 1; }; }
# expect_rejected MESSAGE FLAGS...
expect_rejected() {
	local output
	if output=$(render "${@:2}"); then echo "chart accepted invalid values: ${*:2}" >&2; exit 1; fi
	has "$1" "$output"
}
secure=insecure=false,security=SASL_SSL,tls.secretName=kafka,peerTLS.secretName=peers,sasl.secretName=users
node_port=external.enabled=true,external.type=NodePort,external.host=example.com
routes="$secure,external.enabled=true,external.type=TLSRoute,external.host=k-{id}.example.com"
routes+=',external.parentRefs[0].name=edge'

has 'nodePort: 32767' "$(render --set "$node_port,external.baseNodePort=32764,resources.limits.cpu=500m")"
out=$(render --set "$secure" --set 'secrets={extra}',settings.memory=1GiB,rackAwareness.enabled=true)
has 'security.insecure: "false"' "$out"
has 'peer.allow.anonymous: "false"' "$out"
has 'listeners: "SASL_SSL://:9092"' "$out"
has 'mountPath: /etc/troupe/secrets/extra' "$out"
has 'peer.tls.certificate:' "$out"
has 'memory: "1GiB"' "$out"
out=$(render)
has 'peers: "0@orders-troupe-0.orders-troupe-peers.shop.svc.cluster.local:9093/9095,1@' "$out"
has 'minAvailable: 3' "$out"
has 'disk.auto.replace.enabled: "true"' "$out"
has 'KUBERNETES_BOOTSTRAP_CONFIGMAP, value: orders-troupe-bootstrap}' "$out"
has '"resourceNames":["orders-troupe-bootstrap"],"resources":["configmaps"],"verbs":["create","patch"]' "$out"
has 'kind: NetworkPolicy' "$out"
has 'security.insecure: "true"' "$out"
has 'peer.allow.anonymous: "true"' "$out"
has 'http.listen: ":9094"' "$out"
has 'path: /healthz, port: http, scheme: HTTP}' "$out"
# After scaling, the initial member must know the added brokers, and must not restart.
out=$(render --set initialMembers=1,replicas=3)
domain=orders-troupe-peers.shop.svc.cluster.local
has "join: \"orders-troupe-1.$domain:9093,orders-troupe-2.$domain:9093\"" "$(grep -A1 'troupe-0.yaml' <<<"$out")"
checksum=$(render --set initialMembers=1,replicas=1 | awk -F'"' '/checksum\/pod/ {print $2}')
has "checksum/pod: \"$checksum\"" "$out"
has "--checksum=$checksum" "$out"
# The hook receives its inputs without lookup, and does not depend on the brokers' Secrets.
out=$(render --show-only templates/check-upgrade.yaml --set "$secure,settings.memory=1GiB" \
	--set 'env[0].name=TROUPE_ADMIN_TOKEN,env[0].valueFrom.secretKeyRef.name=token')
has '--peer-tls-stage=required' "$out"
has 'memory: "1GiB"' "$out"
has '{env:TROUPE_ADMIN_TOKEN}' "$out"
out=$(render --set httpTLS.secretName=web --set settings.'ssl\.client\.auth'=required)
has 'http.listen: "https://:9094"' "$out"
has 'path: /readyz, port: http, scheme: HTTPS}' "$out"
has 'prometheus.io/scheme: https' "$out"
has 'mountPath: /etc/troupe/https}' "$out"
has 'listener.name.https.ssl.keystore.location: "/etc/troupe/https/tls.crt,/etc/troupe/https/tls.key"' "$out"
has 'listener.name.https.ssl.client.auth: "requested"' "$out"
out=$(render --set "$secure,schemaRegistry.enabled=true")
has 'schema.registry.listen: "https://:8081"' "$out"
has 'name: registry, containerPort: 8081' "$out"
has 'port: 8081, targetPort: registry' "$out"
has 'schema.registry.listen: ":8081"' "$(render --set schemaRegistry.enabled=true)"
expect_rejected 'only over TLS' --set schemaRegistry.enabled=true,security=SASL_PLAINTEXT,sasl.secretName=users
out=$(render --set evictionGuard.enabled=false,serviceAccountName=own,settings.'disk\.auto\.replace\.enabled'=false)
has 'minAvailable: 2' "$out"
has 'subjects: [{kind: ServiceAccount, name: own}]' "$out"
has 'disk.auto.replace.enabled: "false"' "$out"
has 'from: [{"podSelector":{}}]' "$(render --set-json 'networkPolicy.clients=[{"podSelector":{}}]')"
out=$(render --set "$routes" --set-json 'networkPolicy.external=[{"podSelector":{}}]')
has 'from: [{"podSelector":{}}]' "$(grep -A1 'port: 9096' <<<"$out")"
has '[4 routes]' "[$(grep -c 'kind: TLSRoute' <<<"$out") routes]" # none for the console unless requested
has 'storage: 3Gi' "$(render --set storage.size=3Gi)"
has 'storage: 1Gi' "$(render --set 'storage.size=1Gi,settings.disk\.free\.min\.bytes=1048576')"
# Sensitive values must appear only in Secrets.
out=$(render --set 'settings.admin\.token=hunter2,apply.resources.users[0].password=hunter2,apply.prune={acls,users}')
has '--prune=acls,users' "$out"
has '--if-changed=helm' "$out"
has '# revision 2' "$(render --set 'apply.resources.topics[0].name=orders,apply.revision=2')"
has '[post-install,post-upgrade]' "[$(sed -n 's/.*hook: post-/post-/p' <<<"$out")]"
has '[Secret]' "[$(awk '/^kind:/ {kind = $2} /hunter2/ {print kind}' <<<"$out" | sort -u)]"
# kubectl apply cannot modify a Job, so a Job's name must change with its inputs, and only with them.
job_names() {
	render --set 'apply.resources.topics[0].name=orders' "$@" | grep -A2 '^kind: Job' | awk '/name:/ {print $2}'
}
expect_new_jobs() {
	local kinds
	kinds=$(comm -13 <(job_names | sort) <(job_names --set "$2" | sort) | cut -d- -f3 | xargs)
	has "new Jobs after $2: [$1]" "new Jobs after $2: [$kinds]"
}
expect_new_jobs '' service.type=NodePort
expect_new_jobs check settings.memory=1GiB
expect_new_jobs apply 'apply.resources.topics[0].partitions=2'
expect_new_jobs 'apply check' image.tag=9.9.9
# Helm parses numbers in values files differently from --set.
out=$(render -f <(printf 'settings: {whole: 1048576, part: 0.25, word: 1GiB, switch: true, text: "9223372036854775807"}'))
has 'whole: "1048576"' "$out"
has 'part: "0.25"' "$out"
has 'word: "1GiB"' "$out"
has 'switch: "true"' "$out"
has 'text: "9223372036854775807"' "$out"
expect_rejected 'quote integers' -f <(printf 'settings: {inexact: 9223372036854775807}')
while IFS='|' read -r message values; do
	expect_rejected "$message" --set "$values"
done <<END
at least initialMembers|replicas=2
initialMembers|initialMembers=2
at least 3Gi|storage.size=2Gi
at least 3Gi|storage.size=3000Mi
nonsense|nonsense=1
memory|resources.limits.memory=2GB
secretName|tls.secretName=Bad_Name
serviceAccountName|serviceAccountName=Bad_Name
nodePortRange|$node_port,external.baseNodePort=32767
nodePortRange|$node_port,external.baseNodePort=9092
tag|image.tag=latest
superUsers|superUsers={admin}
managed by the chart|settings.http\.listen=:80
managed by the chart|settings.advertised\.listeners=x
managed by the chart|env[0].name=TROUPE_ADVERTISED_LISTENERS
managed by the chart|podLabels.app\.kubernetes\.io/name=x
clients are not authenticated|insecure=false
clients are not authenticated|$secure,security=SSL
peers are not authenticated|$secure,peerTLS.secretName=
peers are not authenticated|$secure,peerTLS.stage=offered
requires credentials|$secure,apply.resources.topics[0].name=orders
requires security|cli.secretName=login
requires a certificate|$secure,tls.secretName=
requires users|$secure,sasl.secretName=
requires security|sasl.secretName=users
probes cannot present|settings.listener\.name\.https\.ssl\.client\.auth=required
issuerRef.name|certManager.enabled=true
requires external.host|external.enabled=true
must contain {id}|external.enabled=true,external.host=example.com
requires external.parentRefs|$secure,external.enabled=true,external.type=TLSRoute,external.host=k-{id}.example.com
TLS server name|$routes,security=SASL_PLAINTEXT
cannot restrict a TLSRoute|$routes,external.loadBalancerSourceRanges={192.0.2.0/24}
requires external.type TLSRoute|$node_port,external.expose={console}
requires schemaRegistry.enabled|$routes,external.expose={registry}
metrics require authentication|$secure,serviceMonitor.enabled=true
requires HTTPS|serviceMonitor.enabled=true,serviceMonitor.basicAuthSecretName=login
END
expect_rejected 'Kubernetes 1.35' --set rackAwareness.enabled=true --kube-version 1.34.0
has 'clients are not authenticated' "$("$helm" template "$chart" --kube-version 1.35.0 2>&1 || true)"
echo "chart checks passed"
