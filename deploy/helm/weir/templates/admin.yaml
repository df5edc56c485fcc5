{{- $name := include "weir.name" . }}
{{- $labels := include "weir.labels" (list . "admin") | fromYaml | toJson }}
# This pod renews the certificates. It also has the administrator's certificate, for `kubectl exec`.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-admin
  namespace: {{ .Release.Namespace }}
  labels: {{ $labels }}
spec:
  replicas: 1
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata:
      labels: {{ $labels }}
    spec:
      {{- include "weir.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}-admin
      volumes:
        - {name: tls, secret: {secretName: {{ $name }}-operator-admin, defaultMode: 288}}
        - {name: tmp, emptyDir: {medium: Memory}}
      containers:
        - name: weir
          {{- include "weir.container" . | nindent 10 }}
          {{- include "weir.smallResources" . | nindent 10 }}
          args: [kubernetes, renew, --every=1h]
          env:
            {{- include "weir.clientEnv" . | nindent 12 }}
            {{- include "weir.spec" . | nindent 12 }}
          volumeMounts:
            - {name: tls, mountPath: /tls}
            - {name: tmp, mountPath: /tmp}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-admin
  namespace: {{ .Release.Namespace }}
  labels: {{ $labels }}
