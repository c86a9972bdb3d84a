# Five nodes, two of which may fail.
replicas: 5
disruptionBudget: {maxUnavailable: 2}
storage: {size: 100Gi, className: fast}
nodeSelector: {disk: ssd}
tolerations: [{key: dedicated, operator: Equal, value: log, effect: NoSchedule}]
priorityClassName: system-cluster-critical
podLabels: {team: storage}
podAnnotations: {example.com/owner: storage}
