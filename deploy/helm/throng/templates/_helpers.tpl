{{/* Templates with a `role` take (dict "root" $ "role" "core"). */}}

{{/* Selectors and claim templates are immutable, so these labels have no version. */}}
{{- define "throng.selector" -}}
app.kubernetes.io/name: throng
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .role }}
{{- end }}

{{/* The name, RELEASE-ROLE unless `name` is given, the namespace and the labels. More labels may follow. */}}
{{- define "throng.metadata" -}}
name: {{ .name | default (printf "%s-%s" .root.Release.Name .role) }}
namespace: {{ .root.Release.Namespace | quote }}
labels:
  {{- include "throng.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ .root.Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ .root.Release.Service }}
  helm.sh/chart: throng-{{ .root.Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "throng.domain" -}}
{{ .root.Release.Name }}-{{ .role }}.{{ .root.Release.Namespace }}.svc.{{ .root.Values.clusterDomain }}
{{- end }}

{{/* The pattern of the pods' DNS names. */}}
{{- define "throng.podHost" -}}
{{ .root.Release.Name }}-{{ .role }}-{ordinal}.{{ include "throng.domain" . }}
{{- end }}

{{- define "throng.edgeHost" -}}
{{ .Values.edge.host | default (include "throng.podHost" (dict "root" . "role" "edge")) }}
{{- end }}

{{/* Fills in a pattern: (list PATTERN ORDINAL). */}}
{{- define "throng.fill" -}}
{{ first . | replace "{ordinal}" (toString (last .)) | replace "{id}" (toString (add1 (last .))) }}
{{- end }}

{{- define "throng.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ . | quote }}
{{- end }}
resources:
  requests: {storage: {{ required "a storage value needs its size" .size | quote }}}
{{- end }}

{{- define "throng.backupClaim" -}}
{{ .Values.backup.existingClaim | default (printf "%s-backups" .Release.Name) }}
{{- end }}

{{/* The annotations of a claim that outlives its value. Argo CD takes Helm's policy to forbid only deletion with the application, not pruning. */}}
{{- define "throng.keep" -}}
helm.sh/resource-policy: keep
argocd.argoproj.io/sync-options: Prune=false,Delete=false
argocd.argoproj.io/compare-options: IgnoreExtraneous
{{- end }}

{{/* Jobs are immutable, and under Argo CD the revision is always 1, so the name also depends on the values. */}}
{{- define "throng.restoreJob" -}}
{{ if .Values.restore.from }}{{ .Release.Name }}-restore-{{ .Release.Revision }}-{{ toJson .Values | sha256sum | trunc 6 }}{{ end }}
{{- end }}

{{/*
What all pods share. `of` has the pod's values, `tls` is the role whose keys it gets, and `config` names its ConfigMap; the guard has neither.
With `stages`, /tmp is a claim that has room for a backup.
It ends in the list of volumes, so that more may follow.
*/}}
{{- define "throng.pod" -}}
{{- $values := .root.Values -}}
enableServiceLinks: false
automountServiceAccountToken: {{ eq .role "guard" }}
{{- if ne .role "edge" }}
{{- $accounts := dict "core" .root.Release.Name "guard" (print .root.Release.Name "-guard") }}
serviceAccountName: {{ get $accounts .role | default (include "throng.backupAccount" .root) }}
{{- end }}
{{- with $values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
securityContext:
  {{- $context := deepCopy $values.podSecurityContext }}
  {{- $port := min $values.edge.ports.quic $values.edge.ports.webSocket }}
  {{- if and (eq .role "edge") (lt $port 1024) }}
  {{- $unprivileged := dict "name" "net.ipv4.ip_unprivileged_port_start" "value" (toString $port) }}
  {{- $_ := set $context "sysctls" (append ($context.sysctls | default list) $unprivileged) }}
  {{- end }}
  {{- toYaml $context | nindent 2 }}
{{- range $key := list "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.of $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
volumes:
  {{- if .stages }}
  {{- $size := $values.core.storage.size }}
  {{- $unit := regexFind "[A-Z]i?$" $size }}
  {{- $twice := dict "size" (print (mulf 2 (trimSuffix $unit $size)) $unit) "className" $values.core.storage.className }}
  - name: tmp
    ephemeral:
      volumeClaimTemplate:
        spec: {{- include "throng.claim" (merge (dict) ($values.backup.staging | default dict) $twice) | nindent 10 }}
  {{- else }}
  - {name: tmp, emptyDir: {}}
  {{- end }}
  {{- if .config }}
  - {name: config, configMap: {name: {{ .root.Release.Name }}-{{ .config }}}}
  - name: tls
    {{- include "throng.tlsVolume" . | nindent 4 }}
  {{- end }}
  {{- range .of.volumes }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/* What all containers share, with the same argument. It ends in the list of mounts. */}}
{{- define "throng.container" -}}
{{- $image := .root.Values.image -}}
name: {{ .role }}
image: {{ printf "%s:%s" $image.repository ($image.tag | default .root.Chart.AppVersion) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- range $key := list "resources" "env" "envFrom" }}
{{- with get $.of $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
volumeMounts:
  {{- if .config }}
  - {name: config, mountPath: /etc/throng/config, readOnly: true}
  - {name: tls, mountPath: /etc/throng/tls, readOnly: true}
  {{- end }}
  - {name: tmp, mountPath: /tmp}
  {{- range .of.volumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/* The files of one directory of `throng ctl certs`, from a given Secret or from those of cert-manager. */}}
{{- define "throng.tlsVolume" -}}
{{- $tls := .root.Values.tls }}
{{- $release := .root.Release.Name }}
{{- if $tls.certManager.enabled -}}
{{- $shared := get (dict "core" "api" "edge" "public" "admin" "admin") .tls -}}
projected:
  defaultMode: 288 # 0440
  sources:
    {{- with $tls.certManager.trustBundle }}
    - configMap: {name: {{ quote . }}, items: [{key: ca.crt, path: ca.pem}]}
    {{- else }}
    - secret: {name: {{ $release }}-{{ $shared }}-cert, items: [{key: ca.crt, path: ca.pem}]}
    {{- end }}
    - secret:
        name: {{ $release }}-{{ $shared }}-cert
        items: [{key: tls.crt, path: {{ $shared }}.pem}, {key: tls.key, path: {{ $shared }}.key}]
    {{- range until (ternary 0 (int $tls.certManager.maxReplicas) (eq .tls "admin")) }}
    {{- $node := printf "%s-%d" $.tls (add1 .) }}
    - secret:
        name: {{ $release }}-{{ $node }}-cert
        optional: true
        items: [{key: tls.crt, path: {{ $node }}.pem}, {key: tls.key, path: {{ $node }}.key}]
    {{- end }}
{{- else -}}
secret:
  secretName: {{ get $tls (printf "%sSecret" .tls) | default (printf "%s-%s-tls" $release .tls) }}
  defaultMode: 288 # 0440
{{- end }}
{{- end }}

{{/* What the specs of core nodes and edges share. It ends in the pod's spec. */}}
{{- define "throng.statefulSet" -}}
serviceName: {{ .root.Release.Name }}-{{ .role }}
replicas: {{ ternary .of.replicas 0 (empty (or .root.Values.restore.from .of.stopped)) }}
# No core node is ready until all have started.
podManagementPolicy: Parallel
minReadySeconds: {{ ternary .minReadySeconds 5 (hasKey . "minReadySeconds") }}
selector:
  matchLabels: {{- include "throng.selector" . | nindent 4 }}
template:
  metadata:
    labels:
      {{- include "throng.selector" . | nindent 6 }}
      {{- with .template }}
      throng/template: {{ quote . }}
      {{- end }}
    annotations:
      # Without the numbers of replicas, so that scaling restarts no pod.
      checksum/config: {{ .checksum | toJson | sha256sum | quote }}
      {{- with .of.podAnnotations }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
  spec:
    # On SIGTERM a node drains itself within 10 s: a core node hands over its leadership, and an edge redirects its clients.
    terminationGracePeriodSeconds: {{ add 20 (.of.preStopSeconds | default 0) }}
    {{- $peers := dict "matchLabels" (include "throng.selector" . | fromYaml) }}
    {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $peers }}
    affinity:
      podAntiAffinity:
        {{- if eq .of.antiAffinity "required" }}
        requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
        {{- else }}
        preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $term }}}]
        {{- end }}
    topologySpreadConstraints:
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: {{ .of.zoneSpread }}
        labelSelector: {{ toJson $peers }}
    {{- include "throng.pod" . | nindent 4 }}
{{- end }}

{{/* /healthz answers from the start, also while a store is verified. /readyz waits until a core node has caught up. */}}
{{- define "throng.probes" -}}
startupProbe: {httpGet: {path: /healthz, port: observe}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 150}
livenessProbe: {httpGet: {path: /healthz, port: observe}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
readinessProbe: {httpGet: {path: /readyz, port: observe}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 3
  {{- with .readinessDelay }}, initialDelaySeconds: {{ . }}{{ end }}}
{{- end }}

{{/* The headless Service and the disruption budget of core nodes or edges. */}}
{{- define "throng.peers" -}}
apiVersion: v1
kind: Service
metadata: {{- include "throng.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  # Nodes need each other's names to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "throng.selector" . | nindent 4 }}
  ports:
    - {name: observe, port: {{ .observe }}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "throng.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "throng.selector" . | nindent 6 }}
{{- end }}
