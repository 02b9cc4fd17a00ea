# The chart runs full nodes, not validators: Kubernetes may start a second pod while the first is
# only unreachable, and two nodes with one validator key double-sign.

# Image that you have built from the Containerfile, such as registry.example.org/pyralog:0.1.0. Required.
image: ""
# Text of the genesis document: --set-file genesis=net.toml. Required.
genesis: ""
replicas: 1

# Settings of the node. Those for listen addresses belong to the chart.
settings: {}
#  store.keep_blocks: "100000"

# URL of a node that serves snapshots. A new pod then starts from one, instead of syncing all blocks.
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
