{{/* The settings that nodes and Jobs share. They meet the Pod Security level `restricted`. */}}

{{- define "cairn.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
# As PID 1, Cairn would miss a SIGTERM while it loads.
shareProcessNamespace: true
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
{{- range $key, $value := pick .Values "serviceAccountName" "nodeSelector" "tolerations" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "cairn.container" -}}
{{- $repository := required "set image.repository to the image that you have built from the Dockerfile" .Values.image.repository -}}
{{- if regexMatch ":[^/]*$" $repository -}}
{{- fail (printf "expected image.repository without a tag, found %s; set image.tag instead" $repository) -}}
{{- end -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion -}}
{{- /* Helm reads a tag such as 20260301 as a float, which would print with an exponent. */ -}}
image: {{ printf "%s:%v" $repository (ternary $tag (int64 $tag) (kindIs "string" $tag)) | quote }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* With these variables and CAIRN_URL, the `cairn` command acts as the administrator. */}}
{{- define "cairn.adminEnv" -}}
- { name: CAIRN_TLS_CA, value: /etc/cairn/tls/ca.crt }
- { name: CAIRN_ADMIN_PASSWORD_FILE, value: /etc/cairn/admin/password }
{{- end }}

{{- define "cairn.secretMounts" -}}
- { name: tls, mountPath: /etc/cairn/tls, readOnly: true }
- { name: admin, mountPath: /etc/cairn/admin, readOnly: true }
{{- end }}

{{- define "cairn.secretVolumes" -}}
- name: tls
  secret: { secretName: {{ include "cairn.tlsSecret" . | quote }}, defaultMode: 0440 }
- name: admin
  secret: { secretName: {{ include "cairn.adminSecret" . | quote }}, defaultMode: 0440 }
{{- end }}
