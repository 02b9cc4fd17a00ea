apiVersion: v2
name: pyralog
description: Full nodes of a Pyralog network
version: 0.1.0
appVersion: 0.1.0
