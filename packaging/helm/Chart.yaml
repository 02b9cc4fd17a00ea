apiVersion: v2
name: pyralog
description: Full nodes of a Pyralog network, or one participant as a cluster
version: 0.1.0
appVersion: 0.1.0
