apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-genesis
  labels: {{- include "pyralog.selector" . | nindent 4 }}
data:
  genesis.toml: {{ required "pass the genesis document with --set-file genesis=FILE" .Values.genesis | toJson }}
  {{- if .Values.cluster.secret }}
  member.sh: {{ .Files.Get "member.sh" | toJson }}
  {{- end }}
