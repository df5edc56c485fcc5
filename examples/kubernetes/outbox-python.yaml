# The relay of examples/python/outbox.py. docs/shards/manage.md#workers-on-kubernetes explains the settings.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: outbox-python
spec:
  replicas: 2
  selector: {matchLabels: {app: outbox-python}}
  # A new worker holds a lease before an old one hands over its shards.
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  template:
    metadata:
      labels: {app: outbox-python}
    spec:
      # It must exceed the worker's stop grace, plus the timeout of its warm-up if it has one.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      volumes:
        - {name: tls, secret: {secretName: weir-worker-outbox, defaultMode: 288}}
      containers:
        - name: worker
          image: registry.example.com/outbox-python:1
          env:
            - {name: WEIR_SERVERS, value: "weir.weir.svc:7401"}
            - {name: WEIR_TLS_CA, value: /tls/ca.crt}
            - {name: WEIR_TLS_CERT, value: /tls/tls.crt}
            - {name: WEIR_TLS_KEY, value: /tls/tls.key}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            - {name: PGAPPNAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: PROBES_PORT, value: "9090"}
          envFrom:
            - secretRef: {name: outbox}
          volumeMounts:
            - {name: tls, mountPath: /tls}
          ports:
            - {name: probes, containerPort: 9090}
          livenessProbe: {httpGet: {path: /healthz, port: probes}, periodSeconds: 10, timeoutSeconds: 10}
          readinessProbe: {httpGet: {path: /readyz, port: probes}, periodSeconds: 2}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
