# External clients, without a load balancer.
external: {enabled: true, type: NodePort, domain: node.example.com}
kafka: {enabled: true}
