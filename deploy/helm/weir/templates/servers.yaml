{{- $name := include "weir.name" . }}
# Clients and joining servers reach any ready server here.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "weir.labels" (list . "server") | nindent 4 }}
spec:
  selector: {{- include "weir.labels" (list . "server") | nindent 4 }}
  ports:
    - {name: api, port: 7401}
    - {name: console, port: 7441}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-server
  namespace: {{ .Release.Namespace }}
  labels: {{- include "weir.labels" (list . "server") | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "weir.labels" (list . "server") | nindent 6 }}
{{- range $id := .Values.servers }}
{{- $labels := set (include "weir.labels" (list $ "server") | fromYaml) "weir/id" $id | toJson }}
{{- $restores := and $.Values.backup.restore (eq $id (first $.Values.servers)) }}
---
# Unlike a pod's address, this one outlasts a restart, so no peer has to wait for a DNS cache.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-server-{{ $id }}
  namespace: {{ $.Release.Namespace }}
  labels: {{ $labels }}
spec:
  selector: {{ $labels }}
  publishNotReadyAddresses: true
  ports:
    - {name: api, port: 7401}
    - {name: raft, port: 7421}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-server-{{ $id }}
  namespace: {{ $.Release.Namespace }}
  labels: {{ $labels }}
spec:
  replicas: 1
  serviceName: {{ $name }}-server-{{ $id }}
  # The hook `finish` restarts the servers, one at a time.
  updateStrategy: {type: OnDelete}
  selector: {matchLabels: {{ $labels }}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ $.Values.server.storage }}}}
        {{- with $.Values.server.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations: {{ toJson $.Values.server.podAnnotations }}
    spec:
      {{- include "weir.pod" $ | nindent 6 }}
      {{- include "weir.placement" (list $ "server" $.Values.server) | nindent 6 }}
      automountServiceAccountToken: false
      volumes:
        - {name: tls, secret: {secretName: {{ $name }}-server-{{ $id }}, defaultMode: 288}}
        - {name: config, configMap: {name: {{ $name }}-servers}}
        - {name: tmp, emptyDir: {}}
        {{- if $restores }}
        - {name: backup, persistentVolumeClaim: {claimName: {{ quote $.Values.backup.claim }}}}
        {{- end }}
      {{- if $restores }}
      initContainers:
        - name: restore
          {{- include "weir.container" $ | nindent 10 }}
          args: [kubernetes, restore, "--id={{ $id }}", --data=/var/lib/weir/server, --record=/config, "/backup/{{ $.Values.backup.restore }}"]
          resources: {{ toJson $.Values.server.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/weir}
            - {name: config, mountPath: /config}
            - {name: backup, mountPath: /backup, readOnly: true}
      {{- end }}
      containers:
        - name: weir
          {{- include "weir.container" $ | nindent 10 }}
          args:
            - server
            - --id={{ $id }}
            - --config=/config/{{ $id }}.yaml
            - --data=/var/lib/weir/server
            - --grpc=:7401
            - --raft=:7421
            - --http=:7441
            - --metrics=:7461
            - --health=:7501
            {{- range $.Values.server.args }}
            - {{ quote . }}
            {{- end }}
          env: {{- include "weir.tlsEnv" $ | nindent 12 }}
          ports:
            - {name: api, containerPort: 7401}
            - {name: raft, containerPort: 7421}
            - {name: console, containerPort: 7441}
            - {name: metrics, containerPort: 7461}
            - {name: health, containerPort: 7501}
          {{- include "weir.probes" $ | nindent 10 }}
          resources: {{ toJson $.Values.server.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/weir}
            - {name: tls, mountPath: /tls}
            - {name: config, mountPath: /config}
            - {name: tmp, mountPath: /tmp}
{{- end }}
