apiVersion: v2
name: proglog
description: A durable commit log, replicated with Raft
type: application
version: 0.2.0
appVersion: 0.2.0
# For the preStop sleep action: the image has no shell.
kubeVersion: ">=1.30.0-0"
keywords: [log, commit-log, raft, storage]
