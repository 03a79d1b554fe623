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
{{- $whole := dict "root" $ "name" $name "component" "worker" "role" "worker" "pool" $pool "values" $values }}
{{- $hasOwnRack := false }}
{{- range $values.env }}
  {{- $hasOwnRack = or $hasOwnRack (eq .name "REPLISOME_RACK") }}
{{- end }}
{{- range $values.zones | default (list dict) }}
{{- $it := $whole }}
{{- $name := $name }}
{{- $rack := .rack | default .zone }}
{{- with .zone }}
  {{- $name = printf "%s-%s" $name . }}
  {{- if gt (len $name) 52 }}
  {{- fail (printf "zones: the name %s has more than 52 characters: shorten the pool's name, or set fullnameOverride" $name) }}
  {{- end }}
  {{- $nodes := merge (dict "topology.kubernetes.io/zone" .) ($values.nodeSelector | default dict) }}
  {{- $it = set (set (omit $whole "values") "zone" .) "values" (set (deepCopy $values) "nodeSelector" $nodes) }}
{{- end }}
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
            {{- if $hasOwnRack }}
            {{- else if $rack }}
            - {name: REPLISOME_RACK, value: {{ $rack | quote }}}
            {{- else }}
            # Kubernetes 1.35 and later copy this label from the node. Without it, the variable is empty: no rack.
            - name: REPLISOME_RACK
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- end }}
            - {name: REPLISOME_LANES, value: "{{ int $values.lanes }}"}
            - {name: REPLISOME_MEMORY, value: {{ int $values.memoryMiB }}MiB}
            - {name: REPLISOME_TOTAL_MEMORY, value: {{ int $values.totalMemoryMiB }}MiB}
          volumeMounts:
            {{- include "replisome.memberMounts" $it | nindent 12 }}
{{- end }}
---
{{ include "replisome.disruptionBudget" $whole }}
{{- end }}
