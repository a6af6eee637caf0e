#!/usr/bin/env bash
# Lints the chart, checks its rendered output and verifies that it rejects invalid values. Usage:
# check.sh HELM
set -euo pipefail
helm=$1
chart=$(dirname "${BASH_SOURCE[0]}")/troupe
"$helm" lint --strict "$chart"
render() { "$helm" template orders "$chart" --namespace shop "$@"; }
has() { grep -qF -- "$1" <<<"$2" || { echo "rendered chart is missing: $1" >&2; exit 1; }; }
expect_rejected() { if render "$@" >/dev/null 2>&1; then echo "chart accepted invalid values: $*" >&2; exit 1; fi; }

out=$(render)
has 'value: "0@orders-troupe-0.orders-troupe-peers.shop.svc.cluster.local:9093/9095,1@' "$out"
has 'maxUnavailable: 1' "$out"
grep -q TROUPE_SECURITY_INSECURE <<<"$out" && { echo "chart enables insecure mode by default" >&2; exit 1; }
has '{name: TROUPE_SECURITY_INSECURE, value: "true"}' "$(render --set insecure=true)"
out=$(render --set replicas=5 --set security=SASL_SSL --set peerTLS.secretName=peers --set 'secrets={users}' --set settings.memory=1GiB)
has 'name: TROUPE_JOIN' "$out"
has 'value: "SASL_SSL://:9092"' "$out"
has 'mountPath: /etc/troupe/secrets/users' "$out"
has 'name: TROUPE_PEER_TLS_CERTIFICATE' "$out"
has 'memory: "1GiB"' "$out"
out=$(render)
has 'value: ":9094"' "$out"
has 'path: /healthz, port: http, scheme: HTTP}' "$out"
out=$(render --set httpTLS.secretName=web --set settings.'ssl\.client\.auth'=required)
has 'value: "https://:9094"' "$out"
has 'path: /readyz, port: http, scheme: HTTPS}' "$out"
has 'prometheus.io/scheme: https' "$out"
has 'mountPath: /etc/troupe/https}' "$out"
has 'listener.name.https.ssl.keystore.location: "/etc/troupe/https/tls.crt,/etc/troupe/https/tls.key"' "$out"
has 'listener.name.https.ssl.client.auth: "requested"' "$out"
expect_rejected --set settings.'metrics\.listen'=:80
# Helm parses numbers in values files differently from --set.
out=$(render -f <(printf 'settings: {whole: 1048576, part: 0.25, word: 1GiB, switch: true, text: "9223372036854775807"}'))
has 'whole: "1048576"' "$out"
has 'part: "0.25"' "$out"
has 'word: "1GiB"' "$out"
has 'switch: "true"' "$out"
has 'text: "9223372036854775807"' "$out"
expect_rejected -f <(printf 'settings: {inexact: 9223372036854775807}')
expect_rejected --set replicas=2
expect_rejected --set initialMembers=2
expect_rejected --set nonsense=1
echo "chart checks passed"
