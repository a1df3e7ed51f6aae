{{- $toolbox := dict "root" . "role" "toolbox" "of" .Values.toolbox "tls" "admin" "config" "toolbox" }}
{{- $core := include "throng.podHost" (dict "root" . "role" "core") }}
{{- $edge := include "throng.podHost" (dict "root" . "role" "edge") }}
{{- $ports := .Values.edge.ports -}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "throng.metadata" $toolbox | nindent 2 }}
data:
  # Run by hand, because each run creates an API key.
  adopt.sh: |
    exec throng ctl adopt --cluster /var/lib/throng/ctl --tls /etc/throng/tls --name {{ .Values.cluster }} --app {{ .Values.app }} \
      {{- range until (int .Values.core.replicas) }}
      {{- $host := include "throng.fill" (list $core .) }}
      --core {{ add1 . }}={{ $host }}:7101 --server-api {{ $host }}:7401 \
      {{- end }}
      {{- range until (int .Values.edge.replicas) }}
      {{- $host := include "throng.fill" (list (include "throng.edgeHost" $) .) }}
      --edge {{ $host }}:{{ $ports.quic }} --web-socket wss://{{ $host }}:{{ $ports.webSocket }}/ \
      --observe edge-{{ add1 . }}={{ include "throng.fill" (list $edge .) }}:7301 \
      {{- end }}
      "$@"
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "throng.metadata" $toolbox | nindent 2 }}
spec:
  serviceName: {{ .Release.Name }}-toolbox
  replicas: 1
  # Lets an upgrade replace a pod that never started.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "throng.selector" $toolbox | nindent 6 }}
  template:
    metadata:
      labels: {{- include "throng.selector" $toolbox | nindent 8 }}
    spec:
      {{- include "throng.pod" $toolbox | nindent 6 }}
      containers:
        # Process 1 ignores SIGTERM unless it has a handler.
        - command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait"]
          workingDir: /var/lib/throng
          {{- include "throng.container" $toolbox | nindent 10 }}
            - {name: data, mountPath: /var/lib/throng}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {{- include "throng.claim" .Values.toolbox.storage | nindent 8 }}
