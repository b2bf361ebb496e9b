# Three members, one user, one database. kubectl apply -f minimal-cluster.yaml; kubectl get postgresql -w
apiVersion: acid.zalan.do/v1
kind: postgresql
metadata:
  name: orders
spec:
  teamId: shop
  numberOfInstances: 3
  postgresql:
    version: '17'
    parameters:
      max_connections: '200'
  volume:
    size: 10Gi
  # Without a memory limit, PostgreSQL sizes shared_buffers by the node's memory.
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 1Gi}
  users:
    # The password is in the Secret app.orders.credentials.postgresql.acid.zalan.do
    app: []
  databases:
    orders: app
  patroni:
    # A commit waits for a standby in another zone, or else on another node: docs/operator.md#nodes.
    dynamicConfig: {synchronous_cross_site: prefer_remote}
