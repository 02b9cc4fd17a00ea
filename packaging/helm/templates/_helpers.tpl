{{- define "pyralog.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* Fields that the containers of a pod share. */}}
{{- define "pyralog.container" -}}
image: {{ required "set image to the one that you have built from the Containerfile" .Values.image | quote }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
resources: {{ toJson .Values.resources }}
volumeMounts:
  - { name: data, mountPath: /var/lib/pyralog }
  - { name: genesis, mountPath: /etc/pyralog, readOnly: true }
  - { name: tmp, mountPath: /tmp }
  {{- if .Values.cluster.secret }}
  - { name: secrets, mountPath: /run/secrets/pyralog, readOnly: true }
  {{- end }}
{{- end }}
