# The nodes that are ready, for clients in Kubernetes.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "pyralog.selector" . | nindent 4 }}
spec:
  selector: {{- include "pyralog.selector" . | nindent 4 }}
  ports:
    - { name: rpc, port: 26657, targetPort: rpc }
    {{- if .Values.cluster.secret }}
    - { name: sql, port: 25432, targetPort: sql }
    {{- end }}
---
# A DNS name for each pod. Members need them to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-headless
  labels: {{- include "pyralog.selector" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "pyralog.selector" . | nindent 4 }}
  ports:
    - { name: p2p, port: 26656, targetPort: p2p }
    - { name: metrics, port: 26660, targetPort: metrics }
