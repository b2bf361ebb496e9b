apiVersion: v2
name: matriarch-operator
description: Makes highly available clusters of PostgreSQL from manifests
type: application
version: 5.5.0
appVersion: 5.5.0
keywords: [postgresql, high-availability, operator]
