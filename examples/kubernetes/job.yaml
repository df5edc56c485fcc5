# A singleton under weir run, in an image that does not contain Weir. docs/shards/manage.md#workers-on-kubernetes explains the settings.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: job
spec:
  replicas: 2
  selector: {matchLabels: {app: job}}
  # A new worker holds a lease before an old one hands over its shards.
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  template:
    metadata:
      labels: {app: job}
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
        - {name: tls, secret: {secretName: weir-worker-job, defaultMode: 288}}
        - {name: weir, emptyDir: {}}
      initContainers:
        - name: weir
          image: registry.example.com/weir:1
          args: [kubernetes, copy-binary, /weir/weir]
          volumeMounts:
            - {name: weir, mountPath: /weir}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      containers:
        - name: worker
          image: busybox:1
          command: [/weir/weir, run, job, "--http=:9090", "--label=host=$(NODE_NAME)", --]
          args: [sh, -c, 'echo "working with token $WEIR_TOKEN"; exec sleep inf']
          env:
            - {name: WEIR_SERVERS, value: "weir.weir.svc:7401"}
            - {name: WEIR_TLS_CA, value: /tls/ca.crt}
            - {name: WEIR_TLS_CERT, value: /tls/tls.crt}
            - {name: WEIR_TLS_KEY, value: /tls/tls.key}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          volumeMounts:
            - {name: tls, mountPath: /tls}
            - {name: weir, mountPath: /weir}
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
