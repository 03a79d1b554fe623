{{- if or (.Values.serviceAccount).create (.Values.serviceAccount).annotations -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "replisome.serviceAccount" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "replisome.labels" (dict "root" .) | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
# A cloud that binds a role to this account mounts a token of its own.
automountServiceAccountToken: false
{{- end }}
