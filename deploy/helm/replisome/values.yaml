# docs/kubernetes.md explains how to install and operate the chart.

# The start of all names. Default: RELEASE-replisome, or RELEASE if that contains "replisome". Never change it after the install.
fullnameOverride: ""

image:
  # An image that was built from deploy/Dockerfile.
  repository: replisome
  # Default: the appVersion of the chart.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

tls:
  # Existing Secrets with ca.crt, tls.crt and tls.key. Default: NAME-controller-tls, NAME-worker-tls and NAME-operator-tls.
  secrets:
    controller: ""
    worker: ""
    operator: ""
  certManager:
    # Let cert-manager create these Secrets.
    enabled: false
    # Default: a CA for this fleet alone. Whoever can get a certificate from the issuer can control the fleet.
    issuerRef: {}
    duration: 2160h
  # Use no TLS. Each pod that can reach a controller can then control the fleet and read the secrets of the Kafka clusters.
  insecure: false
  # Also accept connections without TLS, while a fleet moves from `insecure` to TLS.
  upgrade: false

controller:
  # 1, 3 or 5. A later change needs `replisome controller add` or `remove`.
  replicas: 3
  # How long a new pod runs before the next one is replaced. Until their DNS caches expire, the other members use its old address.
  minReadySeconds: 30
  storage:
    size: 1Gi
    # Default: the default class of the cluster.
    className: ""
    # The data directory in the volume. Change it only to restore a backup.
    directory: data
  resources:
    requests: {cpu: 100m, memory: 512Mi}
    limits: {memory: 512Mi}
  # More variables, such as REPLISOME_TIMING_LEASE.
  env: []
  podLabels: {}
  podAnnotations: {}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  affinity: {}
  # Default: over nodes and zones, as far as possible.
  topologySpreadConstraints: []

# The workers of the pool "default".
worker:
  # With `zones`: in each zone.
  replicas: 3
  # From Kubernetes 1.35 on, a worker's rack is the zone of its node. List the zones on older clusters, or if the brokers have
  # other names for them in broker.rack. Each zone then gets its own StatefulSet.
  #   - {zone: us-east-1a, rack: use1-az4}
  #   - {zone: us-east-1b}
  zones: []
  # For all routes with the same clusters and engine.
  lanes: 2
  memoryMiB: 96
  # For all routes. A pod gets 160 MiB more, for the process with up to 10,000 partitions, unless `resources` sets its memory.
  totalMemoryMiB: 384
  resources:
    requests: {cpu: 500m}
  env: []
  podLabels: {}
  podAnnotations: {}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  affinity: {}
  topologySpreadConstraints: []

# More pools. Each has the values of `worker`, except those that it sets.
#   billing: {replicas: 2, lanes: 4}
pools: {}

# Kafka clusters with their client properties. A value can be a key of a Secret.
#   west:
#     bootstrap.servers: west-kafka:9093
#     sasl.password: {secretKeyRef: {name: west, key: password}}
#     schema.registry.url: https://west-registry:8081
#     basic.auth.user.info: {secretKeyRef: {name: west, key: registry-login}}
clusters: {}

kerberos:
  # An existing ConfigMap with the key krb5.conf, for controllers, workers and the audit. A keytab is a property of its cluster:
  #   sasl.kerberos.keytab: {secretKeyRef: {name: west, key: keytab}}
  configMap: ""

# Routes, with the keys of a file for `replisome apply`.
#   west-east: {source: west, target: east, include: ["orders.*"]}
#   europe: {source: west, target: east, include: [users], keep-header: ["region=eu"], schemas: translate}
routes: {}

# The Job that applies `clusters` and `routes` after each install, upgrade and rollback. It runs on the nodes for controllers.
apply:
  # Remove clusters, routes and topics that the values do not name, and the committed offsets of these routes.
  # The reverse route of a switch stays as long as the values name its route.
  prune: false
  # Keep it below Helm's --timeout, by default five minutes, so that the Job changes nothing after Helm has failed. At most 600.
  timeoutSeconds: 270
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {memory: 128Mi}
  podLabels: {}
  podAnnotations: {}

# One pod with `replisome verify --follow`, which keeps comparing both clusters. It uses the operator's certificate.
audit:
  enabled: false
  # Default: all routes. The pod fails until this route exists, so with --wait, add the route in an earlier upgrade.
  route: ""
  # How much it reads per second from all clusters together, such as 50MiB. Default: 10MiB.
  rate: ""
  # For its positions. Without them, it compares all records again.
  storage:
    size: 1Gi
    className: ""
  resources:
    requests: {cpu: 100m, memory: 1Gi}
    limits: {memory: 1Gi}
  env: []
  podLabels: {}
  podAnnotations: {}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  affinity: {}

# A ServiceMonitor for the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}

# The alerts of docs/reference/alerts.md as a PrometheusRule. They cover all fleets that a Prometheus scrapes, so enable it in one release.
prometheusRule:
  enabled: false
  labels: {}
  # Makes the links to the manual absolute, such as https://git.example.com/replisome/blob/main/
  runbookPrefix: ""

# The identity of controllers, workers and the audit, which AWS_MSK_IAM needs on EKS. It gets no rights in Kubernetes.
serviceAccount:
  create: false
  # Default: NAME, or "default" if none is created.
  name: ""
  # Such as eks.amazonaws.com/role-arn. They imply `create`.
  annotations: {}

# text or json.
logFormat: text
# The domain of the cluster. It is part of the controllers' addresses, so never change it after the install.
clusterDomain: cluster.local
# "[::]" in a cluster with IPv6.
listenHost: 0.0.0.0

# For controllers, workers and the audit, such as files for ${file:PATH} that are not in Secrets.
extraVolumes: []
extraVolumeMounts: []

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 7400
  runAsGroup: 7400
  fsGroup: 7400
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
