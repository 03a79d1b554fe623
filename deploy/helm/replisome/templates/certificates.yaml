{{- if .Values.tls.certManager.enabled }}
{{- $name := include "replisome.name" . }}
{{- $labels := include "replisome.labels" (dict "root" .) }}
{{- if not .Values.tls.certManager.issuerRef }}
{{- range $issuer, $spec := dict "self-signed" (dict "selfSigned" dict) "ca" (dict "ca" (dict "secretName" (printf "%s-ca" $name))) }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-{{ $issuer }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  {{- toYaml $spec | nindent 2 }}
{{- end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-ca
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  isCA: true
  commonName: {{ $name }}-ca
  secretName: {{ $name }}-ca
  duration: 87600h
  # With the same key, members accept each other while their certificates are renewed one by one.
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Never}
  issuerRef: {kind: Issuer, name: {{ $name }}-self-signed}
{{- end }}
{{- $dnsNames := dict "controller" "controller.replisome" "worker" (printf "*.%s-worker.worker.replisome" $name) "operator" "helm.operator.replisome" }}
{{- range $role, $dnsName := $dnsNames }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-{{ $role }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  secretName: {{ include "replisome.tlsSecret" (dict "root" $ "role" $role) | quote }}
  commonName: {{ $name }}-{{ $role }}
  dnsNames: [{{ $dnsName | quote }}]
  usages: [digital signature, client auth{{ if eq $role "controller" }}, server auth{{ end }}]
  duration: {{ $.Values.tls.certManager.duration }}
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Always}
  issuerRef:
    {{- $.Values.tls.certManager.issuerRef | default (dict "kind" "Issuer" "name" (printf "%s-ca" $name)) | toYaml | nindent 4 }}
{{- end }}
{{- end }}
