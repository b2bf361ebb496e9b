apiVersion: v2
name: matriarch-operator
description: Makes highly available clusters of PostgreSQL from manifests
type: application
version: 5.6.0
appVersion: 5.6.0
keywords: [postgresql, high-availability, operator]
