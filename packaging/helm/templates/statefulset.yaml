{{- if and .Values.cluster.secret .Values.snapshot.node }}
{{- fail "the members of a cluster cannot start from a snapshot; remove snapshot.node" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "pyralog.selector" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-headless
  replicas: {{ kindIs "invalid" .Values.replicas | ternary (empty .Values.cluster.secret | ternary 1 3) .Values.replicas }}
  {{- if .Values.cluster.secret }}
  # The pods have the numbers of the first members.
  ordinals: { start: 1 }
  # A member that has restarted gets time to catch up, before the next one stops.
  minReadySeconds: 30
  {{- end }}
  # No member is ready until a majority runs.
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
      {{- if .Values.cluster.secret }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "pyralog.selector" . | nindent 18 }}
      {{- end }}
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
          {{- if .Values.cluster.secret }}
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
          command: [sh, /etc/pyralog/member.sh, "$(POD).{{ .Release.Name }}-headless"]
          {{- end }}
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
            {{- if .Values.cluster.secret }}
            - { name: sql, containerPort: 25432 }
            - { name: members, containerPort: 26659 }
            {{- end }}
          # A large state takes minutes to load.
          startupProbe: { httpGet: { path: /livez, port: metrics }, periodSeconds: 5, failureThreshold: 360 }
          livenessProbe: { httpGet: { path: /livez, port: metrics }, timeoutSeconds: 10, failureThreshold: 6 }
          readinessProbe: { httpGet: { path: /readyz, port: metrics }, timeoutSeconds: 5 }
      volumes:
        - { name: genesis, configMap: { name: {{ .Release.Name }}-genesis } }
        - { name: tmp, emptyDir: {} }
        {{- with .Values.cluster.secret }}
        - { name: secrets, secret: { secretName: {{ quote . }}, defaultMode: 0440 } }
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
