# The manual is docs/operate/kubernetes.md. Pod N of a StatefulSet is the node with id N + 1.

# No image is published: build deploy/Containerfile and push it to your registry.
image:
  repository: localhost/throng
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # as in [{name: registry}]

# The name in the certificates and in the data. It cannot be changed.
cluster: throng
# The app that the toolbox registers.
app: demo
clusterDomain: cluster.local

tls:
  # Secrets made from the directories of `throng ctl certs`. Defaults: RELEASE-core-tls, RELEASE-edge-tls and RELEASE-admin-tls.
  coreSecret: ""
  edgeSecret: ""
  adminSecret: ""
  # A kubernetes.io/tls Secret that edges present to clients, in place of the certificate from the cluster's CA.
  publicSecret: ""
  certManager:
    enabled: false
    # As in {kind: Issuer, name: throng-ca}, which examples/ca.yaml creates. Whoever can use the issuer can pass for any node.
    issuerRef: {}
    # A ConfigMap whose key ca.crt has the trusted CAs. Empty: the ca.crt of a certificate, with which the CA's key cannot change.
    trustBundle: ""
    duration: 2160h
    # Further names in the Server API's certificate.
    apiHosts: []
    # Pods mount this many optional Secrets, so that scaling does not restart them.
    maxReplicas: 16

core:
  # Changing it does not change the membership: follow the manual.
  replicas: 3
  # TOML that is added to core.toml, without `cluster`, `data`, `[tls]` and `[[nodes]]`. A change restarts the pods in turn.
  config: ""
  # Before Kubernetes 1.35: the zone of each pod's volume, by ordinal. A pod reads it when it starts.
  zones: []
  # Kubernetes refuses changes to this after the installation.
  storage: {size: 20Gi, className: ""}
  # Time for the Server API's Service to drop a stopping pod.
  preStopSeconds: 5
  antiAffinity: required # or preferred, to allow several pods on one machine
  zoneSpread: ScheduleAnyway # or DoNotSchedule, if every machine has a zone label
  resources:
    requests: {cpu: "1", memory: 2Gi}
  env: []
  envFrom: [] # as in [{secretRef: {name: file-store}}]
  volumes: []
  volumeMounts: []
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

edge:
  replicas: 2
  # true runs no edge, but keeps the edges' addresses. It keeps clients out until a restore's revocations are repeated.
  stopped: false
  # TOML that is added to gateway.toml, without `cluster`, `[tls]`, `[[nodes]]` and `[[edges]]`.
  config: ""
  # none: only clients inside Kubernetes. loadBalancer: a Service for each pod. hostPort: the ports of each pod's machine.
  expose: none
  # The name at which clients reach each edge, as in edge-{id}.chat.example.com. Required if the edges are exposed.
  host: ""
  ports: {quic: 7443, webSocket: 443}
  # examples/ has these for EKS and GKE.
  service:
    annotations: {} # {id} and {ordinal} are replaced
    loadBalancerClass: ""
    # One Service for UDP and one for TCP. The annotations must give both the same address.
    perProtocol: false
  # A rollout's wait after each edge, in which its balancer or DNS name must find the new pod. Default: 300 if exposed, else 5.
  minReadySeconds: null
  antiAffinity: preferred
  zoneSpread: ScheduleAnyway
  resources:
    requests: {cpu: "1", memory: 1Gi}
  env: []
  envFrom: []
  volumes: []
  volumeMounts: []
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

# The guard's Job gets the toolbox's resources, nodeSelector and tolerations too.
toolbox:
  # Holds cluster.json, with the app secret and the API key.
  storage: {size: 1Gi, className: ""}
  resources:
    requests: {cpu: 10m, memory: 64Mi}
  envFrom: [] # for manual S3 backups; never the core's Secret
  nodeSelector: {}
  tolerations: []

backup:
  enabled: false
  schedule: "17 3 * * *" # UTC
  deadlineSeconds: 21600
  # s3://BUCKET/PREFIX, which is never pruned. Empty: a volume that keeps the newest `keep` backups.
  s3: ""
  keep: 7
  storage: {size: 100Gi, className: ""}
  existingClaim: ""
  # The claim in which each S3 backup or restore is staged, with `size` and `className`. Default: like core.storage, at twice its size.
  staging: {}
  # RELEASE-backup, for backups, restores and the toolbox. Unless one of these is set, backups that may use the core's role keep its account.
  serviceAccount: {dedicated: false, annotations: {}}
  resources:
    requests: {cpu: 250m, memory: 512Mi}
  # A restore gets these two as well.
  env: []
  envFrom: []
  nodeSelector: {}
  tolerations: []

restore:
  # `latest`, the name of a backup on the volume, or s3://BUCKET/NAME. While it is set, NO CORE NODE OR EDGE RUNS.
  from: ""
  # Gives the result another cluster id, for a copy beside the original.
  newCluster: false

guard:
  # false lets an upgrade restart or remove core pods although that may cost a quorum.
  quorum: true
  # false lets a release return to credentials that core nodes share with backups, as in a rollback under Argo CD.
  credentials: true

monitoring:
  # PodMonitors for the Prometheus Operator.
  podMonitors: false
  # --set-file monitoring.rules=deploy/prometheus.yml makes a PrometheusRule.
  rules: ""
  # --set-file monitoring.dashboard=deploy/grafana.json makes a ConfigMap for Grafana's sidecar.
  dashboard: ""
  labels: {}

# RELEASE, for the core nodes. Its role must not be able to read backups.
serviceAccount:
  annotations: {}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
