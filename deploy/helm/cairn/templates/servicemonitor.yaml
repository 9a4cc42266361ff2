{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "cairn.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ merge (include "cairn.labels" . | fromYaml) .Values.serviceMonitor.labels | toJson }}
spec:
  # The alerts and the dashboard expect job="cairn".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "cairn.nodeLabels" . | nindent 6 }}
  endpoints:
    - port: management
      scheme: {{ include "cairn.scheme" . }}
      {{- if not .Values.insecure }}
      authorization:
        credentials:
          name: {{ required "set serviceMonitor.secretName, because /metrics needs a token" .Values.serviceMonitor.secretName | quote }}
          key: token
      tlsConfig:
        serverName: {{ include "cairn.clientHost" . }}
        ca:
          secret: { name: {{ include "cairn.tlsSecret" . | quote }}, key: ca.crt }
      {{- end }}
{{- end }}
