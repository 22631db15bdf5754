apiVersion: v2
name: ostler
description: Scales the nodes of a Kubernetes cluster.
type: application
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.31.0-0"
