{{- $name := include "cairn.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  selector: {{- include "cairn.nodeLabels" . | nindent 4 }}
  ports:
    - { name: http, port: 8080 }
    - { name: management, port: 8081 }
    - { name: client, port: 9090 }
    {{- if .Values.etcd.enabled }}
    - { name: etcd, port: 2379, targetPort: etcd }
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.nodeLabels" . | nindent 4 }}
spec:
  clusterIP: None
  # The nodes must find each other before any node can be ready.
  publishNotReadyAddresses: true
  selector: {{- include "cairn.nodeLabels" . | nindent 4 }}
  ports:
    - { name: peer, port: 9091 }
    - { name: management, port: 8081 }
