{{- $name := printf "%s-controller" (include "replisome.name" .) }}
{{- $it := dict "root" . "name" $name "component" "controller" "role" "controller" "values" .Values.controller }}
{{- if and .Values.tls.insecure (or .Values.tls.certManager.enabled .Values.tls.upgrade (values .Values.tls.secrets | compact)) }}
{{- fail "tls.insecure turns TLS off: remove it, or remove tls.certManager.enabled, tls.secrets and tls.upgrade" }}
{{- end -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "replisome.labels" $it | nindent 4 }}
spec:
  clusterIP: None
  # Controllers become ready by electing a leader, so they must find each other before.
  publishNotReadyAddresses: true
  selector:
    {{- include "replisome.selector" $it | nindent 4 }}
  ports:
    - {name: fleet, port: 7401, targetPort: fleet, appProtocol: tcp}
    - {name: http, port: 7411, targetPort: http}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "replisome.labels" $it | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.controller.replicas }}
  # After an outage, no controller is ready until a majority runs. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: {{ int .Values.controller.minReadySeconds }}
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
            - {name: fleet, containerPort: 7401}
            - {name: http, containerPort: 7411}
          env:
            {{- include "replisome.memberEnv" $it | nindent 12 }}
            - {name: REPLISOME_NODE_ID, value: $(POD_NAME)}
            # Not the root of the volume, which can contain lost+found.
            - {name: REPLISOME_DATA_DIR, value: /var/lib/replisome/{{ .Values.controller.storage.directory }}}
            - {name: REPLISOME_LISTEN, value: "{{ .Values.listenHost }}:7401"}
            - {name: REPLISOME_ADVERTISE, value: "$(POD_NAME){{ include "replisome.addressSuffix" . }}"}
            - {name: REPLISOME_INITIAL_MEMBERS, value: {{ include "replisome.members" . | quote }}}
            {{- if or .Values.tls.insecure .Values.tls.upgrade }}
            - {name: REPLISOME_INSECURE, value: "true"}
            {{- end }}
            {{- if .Values.tls.upgrade }}
            - {name: REPLISOME_TLS_UPGRADE, value: "true"}
            {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/replisome}
            {{- include "replisome.memberMounts" $it | nindent 12 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.controller.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.controller.storage.size | quote }}
---
{{ include "replisome.disruptionBudget" $it }}
