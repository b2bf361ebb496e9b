# For the cluster orders, which needs a place for its backups: docs/operator-backups.md. kubectl get pgbackup,pgschedule
apiVersion: operator.matriarch/v1
kind: Backup
metadata:
  name: before-release
spec:
  cluster: {name: orders}
---
apiVersion: operator.matriarch/v1
kind: ScheduledBackup
metadata:
  name: orders-hourly
spec:
  cluster: {name: orders}
  type: incremental
  schedule: '30 * * * *'
  immediate: true
