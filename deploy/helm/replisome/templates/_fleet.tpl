{{/* Returns JSON: `clusters` for `replisome apply`, and the `secrets` that they refer to, by their paths. */}}
{{- define "replisome.fleet" -}}
{{- $fleet := dict "clusters" (deepCopy .Values.clusters) "secrets" dict -}}
{{- range $cluster, $properties := $fleet.clusters -}}
  {{- include "replisome.referToSecrets" (list (printf "clusters.%s" $cluster) $properties $fleet.secrets) -}}
{{- end -}}
{{- toJson $fleet -}}
{{- end }}

{{/*
Replaces each secretKeyRef in these properties, and collects it. A property that names a file gets the path, any other a reference
to the content. Properties can be nested, because `--set` splits names at their dots.
*/}}
{{- define "replisome.referToSecrets" -}}
{{- $prefix := index . 0 }}{{ $properties := index . 1 }}{{ $secrets := index . 2 -}}
{{- range $key, $value := $properties -}}
  {{- $name := printf "%s.%s" $prefix $key -}}
  {{- if not (kindIs "map" $value) -}}
    {{- if and (regexMatch `\.(password|secret|key|key\.pem|jaas\.config|user\.info|auth\.token)$` $name) (not (contains "${" (toString $value))) -}}
      {{- fail (printf "%s is a secret: put it in a Secret, and write {secretKeyRef: {name: NAME, key: KEY}}" $name) -}}
    {{- end -}}
  {{- else if $value.secretKeyRef -}}
    {{- $path := printf "%s/%s" $value.secretKeyRef.name $value.secretKeyRef.key -}}
    {{- $_ := set $secrets $path $value.secretKeyRef -}}
    {{- $file := printf "/etc/replisome/secrets/%s" $path -}}
    {{- $_ := set $properties $key (regexMatch `\.(location|keytab)$` $name | ternary $file (printf "${file:%s}" $file)) -}}
  {{- else -}}
    {{- include "replisome.referToSecrets" (list $name $value $secrets) -}}
  {{- end -}}
{{- end -}}
{{- end }}
