# These keys are compatible with the original proglog chart: image, serfPort,
# rpcPort, replicas, storage, service.lb. See docs/deployment.md.
# The chart refuses unknown keys, except those that start with x-, which may hold anchors.

image:
  repository: proglog
  # Defaults to the chart's appVersion. Put a tag that looks like a number in quotes.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Use an odd number: 3 nodes tolerate one failure, and 5 tolerate two.
replicas: 3

# The size of each node's volume. README.md explains how to raise it later.
storage: 10Gi
storageClassName: ""

rpcPort: 8400
serfPort: 8401
# Serves only health checks and metrics, without TLS.
httpPort: 8402
clusterDomain: cluster.local

# The highest feature level that an image may need. The pod of a later release exits
# without changing its data, which stops an accidental upgrade at the first pod. Remove
# the pin in the upgrade that changes the image.
featureLevelPin: null

# Options of `proglog agent`, keyed by flag name, such as retention-age: 7d.
# If throttled or paused pods cause elections, set election-timeout: 1500ms.
# With force-election-after: 10m, a blocked election needs no operator, but may
# lose acknowledged records.
config: {}
# A flag here replaces the one that the chart passes.
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

tls:
  # A Secret with the files from `proglog certs init`. It is not needed if
  # cert-manager issues the certificates.
  secretName: proglog-tls
  certManager:
    enabled: false
    issuerRef:
      name: ""
      kind: Issuer
      group: cert-manager.io
    duration: 2160h
    renewBefore: 720h
  # With cert-manager: additional DNS names for the agents' certificates.
  dnsNames: []
# With cert-manager: a Secret with the file gossip.key. If empty, the chart generates
# one and keeps it. That requires `helm install`: tools that only render templates
# would generate a new key each time.
gossip:
  secretName: ""

# The ACL policy, as subject, log, action. It is reloaded without a restart.
policy: |
  p, root, *, *

service:
  # Whether to expose the client port through a cloud load balancer.
  lb: false
  annotations: {}

# The port for Kafka clients. See docs/kafka.md.
kafka:
  enabled: false
  port: 9092
  # One of ssl, sasl_ssl, sasl_plaintext and plaintext. Clients of plaintext have only
  # what you grant to the subject *anonymous.
  protocol: ssl
  # Sets --kafka-defaults: topics are created on first use, and read_uncommitted
  # consumers receive the records of open transactions.
  defaults: false
  # The "host:port" at which clients reach one pod. It may contain $(POD_NAME) and
  # $(POD_IP). If empty, it is the pod's DNS name, which works inside Kubernetes.
  advertiseAddress: ""
  # The pod label whose value is the pod's rack. Consumers with the same client.rack
  # fetch from that pod. Kubernetes 1.35 copies topology.kubernetes.io/zone from a
  # node to its pods. A pod without the label has no rack.
  rackLabel: ""
  # A second listener for clients outside Kubernetes, with a Service for each pod.
  external:
    enabled: false
    protocol: ssl
    port: 9094
    # LoadBalancer or NodePort.
    type: LoadBalancer
    # The host at which clients reach one pod. With LoadBalancer it must contain
    # $(POD_NAME), as in $(POD_NAME).kafka.example.net, and you point each name at the
    # pod's Service. With NodePort it is a name or IP address of any Kubernetes node.
    host: ""
    # With NodePort, the port of the first pod. It must end in 0, and the other pods
    # count up from it. This needs Kubernetes 1.28. If one of them is taken, choose
    # ports below 30086, which Kubernetes assigns to other Services last.
    firstNodePort: 30090
    # The annotations of each Service, in which $(POD_NAME) is replaced, such as
    # external-dns.alpha.kubernetes.io/hostname: $(POD_NAME).kafka.example.net.
    annotations: {}
    loadBalancerSourceRanges: []

# The web console, in which each person logs in with a user's password or token.
console:
  enabled: false
  # The console stores nothing, so its pods need no session affinity.
  replicas: 1
  port: 8500
  readOnly: false
  # The URL at which an Ingress or another proxy with TLS serves the console, such as
  # https://tools.example.net/proglog/. The pods then serve plain HTTP.
  behindProxy: ""
  # The number of addresses that the proxies append to X-Forwarded-For.
  proxyHops: 1
  tls:
    # A Secret with the keys tls.crt and tls.key, from any CA. If empty, cert-manager
    # issues a certificate. Without cert-manager, the console then shares the nodes'
    # server certificate and its key.
    secretName: ""
    # Additional DNS names for the certificate from cert-manager.
    dnsNames: []
  service:
    type: ClusterIP
    annotations: {}
  # A registry with Confluent's API, with which the console decodes records.
  schemaRegistry:
    url: ""
    # A Secret whose key "login" has USER:PASSWORD or a bearer token.
    loginSecretName: ""
    # A Secret whose key ca.crt verifies the registry. Defaults to the public CAs.
    caSecretName: ""
  resources:
    requests:
      cpu: 100m
      memory: 128Mi
    limits:
      memory: 512Mi
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []

# Access to an archive in S3. Enable it with `proglog backup enable`.
archive:
  # A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Leave it empty
  # with IAM roles for service accounts (IRSA) or EKS Pod Identity.
  credentialsSecretName: ""

serviceAccount:
  # For IRSA, set eks.amazonaws.com/role-arn.
  annotations: {}

metrics:
  serviceMonitor:
    enabled: false
    interval: 15s
    labels: {}

networkPolicy:
  enabled: true
  # The NetworkPolicy `from` rules for the client ports and the metrics port.
  # An empty list allows all sources. Nodes can always reach each other.
  clients: []
  scrapers: []
  # The same for the port of kafka.external. The sources may be the addresses of
  # Kubernetes nodes or load balancers, instead of those of the clients.
  externalClients: []
  # The same for the console's port. With console.behindProxy, name only the proxy.
  consoleClients: []
  # The NetworkPolicy `egress` rules for the archive, its credentials, a trace collector
  # and a schema registry. An empty list leaves egress unrestricted. Otherwise pods can
  # reach only these destinations, DNS and the nodes.
  egress: []

podDisruptionBudget:
  enabled: true

# There is no CPU limit, because a throttled leader can lose its leadership.
# The memory limit is the agent's memory budget; see docs/reference/nodes.md#memory.
resources:
  requests:
    cpu: 500m
    memory: 512Mi
  limits:
    memory: 1Gi

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
# Spreads pods across zones and hosts. A constraint without labelSelector selects the
# pods of this release.
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
