{{/* The start of all names. The name of a StatefulSet can have 52 characters. */}}
{{- define "replisome.name" -}}
{{- $name := contains "replisome" .Release.Name | ternary .Release.Name (printf "%s-replisome" .Release.Name) -}}
{{- $name = .Values.fullnameOverride | default $name -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,39}[a-z0-9])?$" $name) -}}
{{- fail (printf "the name %q needs a letter first, and at most 41 letters, digits and hyphens: set fullnameOverride" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* Takes root, component, and for workers pool and zone. */}}
{{- define "replisome.selector" -}}
app.kubernetes.io/name: replisome
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
{{- with .component }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- with .pool }}
replisome-pool: {{ . | quote }}
{{- end }}
{{- with .zone }}
replisome-zone: {{ . | quote }}
{{- end }}
{{- end }}

{{/* Takes the same. */}}
{{- define "replisome.labels" -}}
{{ include "replisome.selector" . }}
app.kubernetes.io/version: {{ .root.Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .root.Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .root.Chart.Name .root.Chart.Version | replace "+" "_" }}
{{- end }}

{{/* After `helm upgrade --reuse-values` from an earlier release, these values are missing. */}}
{{- define "replisome.serviceAccount" -}}
{{- $account := .Values.serviceAccount | default dict -}}
{{- $default := or $account.create $account.annotations | empty | ternary "default" (include "replisome.name" .) -}}
{{- $account.name | default $default -}}
{{- end }}

{{/* Takes root and role. */}}
{{- define "replisome.tlsSecret" -}}
{{- get .root.Values.tls.secrets .role | default (printf "%s-%s-tls" (include "replisome.name" .root) .role) -}}
{{- end }}

{{/* What follows the pod's name in the address of a controller. */}}
{{- define "replisome.addressSuffix" -}}
.{{ include "replisome.name" . }}-controller.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:7401
{{- end }}

{{/* 1=ADDRESS,2=ADDRESS,… */}}
{{- define "replisome.members" -}}
{{- range $ordinal := until (int .Values.controller.replicas) -}}
{{- if $ordinal }},{{ end -}}
{{ add1 $ordinal }}={{ include "replisome.name" $ }}-controller-{{ $ordinal }}{{ include "replisome.addressSuffix" $ }}
{{- end -}}
{{- end }}

{{/* ADDRESS,ADDRESS,… */}}
{{- define "replisome.controllers" -}}
{{- regexReplaceAll "[0-9]+=" (include "replisome.members" .) "" -}}
{{- end }}
