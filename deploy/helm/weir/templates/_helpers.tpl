{{/*
`helm upgrade --reuse-values` ignores this chart's values.yaml. The templates therefore repeat the default of each value that
release 0.4.0 lacks, and read it as (.Values.parent).child, which allows for a missing parent.
*/}}

{{/* The longest name, RELEASE-server-ID, must leave room for a revision's hash in a label. */}}
{{- define "weir.name" -}}
{{- if gt (len .Release.Name) 28 }}{{ fail "the name of the release may have at most 28 characters" }}{{ end -}}
{{ .Release.Name }}
{{- end }}

{{/* The labels of a component. The argument is (list $ COMPONENT). */}}
{{- define "weir.labels" -}}
app.kubernetes.io/name: weir
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* Every certificate of the release, as JSON under the key "all". */}}
{{- define "weir.certificates" -}}
{{- $own := .Release.Namespace }}
{{- $wanted := list (list "operator" "admin" $own) }}
{{- range .Values.servers }}{{ $wanted = append $wanted (list "server" . $own) }}{{ end }}
{{- range .Values.agents }}{{ $wanted = append $wanted (list "agent" . $own) }}{{ end }}
{{- range $group, $namespace := .Values.workers }}{{ $wanted = append $wanted (list "worker" $group $namespace) }}{{ end }}
{{- if .Values.backup.claim }}{{ $wanted = append $wanted (list "operator" "backup" $own) }}{{ end }}
{{- if .Values.monitoring.enabled }}{{ $wanted = append $wanted (list "reader" "prometheus" $own) }}{{ end }}
{{- $all := list }}
{{- range $wanted }}
{{- $secret := printf "%s-%s-%s" (include "weir.name" $) (index . 0) (index . 1) }}
{{- $all = append $all (dict "role" (index . 0) "name" (index . 1) "namespace" (index . 2) "secret" $secret) }}
{{- end }}
{{- dict "all" $all | toJson }}
{{- end }}

{{/* The variable from which `weir kubernetes` reads the values; see deploy/helm/hooks. */}}
{{- define "weir.spec" -}}
{{- $spec := dict "namespace" .Release.Namespace "name" (include "weir.name" .) "servers" .Values.servers "agents" .Values.agents }}
{{- $_ := set $spec "certificates" (include "weir.certificates" . | fromJson).all }}
{{- $_ = set $spec "issues" (eq .Values.tls.source "chart") }}
{{- $_ = set $spec "validDays" .Values.tls.validDays }}
{{- $_ = set $spec "trustBundle" (include "weir.trustBundle" . | fromJson) }}
{{- $_ = set $spec "rollbackSeconds" ((.Values.helpers).rollbackSeconds | default 240) }}
{{- $_ = merge $spec (pick .Values.server "storage" "storageClass" "resources") }}
{{- with .Values.backup.restore }}{{ $_ = set $spec "restore" (print "/backup/" .) }}{{ end -}}
- {name: WEIR_CHART, value: {{ toJson $spec | quote }}}
{{- end }}

{{/* What every pod has. It satisfies the restricted profile of the pod security standards. */}}
{{- define "weir.pod" -}}
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
securityContext:
  runAsNonRoot: true
  {{- $user := .Values.userId | default 10001 }}
  {{- if not (kindIs "string" $user) }}
  runAsUser: {{ int64 $user }}
  runAsGroup: {{ int64 $user }}
  fsGroup: {{ int64 $user }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "weir.container" -}}
image: {{ .Values.image | default (print "weir:" .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* A quota on limits rejects a pod without them. Those of a server also suffice to verify its backup. */}}
{{- define "weir.helperResources" -}}
{{- $default := merge (dict "requests" (dict "cpu" "10m" "memory" "64Mi")) (pick (.Values.server.resources | default dict) "limits") -}}
resources: {{ (.Values.helpers).resources | default $default | toJson }}
{{- end }}

{{/* The metadata of a helper's pod. The argument is (list $ COMPONENT). */}}
{{- define "weir.helperMetadata" -}}
{{- $helpers := (first .).Values.helpers | default dict -}}
labels: {{ merge (include "weir.labels" . | fromYaml) ($helpers.podLabels | default dict) | toJson }}
annotations: {{ $helpers.podAnnotations | default dict | toJson }}
{{- end }}

{{- define "weir.trustBundle" -}}
{{- $bundle := .Values.tls.trustBundle | default dict }}
{{- dict "configMap" ($bundle.configMap | default "") "key" ($bundle.key | default "ca.crt") | toJson }}
{{- end }}

{{/* The volume with a pod's certificate, key and trusted CAs. The argument is (list $ ROLE-NAME). */}}
{{- define "weir.tlsVolume" -}}
{{- $secret := print (include "weir.name" (first .)) "-" (last .) }}
{{- $bundle := include "weir.trustBundle" (first .) | fromJson }}
{{- if and $bundle.configMap (ne (first .).Values.tls.source "chart") -}}
- name: tls
  projected:
    defaultMode: 288
    sources:
      - secret: {name: {{ $secret }}, items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]}
      - configMap: {name: {{ quote $bundle.configMap }}, items: [{key: {{ quote $bundle.key }}, path: ca.crt}]}
{{- else -}}
- {name: tls, secret: {secretName: {{ $secret }}, defaultMode: 288}}
{{- end }}
{{- end }}

{{- define "weir.tlsEnv" -}}
- {name: WEIR_TLS_CA, value: /tls/ca.crt}
- {name: WEIR_TLS_CERT, value: /tls/tls.crt}
- {name: WEIR_TLS_KEY, value: /tls/tls.key}
{{- end }}

{{- define "weir.clientEnv" -}}
- {name: WEIR_SERVERS, value: "{{ include "weir.name" . }}.{{ .Release.Namespace }}.svc:7401"}
{{ include "weir.tlsEnv" . }}
{{- end }}

{{/* Where a server or an agent runs. The argument is (list $ COMPONENT SETTINGS). */}}
{{- define "weir.placement" -}}
{{- $labels := include "weir.labels" (initial .) | fromYaml | toJson }}
{{- with last . -}}
nodeSelector: {{ toJson .nodeSelector }}
tolerations: {{ toJson .tolerations }}
{{- with .priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
affinity:
  podAntiAffinity:
    {{- if .requireSeparateNodes }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ $labels }}}}
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ $labels }}}}
    {{- end }}
topologySpreadConstraints:
  - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {{ $labels }}}}
{{- end }}
{{- end }}

{{/* A failing /readyz must restart nothing: without a quorum, it fails on every pod. */}}
{{- define "weir.probes" -}}
livenessProbe: {httpGet: {path: /healthz, port: health}, periodSeconds: 10, timeoutSeconds: 12}
readinessProbe: {httpGet: {path: /readyz, port: health}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 2}
{{- end }}
