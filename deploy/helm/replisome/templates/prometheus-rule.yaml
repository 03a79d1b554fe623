{{- if (.Values.prometheusRule).enabled -}}
{{- $values := .Values.prometheusRule -}}
{{- $runbooks := printf "runbook_url: %s" ($values.runbookPrefix | default "") -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "replisome.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- merge (include "replisome.labels" (dict "root" .) | fromYaml) ($values.labels | default dict) | toYaml | nindent 4 }}
spec:
  {{- .Files.Get "files/alerts.yml" | replace "runbook_url: " $runbooks | trim | nindent 2 }}
{{- end }}
