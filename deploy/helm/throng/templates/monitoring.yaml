{{- $of := .Values.monitoring }}
{{- define "throng.monitoringMetadata" }}
  {{- include "throng.metadata" . | nindent 2 }}
  {{- with .root.Values.monitoring.labels }}
  {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- range ternary (list "core" "edge") list $of.podMonitors }}
{{- $pods := dict "root" $ "role" . }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "throng.monitoringMetadata" $pods }}
spec:
  selector:
    matchLabels: {{- include "throng.selector" $pods | nindent 6 }}
  podMetricsEndpoints:
    - port: observe
      relabelings:
        # The alerts expect jobs that begin with `throng`, and one for the core nodes of each cluster.
        - {action: replace, targetLabel: job, replacement: throng-{{ . }}/{{ $.Release.Namespace }}/{{ $.Release.Name }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- with $of.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "throng.monitoringMetadata" (dict "root" $ "role" "alerts") }}
spec:
  groups: {{ (fromYaml .).groups | required "monitoring.rules has no groups: pass the file with --set-file" | toJson }}
{{- end }}
{{- with $of.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "throng.monitoringMetadata" (dict "root" $ "role" "dashboard") }}
    grafana_dashboard: "1"
data:
  throng.json: {{ toJson . }}
{{- end }}
