apiVersion: v2
name: matriarch-operator
description: Makes highly available clusters of PostgreSQL from manifests
type: application
version: 6.0.0
appVersion: 6.0.0
keywords: [postgresql, high-availability, operator]
