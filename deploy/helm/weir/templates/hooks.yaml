{{- $name := include "weir.name" . }}
{{- $labels := include "weir.labels" (list . "hook") | fromYaml | toJson }}
{{- $events := dict "prepare" "pre-install,pre-upgrade,pre-rollback" "finish" "post-install,post-upgrade,post-rollback" }}
{{- $cleanup := "before-hook-creation,hook-succeeded" }}
{{- /* The hooks' permissions exist only while a hook runs, or after it has failed. */}}
{{- $annotations := dict "helm.sh/hook" (print $events.prepare "," $events.finish) "helm.sh/hook-weight" "-1" "helm.sh/hook-delete-policy" $cleanup | toJson }}
{{- $secrets := list (print $name "-ca") }}
{{- range (include "weir.certificates" . | fromJson).all }}{{ $secrets = append $secrets .secret }}{{ end }}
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
  - {apiGroups: [""], resources: [pods], verbs: [get, delete]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get{{ if .Values.backup.restore }}, patch{{ end }}]}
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
  name: {{ $name }}-{{ $step }}
  namespace: {{ $.Release.Namespace }}
  labels: {{ $labels }}
  annotations:
    helm.sh/hook: {{ $when }}
    helm.sh/hook-delete-policy: {{ $cleanup }}
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 1
  template:
    metadata:
      labels: {{ $labels }}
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
          {{- include "weir.smallResources" $ | nindent 10 }}
          args: [kubernetes, {{ $step }}]
          env: {{- include "weir.spec" $ | nindent 12 }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            {{- if $verifies }}
            - {name: backup, mountPath: /backup, readOnly: true}
            {{- end }}
{{- end }}
