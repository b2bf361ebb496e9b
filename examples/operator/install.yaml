# The operator with its kinds. Put in the name of your image: at docker_image and at image, near the end.
# Made from examples/operator/operator.yaml and the sources: `npm run generate`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: postgresqls.acid.zalan.do
spec:
  group: acid.zalan.do
  scope: Namespaced
  names:
    kind: postgresql
    plural: postgresqls
    listKind: postgresqlList
    singular: postgresql
    shortNames:
      - pg
    categories:
      - all
  versions:
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
        scale:
          specReplicasPath: .spec.numberOfInstances
          statusReplicasPath: .status.readyInstances
      additionalPrinterColumns:
        - name: Status
          type: string
          jsonPath: .status.PostgresClusterStatus
        - name: Primary
          type: string
          jsonPath: .status.currentPrimary
        - name: Ready
          type: integer
          jsonPath: .status.readyInstances
        - name: Pods
          type: integer
          jsonPath: .spec.numberOfInstances
        - name: Version
          type: string
          jsonPath: .spec.postgresql.version
        - name: Volume
          type: string
          jsonPath: .spec.volume.size
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
        - name: Writable
          type: string
          jsonPath: .status.conditions[?(@.type=="Writable")].status
        - name: Reason
          type: string
          jsonPath: .status.reason
          priority: 1
      schema:
        openAPIV3Schema:
          type: object
          required:
            - spec
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              x-kubernetes-preserve-unknown-fields: true
              properties:
                teamId:
                  type: string
                numberOfInstances:
                  type: integer
                  minimum: 0
                  maximum: 100
                dockerImage:
                  type: string
                postgresql:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    version:
                      enum:
                        - "12"
                        - "13"
                        - "14"
                        - "15"
                        - "16"
                        - "17"
                        - "18"
                        - "19"
                      type: string
                      maxLength: 32
                    parameters:
                      type: object
                      additionalProperties:
                        type: string
                  required:
                    - version
                volume:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    size:
                      type: string
                      pattern: ^(\d+(e\d+)?|\d+(\.\d+)?(e\d+)?[EPTGMK]i?)$
                      maxLength: 32
                    storageClass:
                      type: string
                    maxSize:
                      type: string
                      pattern: ^(\d+(e\d+)?|\d+(\.\d+)?(e\d+)?[EPTGMK]i?)$
                      maxLength: 32
                    growAtPercent:
                      type: integer
                      minimum: 50
                      maximum: 95
                  required:
                    - size
                walVolume:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    size:
                      type: string
                      pattern: ^(\d+(e\d+)?|\d+(\.\d+)?(e\d+)?[EPTGMK]i?)$
                      maxLength: 32
                    storageClass:
                      type: string
                    maxSize:
                      type: string
                      pattern: ^(\d+(e\d+)?|\d+(\.\d+)?(e\d+)?[EPTGMK]i?)$
                      maxLength: 32
                    growAtPercent:
                      type: integer
                      minimum: 50
                      maximum: 95
                  required:
                    - size
                backup:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    tool:
                      enum:
                        - pgbackrest
                        - wal-g
                      type: string
                    schedule:
                      type: string
                    keepFull:
                      type: integer
                      minimum: 1
                      maximum: 9999
                    path:
                      type: string
                    takeOver:
                      type: string
                    fromStandby:
                      type: boolean
                    encryptionKey:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        name:
                          type: string
                        key:
                          type: string
                      required:
                        - name
                        - key
                    s3:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        bucket:
                          type: string
                          pattern: ^\w[-.\w]{0,221}$
                        region:
                          type: string
                          pattern: ^\w[-.\w]{0,221}$
                        endpoint:
                          type: string
                          pattern: ^https?:\/\/\w[-.\w]{0,252}(:\d{1,5})?\/?$
                        accessKeyId:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                            key:
                              type: string
                          required:
                            - name
                            - key
                        secretAccessKey:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                            key:
                              type: string
                          required:
                            - name
                            - key
                        ca:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                            key:
                              type: string
                          required:
                            - name
                            - key
                      required:
                        - bucket
                    gcs:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        bucket:
                          type: string
                          pattern: ^\w[-.\w]{0,221}$
                        credentials:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                            key:
                              type: string
                          required:
                            - name
                            - key
                      required:
                        - bucket
                    azure:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        account:
                          type: string
                          pattern: ^\w[-.\w]{0,221}$
                        container:
                          type: string
                          pattern: ^\w[-.\w]{0,221}$
                        accessKey:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                            key:
                              type: string
                          required:
                            - name
                            - key
                        sasToken:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                            key:
                              type: string
                          required:
                            - name
                            - key
                      required:
                        - account
                        - container
                    volume:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        claimName:
                          type: string
                      required:
                        - claimName
                resources:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    requests:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        cpu:
                          type: string
                          pattern: ^(\d+m|\d+(\.\d{1,3})?)$
                          maxLength: 32
                        memory:
                          type: string
                          pattern: ^(\d+(e\d+)?|\d+(\.\d+)?(e\d+)?[EPTGMK]i?)$
                          maxLength: 32
                    limits:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        cpu:
                          type: string
                          pattern: ^(\d+m|\d+(\.\d{1,3})?)$
                          maxLength: 32
                        memory:
                          type: string
                          pattern: ^(\d+(e\d+)?|\d+(\.\d+)?(e\d+)?[EPTGMK]i?)$
                          maxLength: 32
                patroni:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    initdb:
                      type: object
                      additionalProperties:
                        type: string
                    pg_hba:
                      type: array
                      items:
                        type: string
                    ttl:
                      type: integer
                      minimum: 0
                    loop_wait:
                      type: integer
                      minimum: 0
                    retry_timeout:
                      type: integer
                      minimum: 0
                    maximum_lag_on_failover:
                      type: integer
                      minimum: 0
                    synchronous_mode_strict:
                      type: boolean
                    synchronous_node_count:
                      type: integer
                      minimum: 0
                    failsafe_mode:
                      type: boolean
                    slots:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    dynamicConfig:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                users:
                  type: object
                  additionalProperties:
                    type: array
                    nullable: true
                    items:
                      type: string
                userSecrets:
                  type: object
                  additionalProperties:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      name:
                        type: string
                      database:
                        type: string
                databases:
                  type: object
                  additionalProperties:
                    type: string
                databaseObjects:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    namespaces:
                      type: array
                      items:
                        type: string
                    extensions:
                      type: array
                      items:
                        type: string
                    connectionLimit:
                      type: integer
                      minimum: 1
                      maximum: 262143
                bootstrapSQL:
                  type: array
                  items:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      database:
                        type: string
                      configMapKeyRef:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          name:
                            type: string
                          key:
                            type: string
                        required:
                          - name
                          - key
                      secretKeyRef:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          name:
                            type: string
                          key:
                            type: string
                        required:
                          - name
                          - key
                    required:
                      - database
                maintenanceWindows:
                  type: array
                  items:
                    type: string
                    maxLength: 32
                    pattern: ^(?:(Thu|Fri|Sat|Sun|Mon|Tue|Wed):)?((?:[01]?[0-9]|2[0-3]):[0-5][0-9])-((?:[01]?[0-9]|2[0-3]):[0-5][0-9])$
                env:
                  type: array
                  items:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                envFrom:
                  type: array
                  items:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                sidecars:
                  type: array
                  items:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                initContainers:
                  type: array
                  items:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                additionalVolumes:
                  type: array
                  items:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                tolerations:
                  type: array
                  items:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                topologySpreadConstraints:
                  type: array
                  items:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                allowedSourceRanges:
                  type: array
                  items:
                    type: string
                  nullable: true
                enableConnectionPooler:
                  type: boolean
                enableReplicaConnectionPooler:
                  type: boolean
                connectionPooler:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    numberOfInstances:
                      type: integer
                      minimum: 1
                      maximum: 100
                    mode:
                      enum:
                        - session
                        - transaction
                      type: string
                    maxDBConnections:
                      type: integer
                      minimum: 1
                    user:
                      type: string
                    privilegedUsers:
                      type: array
                      items:
                        type: string
                    schema:
                      type: string
                    parameters:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    resources:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        requests:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            cpu:
                              type: string
                              pattern: ^(\d+m|\d+(\.\d{1,3})?)$
                              maxLength: 32
                            memory:
                              type: string
                              pattern: ^(\d+(e\d+)?|\d+(\.\d+)?(e\d+)?[EPTGMK]i?)$
                              maxLength: 32
                        limits:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            cpu:
                              type: string
                              pattern: ^(\d+m|\d+(\.\d{1,3})?)$
                              maxLength: 32
                            memory:
                              type: string
                              pattern: ^(\d+(e\d+)?|\d+(\.\d+)?(e\d+)?[EPTGMK]i?)$
                              maxLength: 32
                tls:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    secretName:
                      type: string
                    certificateFile:
                      type: string
                    privateKeyFile:
                      type: string
                    caFile:
                      type: string
                    caSecretName:
                      type: string
                  required:
                    - secretName
                spiloRunAsUser:
                  type: integer
                  minimum: 1
                platformAssignsUser:
                  type: boolean
                podAnnotations:
                  type: object
                  additionalProperties:
                    type: string
                podLabels:
                  type: object
                  additionalProperties:
                    type: string
                nodeSelector:
                  type: object
                  additionalProperties:
                    type: string
                imagePullSecrets:
                  type: array
                  items:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      name:
                        type: string
                    required:
                      - name
                serviceAnnotations:
                  type: object
                  additionalProperties:
                    type: string
                deletionProtection:
                  type: boolean
                secureConnections:
                  type: boolean
                verifyServerCertificates:
                  type: boolean
                enableLogicalBackup:
                  type: boolean
                logicalBackupSchedule:
                  type: string
                logicalBackupRetention:
                  type: string
                monitoring:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    exporter:
                      type: boolean
                    exporterImage:
                      type: string
                    podMonitor:
                      type: boolean
                    podMonitorLabels:
                      type: object
                      additionalProperties:
                        type: string
                    logToStdout:
                      type: boolean
              required:
                - numberOfInstances
                - postgresql
                - volume
              x-kubernetes-validations:
                - rule: "!has(self.volume) || !has(self.volume.maxSize) || (!isQuantity(self.volume.size) || (isQuantity(self.volume.maxSize) && !quantity(self.volume.maxSize).isLessThan(quantity(self.volume.size))))"
                  message: expected a maxSize of at least spec.volume.size
                  fieldPath: .volume.maxSize
                - rule: "!has(self.walVolume) || !has(self.walVolume.maxSize) || (!isQuantity(self.walVolume.size) || (isQuantity(self.walVolume.maxSize) && !quantity(self.walVolume.maxSize).isLessThan(quantity(self.walVolume.size))))"
                  message: expected a maxSize of at least spec.walVolume.size
                  fieldPath: .walVolume.maxSize
                - rule: "!has(self.backup) || [has(self.backup.s3), has(self.backup.gcs), has(self.backup.azure), has(self.backup.volume)].exists_one(one, one)"
                  message: expected exactly one of s3, gcs, azure, volume in spec.backup
                  fieldPath: .backup
                - rule: self.numberOfInstances == 0 || !has(self.patroni) || !has(self.patroni.synchronous_node_count) || self.patroni.synchronous_node_count <= 1 || self.numberOfInstances > self.patroni.synchronous_node_count
                  message: "expected more members than spec.patroni.synchronous_node_count: the primary and its synchronous standbys"
                  fieldPath: .numberOfInstances
                - rule: self.numberOfInstances == 0 || !has(self.patroni) || !has(self.patroni.synchronous_mode_strict) || !self.patroni.synchronous_mode_strict || self.numberOfInstances > 1
                  message: "expected at least 2 members: with spec.patroni.synchronous_mode_strict a primary without a standby takes no writes"
                  fieldPath: .numberOfInstances
            status:
              type: object
              x-kubernetes-preserve-unknown-fields: true
              properties:
                PostgresClusterStatus:
                  type: string
                  maxLength: 32
                majorVersion:
                  type: string
                  maxLength: 32
                previousMajorVersion:
                  type: string
                  maxLength: 32
                volumeSize:
                  type: string
                  maxLength: 32
                walVolumeSize:
                  type: string
                  maxLength: 32
          x-kubernetes-validations:
            - rule: self.metadata.name.size() <= 58 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
              message: 'metadata.name: expected a letter, then lower-case letters, digits and "-", at most 52 characters'
            - rule: oldSelf.hasValue() || self.metadata.name.size() <= 52
              message: "metadata.name: expected at most 52 characters"
              optionalOldSelf: true
            - rule: (!isQuantity(oldSelf.spec.volume.size) || (isQuantity(self.spec.volume.size) && !quantity(self.spec.volume.size).isLessThan(quantity(oldSelf.spec.volume.size)))) || (has(oldSelf.status) && has(oldSelf.status.volumeSize) && (!isQuantity(oldSelf.status.volumeSize) || (isQuantity(self.spec.volume.size) && !quantity(self.spec.volume.size).isLessThan(quantity(oldSelf.status.volumeSize)))))
              message: a volume cannot shrink
              fieldPath: .spec.volume.size
              messageExpression: "'a volume cannot shrink from ' + oldSelf.spec.volume.size + ' to ' + self.spec.volume.size"
            - rule: "!has(self.spec.walVolume) || !has(oldSelf.spec.walVolume) || !has(oldSelf.status) || !has(oldSelf.status.walVolumeSize) || (!isQuantity(oldSelf.spec.walVolume.size) || (isQuantity(self.spec.walVolume.size) && !quantity(self.spec.walVolume.size).isLessThan(quantity(oldSelf.spec.walVolume.size)))) || (has(oldSelf.status) && has(oldSelf.status.walVolumeSize) && (!isQuantity(oldSelf.status.walVolumeSize) || (isQuantity(self.spec.walVolume.size) && !quantity(self.spec.walVolume.size).isLessThan(quantity(oldSelf.status.walVolumeSize)))))"
              message: a volume cannot shrink
              fieldPath: .spec.walVolume.size
              messageExpression: "'a volume cannot shrink from ' + oldSelf.spec.walVolume.size + ' to ' + self.spec.walVolume.size"
            - rule: has(self.spec.walVolume) || !has(oldSelf.spec.walVolume) || !has(oldSelf.status) || !has(oldSelf.status.walVolumeSize)
              message: "cannot be removed: the members' WAL, with committed transactions, is on these volumes. Clone the cluster instead"
              fieldPath: .spec.walVolume
            - rule: int(self.spec.postgresql.version) >= int(oldSelf.spec.postgresql.version) || (has(oldSelf.status) && has(oldSelf.status.majorVersion) && int(self.spec.postgresql.version) >= int(oldSelf.status.majorVersion)) || (has(oldSelf.status) && has(oldSelf.status.previousMajorVersion) && self.spec.postgresql.version == oldSelf.status.previousMajorVersion) || (has(oldSelf.status) && has(oldSelf.status.PostgresClusterStatus) && !has(oldSelf.status.majorVersion) && oldSelf.status.PostgresClusterStatus in ['Creating', 'CreateFailed'])
              message: PostgreSQL cannot go back to an older major version
              fieldPath: .spec.postgresql.version
              messageExpression: "'PostgreSQL cannot go back from ' + oldSelf.spec.postgresql.version + ' to ' + self.spec.postgresql.version"
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: backups.operator.matriarch
spec:
  group: operator.matriarch
  scope: Namespaced
  names:
    kind: Backup
    plural: backups
    singular: backup
    shortNames:
      - pgbackup
  versions:
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Cluster
          type: string
          jsonPath: .spec.cluster.name
        - name: Type
          type: string
          jsonPath: .spec.type
        - name: Phase
          type: string
          jsonPath: .status.phase
        - name: Finished
          type: string
          jsonPath: .status.finishedAt
        - name: Reason
          type: string
          jsonPath: .status.reason
      schema:
        openAPIV3Schema:
          type: object
          required:
            - spec
          properties:
            metadata:
              type: object
              properties:
                name:
                  type: string
                  maxLength: 200
            spec:
              type: object
              properties:
                cluster:
                  type: object
                  properties:
                    name:
                      type: string
                      pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                      maxLength: 58
                  required:
                    - name
                  x-kubernetes-validations:
                    - rule: self == oldSelf
                      message: cannot be changed
                  description: A postgresql in the same namespace.
                type:
                  enum:
                    - full
                    - incremental
                  type: string
                  default: full
              required:
                - cluster
              x-kubernetes-validations:
                - rule: self == oldSelf
                  message: cannot be changed
            status:
              type: object
              x-kubernetes-preserve-unknown-fields: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: scheduledbackups.operator.matriarch
spec:
  group: operator.matriarch
  scope: Namespaced
  names:
    kind: ScheduledBackup
    plural: scheduledbackups
    singular: scheduledbackup
    shortNames:
      - pgschedule
  versions:
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Cluster
          type: string
          jsonPath: .spec.cluster.name
        - name: Type
          type: string
          jsonPath: .spec.type
        - name: Schedule
          type: string
          jsonPath: .spec.schedule
        - name: Last
          type: string
          jsonPath: .status.lastScheduleTime
        - name: Next
          type: string
          jsonPath: .status.nextScheduleTime
        - name: Reason
          type: string
          jsonPath: .status.reason
      schema:
        openAPIV3Schema:
          type: object
          required:
            - spec
          properties:
            metadata:
              type: object
              properties:
                name:
                  type: string
                  maxLength: 63
            spec:
              type: object
              properties:
                cluster:
                  type: object
                  properties:
                    name:
                      type: string
                      pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                      maxLength: 58
                  required:
                    - name
                  x-kubernetes-validations:
                    - rule: self == oldSelf
                      message: cannot be changed
                  description: A postgresql in the same namespace.
                type:
                  enum:
                    - full
                    - incremental
                  type: string
                  default: full
                schedule:
                  type: string
                  maxLength: 200
                  description: 'In UTC: "0 2 * * *", "daily 02:00" or "every 6 hours".'
                immediate:
                  type: boolean
                  description: The first backup is made at once.
                suspend:
                  type: boolean
                  description: No more backups are made.
              required:
                - cluster
                - schedule
            status:
              type: object
              x-kubernetes-preserve-unknown-fields: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: databases.operator.matriarch
spec:
  group: operator.matriarch
  scope: Namespaced
  names:
    kind: Database
    plural: databases
    singular: database
    shortNames:
      - pgdatabase
  versions:
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Cluster
          type: string
          jsonPath: .spec.cluster.name
        - name: Status
          type: string
          jsonPath: .status.phase
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
        - name: Reason
          type: string
          jsonPath: .status.reason
      schema:
        openAPIV3Schema:
          type: object
          required:
            - spec
          properties:
            spec:
              type: object
              properties:
                cluster:
                  type: object
                  properties:
                    name:
                      type: string
                      pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                      maxLength: 52
                    namespace:
                      type: string
                      pattern: ^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$
                      maxLength: 63
                  required:
                    - name
                  x-kubernetes-validations:
                    - rule: self == oldSelf
                      message: cannot be changed
                  description: A postgresql, by default in the same namespace
                schemas:
                  type: object
                  additionalProperties:
                    type: object
                    properties:
                      defaultRoles:
                        type: boolean
                        description: default true
                      defaultUsers:
                        type: boolean
                        description: default false
                    nullable: true
                  maxProperties: 32
                  description: By default one, named data
                extensions:
                  description: The schema of each
                  type: object
                  additionalProperties:
                    type: string
                    nullable: true
              required:
                - cluster
            status:
              type: object
              x-kubernetes-preserve-unknown-fields: true
              properties:
                observedGeneration:
                  type: integer
              default:
                observedGeneration: -1
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: postgresteams.acid.zalan.do
spec:
  group: acid.zalan.do
  scope: Namespaced
  names:
    kind: PostgresTeam
    plural: postgresteams
    singular: postgresteam
    shortNames:
      - pgteam
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          required:
            - spec
          properties:
            spec:
              type: object
              properties:
                additionalTeams:
                  type: object
                  additionalProperties:
                    type: array
                    items:
                      type: string
                additionalSuperuserTeams:
                  type: object
                  additionalProperties:
                    type: array
                    items:
                      type: string
                additionalMembers:
                  type: object
                  additionalProperties:
                    type: array
                    items:
                      type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: operatorconfigurations.acid.zalan.do
spec:
  group: acid.zalan.do
  scope: Namespaced
  names:
    kind: OperatorConfiguration
    plural: operatorconfigurations
    shortNames:
      - opconfig
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          x-kubernetes-preserve-unknown-fields: true
---
apiVersion: v1
kind: Namespace
metadata:
  name: postgres-operator
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: postgres-operator
  namespace: postgres-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: postgres-operator
rules:
  - apiGroups: [acid.zalan.do]
    resources: [postgresqls, postgresqls/status]
    verbs: [get, list, watch, patch]
  - apiGroups: [acid.zalan.do]
    resources: [operatorconfigurations]
    verbs: [get]
  - apiGroups: [acid.zalan.do]
    resources: [postgresteams]
    verbs: [list, watch]
  - apiGroups: [operator.matriarch]
    resources: [backups]
    verbs: [get, list, watch, create, delete]
  - apiGroups: [operator.matriarch]
    resources: [scheduledbackups]
    verbs: [list, watch]
  - apiGroups: [operator.matriarch]
    resources: [databases]
    verbs: [get, list, watch]
  - apiGroups: [operator.matriarch]
    resources: [backups/status, scheduledbackups/status, databases/status]
    verbs: [patch]
  # What a cluster consists of.
  - apiGroups: ['']
    resources: [services, secrets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: ['']
    resources: [serviceaccounts]
    verbs: [get, list, create, patch, delete]
  - apiGroups: ['']
    resources: [persistentvolumeclaims]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [apps]
    resources: [statefulsets, deployments]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [batch]
    resources: [cronjobs]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, create, patch, delete]
  - apiGroups: [monitoring.coreos.com]
    resources: [podmonitors]
    verbs: [get, create, patch, delete]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles, rolebindings]
    verbs: [get, list, create, patch, delete]
  - apiGroups: ['']
    resources: [events]
    verbs: [create]
  # Pods are looked at, replaced, and created in a dry run.
  # The rest is what the agents may do: the operator can only give rights that it has.
  - apiGroups: ['']
    resources: [pods]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: ['']
    resources: [configmaps, endpoints]
    verbs: [get, list, watch, create, patch, delete]
  # Whether a node is being drained.
  - apiGroups: ['']
    resources: [nodes]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: postgres-operator
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: postgres-operator}
subjects: [{kind: ServiceAccount, name: postgres-operator, namespace: postgres-operator}]
---
# Kubernetes adds these rights to its roles view, edit and admin, so that a team can apply its Database.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: postgres-operator-view-databases
  labels: {rbac.authorization.k8s.io/aggregate-to-view: 'true'}
rules:
  - apiGroups: [operator.matriarch]
    resources: [databases]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: postgres-operator-edit-databases
  labels: {rbac.authorization.k8s.io/aggregate-to-edit: 'true'}
rules:
  - apiGroups: [operator.matriarch]
    resources: [databases]
    verbs: [get, list, watch, create, update, patch, delete, deletecollection]
---
# Of several pods of the operator, the one with the Lease works.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: postgres-operator-lease
  namespace: postgres-operator
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: postgres-operator-lease
  namespace: postgres-operator
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: postgres-operator-lease}
subjects: [{kind: ServiceAccount, name: postgres-operator, namespace: postgres-operator}]
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: postgres-operator
  namespace: postgres-operator
data:
  # PostgreSQL with its agent: docs/image.md says how to build it.
  docker_image: registry.example/matriarch:latest
  # An account for each cluster: its pods cannot change another cluster in the same namespace.
  pod_service_account_name: '{cluster}-postgres-pod'
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: postgres-operator
  namespace: postgres-operator
spec:
  # One is enough: clusters go on and fail over without it.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {name: postgres-operator}
  template:
    metadata:
      labels: {name: postgres-operator}
    spec:
      serviceAccountName: postgres-operator
      securityContext: {runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, seccompProfile: {type: RuntimeDefault}}
      # The operator leaves a lost node after 30 s, not five minutes: no status changes meanwhile.
      tolerations:
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
      containers:
        - name: operator
          image: registry.example/matriarch:latest
          command: [matriarch, operator]
          ports: [{name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 3, timeoutSeconds: 5, failureThreshold: 10}
          livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 12}
          env:
            - {name: OPERATOR_LISTEN, value: ':8080'}
            - {name: CONFIG_MAP_NAME, value: postgres-operator}
            # All namespaces; without it the operator's own one.
            - {name: WATCHED_NAMESPACE, value: '*'}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          resources:
            requests: {cpu: 50m, memory: 100Mi}
            limits: {memory: 300Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
