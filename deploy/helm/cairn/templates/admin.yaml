{{- if not (or .Values.insecure .Values.admin.secretName) }}
{{- $secret := include "cairn.adminSecret" . }}
{{- $stored := (lookup "v1" "Secret" .Release.Namespace $secret).data }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
  annotations:
    # The volumes survive `helm uninstall`, and their users survive with them.
    helm.sh/resource-policy: keep
data: {{ $stored | default (dict "password" (randAlphaNum 32 | b64enc)) | toJson }}
{{- end }}
