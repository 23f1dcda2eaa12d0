apiVersion: v2
name: proglog
description: A distributed commit log
type: application
# Both are the version of proglog; a test compares them.
version: 0.10.0
appVersion: "0.10.0"
kubeVersion: ">=1.27.0-0"
