{{- $secret := include "cairn.tlsSecret" . -}}
{{- if .Values.insecure }}
{{- if or .Values.tls.secretName .Values.tls.issuerRef .Values.admin.secretName }}
{{- fail "insecure: true turns off TLS and the administrator; remove it, or remove the values tls and admin" }}
{{- end }}
{{- else if .Values.tls.issuerRef }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "cairn.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  secretName: {{ $secret | quote }}
  issuerRef: {{ toJson .Values.tls.issuerRef }}
  commonName: nodes.cairn.invalid
  dnsNames: {{- include "cairn.dnsNames" . | nindent 4 }}
  ipAddresses: [127.0.0.1]
  usages: [digital signature, key encipherment, server auth, client auth]
{{- else if not .Values.tls.secretName }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $secret).data }}
{{- if not $data }}
{{- $ca := genCA "Cairn CA" 3650 }}
{{- $names := include "cairn.dnsNames" . | fromYamlArray }}
{{- $own := genSignedCert "nodes.cairn.invalid" (list "127.0.0.1") $names 3650 $ca }}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $own.Cert) "tls.key" (b64enc $own.Key) }}
{{- end }}
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $secret }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data: {{ toJson $data }}
{{- end }}
