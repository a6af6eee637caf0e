{{- $name := include "troupe.name" . -}}
# The brokers record their bootstrap in a ConfigMap. It is not part of the release, so that it outlives it.
{{ include "troupe.rbac" (list . $name dict (dict "resources" (list "configmaps")
  "resourceNames" (list (print $name "-bootstrap")) "verbs" (list "create" "patch"))) }}
