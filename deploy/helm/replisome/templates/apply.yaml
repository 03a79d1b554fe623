{{- if or .Values.clusters .Values.routes }}
{{- $name := printf "%s-apply" (include "replisome.name" .) }}
{{- $values := merge (deepCopy .Values.apply) (pick .Values.controller "nodeSelector" "tolerations") }}
{{- $it := dict "root" . "component" "apply" "role" "operator" "values" $values -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "replisome.labels" $it | nindent 4 }}
data:
  fleet.toml: |
    {{- dict "clusters" (include "replisome.fleet" . | fromJson).clusters "routes" .Values.routes | toToml | trim | nindent 4 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "replisome.labels" $it | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # The command fails at once while no controller runs, so it is repeated until the deadline.
  activeDeadlineSeconds: {{ .Values.apply.timeoutSeconds | default 270 | int }}
  backoffLimit: 6
  podFailurePolicy:
    rules:
      # A mistake in the file, something that does not exist, or a conflict: another attempt cannot help.
      - action: FailJob
        onExitCodes: {operator: In, values: [2, 3, 4]}
  template:
    metadata:
      {{- include "replisome.podMetadata" $it | nindent 6 }}
    spec:
      {{- include "replisome.pod" $it | nindent 6 }}
      restartPolicy: Never
      volumes:
        - name: fleet
          configMap: {name: {{ $name }}}
        {{- include "replisome.tlsVolume" $it | nindent 8 }}
      containers:
        - {{ include "replisome.container" $it | indent 10 | trim }}
          args: [apply, --file=/etc/replisome/apply/fleet.toml, --timeout=60s{{ if .Values.apply.prune }}, --prune{{ end }}]
          env:
            - {name: REPLISOME_CONTROLLERS, value: {{ include "replisome.controllers" . | quote }}}
            {{- include "replisome.tlsEnv" $it | nindent 12 }}
          volumeMounts:
            - {name: fleet, mountPath: /etc/replisome/apply, readOnly: true}
            {{- include "replisome.tlsMount" $it | nindent 12 }}
{{- end }}
