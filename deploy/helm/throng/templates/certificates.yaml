{{- $manager := .Values.tls.certManager }}
{{- if $manager.enabled }}
{{- $internal := printf "%s.throng.internal" .Values.cluster }}
{{- $api := list (printf "*.%s" (include "throng.domain" (dict "root" . "role" "core"))) (include "throng.domain" (dict "root" . "role" "api")) }}
{{- $api = concat $api (list (printf "%s-api.%s.svc" .Release.Name .Release.Namespace) "localhost") $manager.apiHosts }}
{{- $public := list "localhost" }}
{{- range until (int .Values.edge.replicas) }}
{{- $public = append $public (include "throng.fill" (list (include "throng.edgeHost" $) .)) }}
{{- end }}
{{- $names := dict "admin" (list (printf "admin.%s" $internal)) "api" $api "public" $public }}
{{- range $role := list "core" "edge" }}
{{- range until (int (get $.Values $role).replicas) }}
{{- $node := printf "%s-%d" $role (add1 .) }}
{{- $_ := set $names $node (list (printf "%s.%s" $node $internal)) }}
{{- end }}
{{- end }}
{{- range $name, $hosts := $names }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "throng.metadata" (dict "root" $ "role" "tls" "name" (printf "%s-%s" $.Release.Name $name)) | nindent 2 }}
spec:
  secretName: {{ $.Release.Name }}-{{ $name }}-cert
  {{- $ips := list }}
  {{- range $hosts }}
  {{- $ips = ternary (append $ips .) $ips (regexMatch "^[0-9.]+$" .) }}
  {{- end }}
  {{- range $ips }}
  {{- $hosts = without $hosts . }}
  {{- end }}
  dnsNames: {{ toJson $hosts }}
  ipAddresses: {{ toJson $ips }}
  duration: {{ $manager.duration }}
  usages: [digital signature, server auth{{ if not (has $name (list "api" "public")) }}, client auth{{ end }}]
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Always}
  issuerRef: {{ toJson $manager.issuerRef }}
{{- end }}
{{- end }}
