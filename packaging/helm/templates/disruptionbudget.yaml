{{- if .Values.cluster.secret }}
# Maintenance of machines stops one member at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "pyralog.selector" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "pyralog.selector" . | nindent 6 }}
{{- end }}
