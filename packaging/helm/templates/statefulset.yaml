apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "pyralog.selector" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-headless
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "pyralog.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "pyralog.selector" . | nindent 8 }}
      annotations:
        checksum/genesis: {{ sha256sum .Values.genesis | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      # The node needs up to 30 seconds to stop.
      terminationGracePeriodSeconds: 45
      automountServiceAccountToken: false
      # Service links inject PYRALOG_* variables, which the node would parse as settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        # Otherwise each start makes the key files readable by the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      {{- if .Values.snapshot.node }}
      initContainers:
        - name: restore
          {{- include "pyralog.container" . | nindent 10 }}
          command: [sh, -c, 'for store in "$PYRALOG_HOME"/*/store; do [ -d "$store" ] && exit; done; exec pyralog-node "$@"', restore]
          args: {{ concat (list "data" "state-sync" "--genesis=/etc/pyralog/genesis.toml" (print "--node=" .Values.snapshot.node)) .Values.snapshot.args | toJson }}
      {{- end }}
      containers:
        - name: node
          {{- include "pyralog.container" . | nindent 10 }}
          args:
            - --genesis=/etc/pyralog/genesis.toml
            {{- range $key, $value := .Values.settings }}
            {{- if kindIs "slice" $value }}{{ $value = join "," $value }}{{ else if not (kindIs "string" $value) }}{{ $value = toJson $value }}{{ end }}
            - {{ print "--set=" $key "=" $value | quote }}
            {{- end }}
          ports:
            - { name: p2p, containerPort: 26656 }
            - { name: rpc, containerPort: 26657 }
            - { name: metrics, containerPort: 26660 }
          # A large state takes minutes to load.
          startupProbe: { httpGet: { path: /livez, port: metrics }, periodSeconds: 5, failureThreshold: 360 }
          livenessProbe: { httpGet: { path: /livez, port: metrics }, timeoutSeconds: 10, failureThreshold: 6 }
          readinessProbe: { httpGet: { path: /readyz, port: metrics }, timeoutSeconds: 5 }
      volumes:
        - { name: genesis, configMap: { name: {{ .Release.Name }}-genesis } }
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
