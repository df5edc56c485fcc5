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
  {{- /* With maxUnavailable, Kubernetes would not count a server whose pod is missing, because each has its own StatefulSet. */}}
  {{- $count := len .Values.servers }}
  minAvailable: {{ max (sub $count 1) (add1 (div $count 2)) }}
  selector:
    matchLabels: {{- include "weir.labels" (list . "server") | nindent 6 }}
    matchExpressions: [{key: weir/id, operator: In, values: {{ toJson .Values.servers }}}]
---
# A server that has left the values votes until the hook `finish` has removed it.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-server-leaving
  namespace: {{ .Release.Namespace }}
  labels: {{- include "weir.labels" (list . "server") | nindent 4 }}
spec:
  maxUnavailable: 0
  selector:
    matchLabels: {{- include "weir.labels" (list . "server") | nindent 6 }}
    matchExpressions: [{key: weir/id, operator: NotIn, values: {{ toJson .Values.servers }}}]
{{- /* A server that has left the values must run until the hook `finish` has removed it. The hooks tell Helm the same. */}}
{{- $unpruned := dict "argocd.argoproj.io/sync-options" "Prune=false" "kustomize.toolkit.fluxcd.io/prune" "disabled" | toJson }}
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
  annotations: {{ $unpruned }}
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
  annotations: {{ $unpruned }}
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
      serviceAccountName: {{ $name }}-server
      # Kubernetes would fill in this deprecated alias, and a rollback to a chart without the account would then not remove it.
      serviceAccount: {{ $name }}-server
      automountServiceAccountToken: false
      volumes:
        # Only the init container `admit` mounts the account's token.
        - name: account
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
        {{- include "weir.tlsVolume" (list $ (print "server-" $id)) | nindent 8 }}
        - {name: config, configMap: {name: {{ $name }}-servers}}
        - {name: tmp, emptyDir: {}}
        {{- if $restores }}
        - {name: backup, persistentVolumeClaim: {claimName: {{ quote $.Values.backup.claim }}}}
        {{- end }}
      initContainers:
        - name: admit
          {{- include "weir.container" $ | nindent 10 }}
          args:
            - kubernetes
            - admit
            - --id={{ $id }}
            - --data=/var/lib/weir/server
            - --record=/config
            - --namespace={{ $.Release.Namespace }}
            - --release={{ $name }}
            {{- if $restores }}
            - --has-backup
            {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson $.Values.server.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/weir}
            - {name: config, mountPath: /config}
            - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount}
      {{- if $restores }}
        - name: restore
          {{- include "weir.container" $ | nindent 10 }}
          args: [kubernetes, restore, "--id={{ $id }}", --data=/var/lib/weir/server, --record=/config, "/backup/{{ $.Values.backup.restore }}"]
          terminationMessagePolicy: FallbackToLogsOnError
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
            # `admit` does not run again when only this container restarts. This file lasts as long as the pod, and covers that case.
            - --cluster-file=/tmp/cluster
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
