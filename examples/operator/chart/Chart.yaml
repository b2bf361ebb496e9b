apiVersion: v2
name: matriarch-operator
description: Makes highly available clusters of PostgreSQL from manifests
type: application
version: 0.1.0
