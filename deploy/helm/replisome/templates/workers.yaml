{{- $service := printf "%s-worker" (include "replisome.name" .) }}
{{- $all := dict "root" . "component" "worker" -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $service }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "replisome.labels" $all | nindent 4 }}
spec:
  clusterIP: None
  selector:
    {{- include "replisome.selector" $all | nindent 4 }}
  ports:
    - {name: http, port: 7411, targetPort: http}

{{- range $pool, $own := set (deepCopy .Values.pools) "default" dict }}
{{- $name := eq $pool "default" | ternary $service (printf "%s-%s" $service $pool) }}
{{- if gt (len $name) 52 }}
{{- fail (printf "pools.%s: the name %s has more than 52 characters: shorten the pool's name, or set fullnameOverride" $pool $name) }}
{{- end }}
{{- $values := mergeOverwrite (deepCopy $.Values.worker) $own }}
{{- $values = set $values "resources" ($values.resources | default dict) }}
{{- $limit := dig "limits" "memory" "" $values.resources }}
{{- $request := dig "requests" "memory" "" $values.resources }}
{{- if not (or $limit $request) }}
  {{- $limit = printf "%dMi" (add $values.totalMemoryMiB 160) }}
{{- end }}
{{- $memory := $limit | default $request }}
{{- $_ := merge $values.resources (dict "requests" (dict "memory" $memory) "limits" (dict "memory" $memory)) }}
{{- $it := dict "root" $ "name" $name "component" "worker" "role" "worker" "pool" $pool "values" $values }}
---
# Not a Deployment: a worker that returns with the same name leaves no lost worker behind.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "replisome.labels" $it | nindent 4 }}
spec:
  serviceName: {{ $service }}
  replicas: {{ $values.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "replisome.selector" $it | nindent 6 }}
  template:
    metadata:
      {{- include "replisome.podMetadata" $it | nindent 6 }}
    spec:
      {{- include "replisome.memberPod" $it | nindent 6 }}
      containers:
        - {{ include "replisome.memberContainer" $it | indent 10 | trim }}
          ports:
            - {name: http, containerPort: 7411}
          env:
            {{- include "replisome.memberEnv" $it | nindent 12 }}
            - {name: REPLISOME_ID, value: $(POD_NAME)}
            - {name: REPLISOME_CONTROLLERS, value: {{ include "replisome.controllers" $ | quote }}}
            - {name: REPLISOME_POOL, value: {{ $pool | quote }}}
            - {name: REPLISOME_LANES, value: "{{ int $values.lanes }}"}
            - {name: REPLISOME_MEMORY, value: {{ int $values.memoryMiB }}MiB}
            - {name: REPLISOME_TOTAL_MEMORY, value: {{ int $values.totalMemoryMiB }}MiB}
          volumeMounts:
            {{- include "replisome.memberMounts" $it | nindent 12 }}
---
{{ include "replisome.disruptionBudget" $it }}
{{- end }}
