# docs/operate/kubernetes.md explains these values.

# The image from `make packages FORMATS=image`, in your registry. Empty means weir, with the chart's version as its tag.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The user and group of all pods. With "assigned", the chart sets none, for platforms that assign them, such as OpenShift.
userId: 10001

# The ids of the servers. Changing the list grows or shrinks the cluster, or replaces a server. An id cannot be used again.
servers: [s1, s2, s3]

server:
  storage: 2Gi
  # Empty means the cluster's default class.
  storageClass: ""
  resources:
    requests: {cpu: 200m, memory: 512Mi}
  # With false, servers share a node if there are too few. Set it in production, where one node must not hold a majority.
  requireSeparateNodes: false
  # Further flags of `weir server`, such as --timing-multiplier=3.
  args: []
  podAnnotations: {}
  nodeSelector: {}
  # The Jobs, the admin pod and the backups get these too.
  tolerations: []
  priorityClassName: ""

# The namespace of each group's workers, as GROUP: NAMESPACE. It gets the Secret RELEASE-worker-GROUP.
workers: {}

# The names of the agents, which replicate tables.
agents: []

agent:
  # The databases that changefeeds may use, as HOST:PORT.
  allowHosts: []
  resources:
    requests: {cpu: 200m, memory: 256Mi}
  args: []
  # For the passwords of the databases.
  env: []
  volumes: []
  volumeMounts: []
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

# The pods of the hooks and the backups, and the admin pod.
helpers:
  # Empty means small requests, and the limits of server.resources.
  resources: {}
  podAnnotations: {}
  podLabels: {}
  # How long a rollback waits for pods and servers. Keep it a minute below Helm's --timeout.
  rollbackSeconds: 240

networkPolicy:
  # Admits only the release's own pods, the namespaces in `workers`, and the peers below.
  enabled: false
  # Further peers that may use the API and the console, in the form of a NetworkPolicy's `from`.
  clients: []
  # The peers that may read metrics.
  scrapers: []

tls:
  # chart: the chart creates a CA, and issues and renews all certificates.
  # secrets: you provide the Secrets RELEASE-ROLE-NAME.
  # cert-manager: the chart requests them from issuerRef.
  source: chart
  validDays: 90
  issuerRef: {}
  # A ConfigMap of yours with the CAs to trust. It replaces each Secret's ca.crt, or with the source chart, is appended to it.
  trustBundle:
    configMap: ""
    key: ca.crt

backup:
  # A PersistentVolumeClaim of yours. If it is set, a CronJob writes weir.backup to it.
  claim: ""
  schedule: "17 * * * *"
  # The name of a file in that claim. Together with new ids for all servers, it restores the cluster.
  restore: ""

monitoring:
  # Creates PodMonitors and a PrometheusRule for the Prometheus operator.
  enabled: false
  # The labels by which your Prometheus selects them.
  labels: {}
