# The chart runs independent full nodes, or with cluster.secret the members of one cluster. Only a cluster
# can validate: Kubernetes may start a second pod while the first is only unreachable, and two
# independent nodes with one validator key double-sign.

# Image that you have built from the Containerfile, such as registry.example.org/pyralog:0.1.0. Required.
image: ""
# Text of the genesis document: --set-file genesis=net.toml. Required.
genesis: ""
# Number of pods. Default: 1, or 3 in a cluster, where it must be the number of members.
replicas: null

cluster:
  # Name of the Secret with the files of the members; see docs/src/run/containers.md. Needs Kubernetes 1.27.
  secret: ""

# Settings of the node. Those for listen addresses belong to the chart.
settings: {}
#  store.keep_blocks: "100000"

# URL of a node that serves snapshots. A new pod then starts from one, instead of syncing all blocks. Not in a cluster.
snapshot:
  node: ""
  # Further arguments of `pyralog-node data state-sync`, such as --checkpoint=HEIGHT:ID.
  args: []

storage:
  size: 100Gi
  # Empty for the default class.
  className: ""

resources:
  requests: { cpu: "1", memory: 4Gi }

podAnnotations:
  prometheus.io/scrape: "true"
  prometheus.io/port: "26660"
