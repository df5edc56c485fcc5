{{- $name := include "weir.name" . }}
{{- $labels := include "weir.labels" (list . "hook") | fromYaml | toJson }}
{{- $events := dict "prepare" "pre-install,pre-upgrade,pre-rollback" "finish" "post-install,post-upgrade,post-rollback" }}
{{- /* Argo CD would run a post-upgrade hook only when all pods are healthy, but `finish` must be able to repair them. */}}
{{- $phases := dict "prepare" "PreSync" "finish" "Sync" }}
{{- /* A tool without hooks runs a Job only if its name is new, so the names depend on everything that the hooks act on. */}}
{{- $inputs := list .Release.Revision .Chart.Version }}
{{- range list "servers" "agents" "admin" }}{{ $inputs = append $inputs (include (printf "%s/%s.yaml" $.Template.BasePath .) $) }}{{ end }}
{{- $revision := toJson $inputs | sha256sum | trunc 10 }}
{{- $cleanup := "before-hook-creation,hook-succeeded" }}
{{- /* The hooks' permissions exist only while a hook runs, or after it has failed. */}}
{{- $early := dict "argocd.argoproj.io/hook" "PreSync,Sync" "helm.sh/hook-weight" "-1" "helm.sh/hook-delete-policy" $cleanup }}
{{- $annotations := merge (dict "helm.sh/hook" (print $events.prepare "," $events.finish)) $early | toJson }}
{{- $secrets := list (print $name "-ca") }}
{{- range (include "weir.certificates" . | fromJson).all }}{{ $secrets = append $secrets .secret }}{{ end }}
# The hooks recognize a rollback by the absence of this ConfigMap.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-hook
  namespace: {{ .Release.Namespace }}
  labels: {{ $labels }}
  annotations: {{ merge (dict "helm.sh/hook" "pre-install,pre-upgrade,post-install,post-upgrade") $early | toJson }}
data: {revision: {{ quote $revision }}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ $name }}-hook, namespace: {{ .Release.Namespace }}, labels: {{ $labels }}, annotations: {{ $annotations }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $name }}-hook, namespace: {{ .Release.Namespace }}, labels: {{ $labels }}, annotations: {{ $annotations }}}
rules:
  {{- if eq .Values.tls.source "chart" }}
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - {apiGroups: [""], resources: [secrets], verbs: [get, patch], resourceNames: {{ toJson $secrets }}}
  {{- else }}
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: [{{ $name }}-operator-admin]}
  {{- end }}
  - {apiGroups: [""], resources: [configmaps], verbs: [create]}
  - {apiGroups: [""], resources: [configmaps], verbs: [get, patch], resourceNames: [{{ $name }}-servers]}
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get]
    resourceNames: {{ list (print $name "-hook") (.Values.tls.trustBundle).configMap | compact | toJson }}
  - {apiGroups: [""], resources: [persistentvolumeclaims, resourcequotas], verbs: [list]}
  - {apiGroups: [""], resources: [pods], verbs: [get, list, delete]}
  - {apiGroups: [""], resources: [services], verbs: [list, patch, delete]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get, list, patch, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [create]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [delete], resourceNames: [{{ $name }}-server-change]}
  - {apiGroups: [batch], resources: [jobs], verbs: [list, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $name }}-hook, namespace: {{ .Release.Namespace }}, labels: {{ $labels }}, annotations: {{ $annotations }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-hook}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-hook, namespace: {{ .Release.Namespace }}}
{{- range $step, $when := $events }}
{{- $verifies := and $.Values.backup.restore (eq $step "prepare") }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $step }}-{{ $revision }}
  namespace: {{ $.Release.Namespace }}
  labels: {{ $labels }}
  annotations:
    helm.sh/hook: {{ $when }}
    helm.sh/hook-delete-policy: {{ $cleanup }}
    helm.sh/hook-output-log-policy: hook-failed{{ if eq $step "finish" }},hook-succeeded{{ end }}
    argocd.argoproj.io/hook: {{ get $phases $step }}
spec:
  backoffLimit: 1
  template:
    metadata: {{- include "weir.helperMetadata" (list $ "hook") | nindent 6 }}
    spec:
      {{- include "weir.pod" $ | nindent 6 }}
      serviceAccountName: {{ $name }}-hook
      restartPolicy: Never
      nodeSelector: {{ toJson $.Values.server.nodeSelector }}
      tolerations: {{ toJson $.Values.server.tolerations }}
      volumes:
        - {name: tmp, emptyDir: {medium: Memory}}
        {{- if $verifies }}
        - {name: backup, persistentVolumeClaim: {claimName: {{ quote $.Values.backup.claim }}}}
        {{- end }}
      containers:
        - name: weir
          {{- include "weir.container" $ | nindent 10 }}
          {{- include "weir.helperResources" $ | nindent 10 }}
          args: [kubernetes, {{ $step }}, --chart-revision={{ $revision }}]
          env: {{- include "weir.spec" $ | nindent 12 }}
            {{- if eq $step "finish" }}
            - {name: WEIR_APPLIED_REVISION, valueFrom: {configMapKeyRef: {name: {{ $name }}-applied, key: revision, optional: true}}}
            {{- end }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            {{- if $verifies }}
            - {name: backup, mountPath: /backup, readOnly: true}
            {{- end }}
{{- end }}
---
# A Job can start long after its manifests were reverted, for example once a node fits it. It must then remove no server.
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}-applied, namespace: {{ .Release.Namespace }}, labels: {{ $labels }}}
data: {revision: {{ quote $revision }}}
---
# Without the hooks, the servers would silently keep their old settings. This Job is no hook, so it runs anyway, and then fails.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-verify-{{ $revision }}
  namespace: {{ .Release.Namespace }}
  labels: {{ include "weir.labels" (list . "verify") | fromYaml | toJson }}
spec:
  backoffLimit: 3 # with rendered manifests, it can start before `prepare`
  template:
    metadata: {{- include "weir.helperMetadata" (list $ "verify") | nindent 6 }}
    spec:
      {{- include "weir.pod" $ | nindent 6 }}
      automountServiceAccountToken: false
      restartPolicy: Never
      nodeSelector: {{ toJson .Values.server.nodeSelector }}
      tolerations: {{ toJson .Values.server.tolerations }}
      containers:
        - name: weir
          {{- include "weir.container" $ | nindent 10 }}
          {{- include "weir.helperResources" $ | nindent 10 }}
          args: [kubernetes, verify, --chart-revision={{ $revision }}]
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - {name: WEIR_PREPARED_REVISION, valueFrom: {configMapKeyRef: {name: {{ $name }}-servers, key: revision, optional: true}}}
