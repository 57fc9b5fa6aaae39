---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: backuplocations.stork.libopenstorage.org
spec:
  group: stork.libopenstorage.org
  names:
    kind: BackupLocation
    plural: backuplocations
    singular: backuplocation
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .location.type
      name: Type
      type: string
    - jsonPath: .location.path
      name: Path
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A bucket or a shared folder for application backups.
        properties:
          cluster:
            description: "Ignored: stork's credentials for cloud disks."
            type: object
            x-kubernetes-preserve-unknown-fields: true
          location:
            description: Where it is, and how to open it.
            properties:
              azureConfig:
                description: Not supported.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              encryptionKey:
                description: The password, if both others are empty.
                type: string
              encryptionV2Key:
                description: The password, if repositoryPassword is empty.
                type: string
              googleConfig:
                description: Not supported.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              nfsConfig:
                description: The share.
                properties:
                  mountOptions:
                    description: Ignored.
                    type: string
                  nfsIOTimeoutInSecs:
                    description: Ignored.
                    type: string
                  serverAddr:
                    description: The file server.
                    type: string
                  subPath:
                    description: The exported path.
                    type: string
                type: object
              path:
                description: BUCKET or BUCKET/PREFIX; for nfs, a folder in the share.
                type: string
              repositoryPassword:
                description: The password that the backups are encrypted with.
                type: string
              s3Config:
                description: The S3 server and its credentials.
                properties:
                  accessKeyID:
                    description: The access key's ID.
                    type: string
                  disableSSL:
                    default: false
                    description: Uses HTTP instead of HTTPS.
                    type: boolean
                  endpoint:
                    description: A host with an optional port, or a URL. If empty, Amazon's.
                    type: string
                  region:
                    description: If empty, us-east-1.
                    type: string
                  secretAccessKey:
                    description: The secret access key.
                    type: string
                  sse:
                    description: "Server-side encryption: AES256 or aws:kms."
                    type: string
                  sseKMSKeyID:
                    description: "Isthmus only: the key for aws:kms."
                    type: string
                  storageClass:
                    description: The S3 storage class, such as STANDARD_IA.
                    type: string
                  useIam:
                    default: false
                    description: Uses the storage nodes' instance credentials. Only in the admin namespace.
                    type: boolean
                type: object
              secretConfig:
                description: >-
                  A Secret in this namespace. Its keys replace the fields of the same names;
                  ca.crt holds a private authority.
                type: string
              sync:
                default: false
                description: >-
                  Creates an ApplicationBackup for each stored backup of this namespace that has
                  none.
                type: boolean
              type:
                description: s3 or nfs.
                type: string
            type: object
          status:
            description: "Isthmus only: whether it can be opened."
            properties:
              phase:
                description: The result of the last check.
                enum:
                - ""
                - Available
                - Unavailable
                type: string
              pruneTimestamp:
                description: When the space of deleted backups will be freed.
                nullable: true
                type: string
              reason:
                description: Why it is unavailable, and what to do.
                type: string
              repository:
                description: The repository's name in the storage cluster.
                type: string
            type: object
        title: BackupLocation
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: applicationbackups.stork.libopenstorage.org
spec:
  group: stork.libopenstorage.org
  names:
    kind: ApplicationBackup
    plural: applicationbackups
    singular: applicationbackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.stage
      name: Stage
      type: string
    - jsonPath: .status.status
      name: Status
      type: string
    - jsonPath: .status.reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Backs up the objects and volumes of some namespaces, once.
        properties:
          spec:
            description: What to back up.
            properties:
              backupLocation:
                description: A BackupLocation in this namespace.
                type: string
              backupObjectType:
                description: Only All is supported, which includes virtual machines.
                type: string
              backupType:
                description: "Ignored: every backup is incremental, and complete by itself."
                type: string
              clusterResources:
                description: "Isthmus only, in the admin namespace: also objects from the whole cluster."
                nullable: true
                properties:
                  activation:
                    description: >-
                      A standby holds these back until it is activated, besides the built-in kinds
                      and the label value cluster-activation.
                    items:
                      description: >-
                        An object matches if it meets every field that is set. A name may begin or end
                        with *.
                      properties:
                        groups:
                          description: API groups; core is the group without a name.
                          items:
                            type: string
                          type: array
                        kinds:
                          description: Kinds or their plurals, in any case.
                          items:
                            type: string
                          type: array
                        labelSelector:
                          description: A label selector, as kubectl takes it.
                          type: string
                        names:
                          description: The objects' names.
                          items:
                            type: string
                          type: array
                        namespaces:
                          description: Namespaces.
                          items:
                            type: string
                          type: array
                      type: object
                    type: array
                  exclude:
                    description: Exceptions to include.
                    items:
                      description: >-
                        An object matches if it meets every field that is set. A name may begin or end
                        with *.
                      properties:
                        groups:
                          description: API groups; core is the group without a name.
                          items:
                            type: string
                          type: array
                        kinds:
                          description: Kinds or their plurals, in any case.
                          items:
                            type: string
                          type: array
                        labelSelector:
                          description: A label selector, as kubectl takes it.
                          type: string
                        names:
                          description: The objects' names.
                          items:
                            type: string
                          type: array
                        namespaces:
                          description: Namespaces.
                          items:
                            type: string
                          type: array
                      type: object
                    type: array
                  include:
                    description: Objects that match any of these are selected.
                    items:
                      description: >-
                        An object matches if it meets every field that is set. A name may begin or end
                        with *.
                      properties:
                        groups:
                          description: API groups; core is the group without a name.
                          items:
                            type: string
                          type: array
                        kinds:
                          description: Kinds or their plurals, in any case.
                          items:
                            type: string
                          type: array
                        labelSelector:
                          description: A label selector, as kubectl takes it.
                          type: string
                        names:
                          description: The objects' names.
                          items:
                            type: string
                          type: array
                        namespaces:
                          description: Namespaces.
                          items:
                            type: string
                          type: array
                      type: object
                    type: array
                type: object
              csiSnapshotClassMap:
                additionalProperties:
                  type: string
                description: "Not supported: only Isthmus volumes are backed up."
                type: object
              directKDMP:
                description: "Ignored: volume data always goes to the location."
                nullable: true
                type: boolean
              includeResources:
                description: Only these objects.
                items:
                  description: Names an object.
                  properties:
                    group:
                      description: Its API group, or "core".
                      type: string
                    kind:
                      description: Its kind.
                      type: string
                    name:
                      description: Its name.
                      type: string
                    namespace:
                      description: Empty if it is cluster-scoped.
                      type: string
                    version:
                      description: Its API version.
                      type: string
                  type: object
                type: array
              namespaceSelector:
                description: Also the namespaces that match this label selector.
                type: string
              namespaces:
                description: >-
                  The namespaces to back up, or * for all but Kubernetes' own. Outside the admin
                  namespace, only this one.
                items:
                  type: string
                type: array
              options:
                additionalProperties:
                  type: string
                description: Ignored.
                type: object
              platformCredential:
                description: Not supported.
                type: string
              postExecRule:
                description: >-
                  A Rule in this namespace that runs afterwards, also if the preExecRule has
                  failed.
                type: string
              preExecRule:
                description: A Rule in this namespace that runs before the snapshot.
                type: string
              rancherProjects:
                additionalProperties:
                  type: string
                description: Not supported.
                type: object
              reclaimPolicy:
                description: Whether deleting this object deletes the backup. If empty, Delete.
                enum:
                - ""
                - Delete
                - Retain
                type: string
              resourceTypes:
                description: Only objects of these kinds.
                items:
                  type: string
                type: array
              selectors:
                additionalProperties:
                  type: string
                description: Of those namespaces, only objects with all of these labels.
                type: object
              skipAutoExecRules:
                description: "Ignored: there are no automatic rules."
                nullable: true
                type: boolean
              skipServiceUpdate:
                default: false
                description: Restores Services with their addresses.
                type: boolean
            type: object
          status:
            description: How far it is.
            properties:
              backupPath:
                description: The ID of its restic snapshot.
                type: string
              finishTimestamp:
                description: When it ended.
                nullable: true
                type: string
              largeResourceEnabled:
                default: false
                description: Whether there are too many objects to list.
                type: boolean
              leftOut:
                description: "Isthmus only: the objects that it lacks."
                items:
                  description: An object that was not copied.
                  properties:
                    group:
                      description: Its API group, or "core".
                      type: string
                    kind:
                      description: Its kind.
                      type: string
                    name:
                      description: Its name, or * for all objects of its kind.
                      type: string
                    namespace:
                      description: Empty if it is cluster-scoped.
                      type: string
                    reason:
                      description: Why, and how to have it copied.
                      type: string
                  type: object
                type: array
              reason:
                description: The outcome in words.
                type: string
              resourceCount:
                description: The number of its objects.
                format: int64
                type: integer
              resources:
                description: Its objects; only some if largeResourceEnabled is true.
                items:
                  description: The outcome for one object.
                  properties:
                    group:
                      description: Its API group, or "core".
                      type: string
                    kind:
                      description: Its kind.
                      type: string
                    name:
                      description: Its name.
                      type: string
                    namespace:
                      description: Empty if it is cluster-scoped.
                      type: string
                    reason:
                      description: The outcome in words.
                      type: string
                    status:
                      description: The outcome.
                      enum:
                      - ""
                      - Pending
                      - InProgress
                      - Enabled
                      - EnabledWithErrors
                      - Failed
                      - PartialSuccess
                      - Retained
                      - Purged
                      - Successful
                      type: string
                    version:
                      description: Its API version.
                      type: string
                  type: object
                type: array
              stage:
                description: The step that it is at.
                enum:
                - ""
                - PreExecRule
                - PostExecRule
                - Volumes
                - Applications
                - Final
                type: string
              status:
                description: The outcome so far.
                enum:
                - ""
                - Pending
                - InProgress
                - Enabled
                - EnabledWithErrors
                - Failed
                - PartialSuccess
                - Retained
                - Purged
                - Successful
                type: string
              totalSize:
                description: The size of its volumes in bytes.
                format: int64
                type: integer
              triggerTimestamp:
                description: When it began.
                nullable: true
                type: string
              volumes:
                description: Its volumes.
                items:
                  description: One volume of a backup.
                  properties:
                    namespace:
                      description: The claim's namespace.
                      type: string
                    persistentVolumeClaim:
                      description: Its claim.
                      type: string
                    reason:
                      description: The outcome in words.
                      type: string
                    status:
                      description: The outcome.
                      enum:
                      - ""
                      - Pending
                      - InProgress
                      - Enabled
                      - EnabledWithErrors
                      - Failed
                      - PartialSuccess
                      - Retained
                      - Purged
                      - Successful
                      type: string
                    totalSize:
                      description: Its size in bytes.
                      format: int64
                      type: integer
                    volume:
                      description: Its PersistentVolume.
                      type: string
                  type: object
                type: array
            type: object
        title: ApplicationBackup
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: applicationbackupschedules.stork.libopenstorage.org
spec:
  group: stork.libopenstorage.org
  names:
    kind: ApplicationBackupSchedule
    plural: applicationbackupschedules
    singular: applicationbackupschedule
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.schedulePolicyName
      name: PolicyName
      type: string
    - jsonPath: .spec.template.spec.backupLocation
      name: BackupLocation
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Backs up an application at set times, and deletes its old backups.
        properties:
          spec:
            description: What to back up, and when.
            properties:
              backupType:
                description: Ignored.
                type: string
              cron:
                description: "Isthmus only: instead of a policy, a cron expression such as \"0 */2 * * *\", @daily or \"@every 1h\". It may begin with CRON_TZ=ZONE."
                type: string
              reclaimPolicy:
                description: Whether deleting the schedule deletes its ApplicationBackups. If empty, Retain.
                enum:
                - ""
                - Delete
                - Retain
                type: string
              schedulePolicyName:
                description: A NamespacedSchedulePolicy or a SchedulePolicy.
                type: string
              suspend:
                default: false
                description: Starts and deletes no more backups.
                type: boolean
              template:
                description: The template of each backup.
                properties:
                  spec:
                    description: What to back up.
                    properties:
                      backupLocation:
                        description: A BackupLocation in this namespace.
                        type: string
                      backupObjectType:
                        description: Only All is supported, which includes virtual machines.
                        type: string
                      backupType:
                        description: "Ignored: every backup is incremental, and complete by itself."
                        type: string
                      clusterResources:
                        description: "Isthmus only, in the admin namespace: also objects from the whole cluster."
                        nullable: true
                        properties:
                          activation:
                            description: >-
                              A standby holds these back until it is activated, besides the built-in kinds
                              and the label value cluster-activation.
                            items:
                              description: >-
                                An object matches if it meets every field that is set. A name may begin or end
                                with *.
                              properties:
                                groups:
                                  description: API groups; core is the group without a name.
                                  items:
                                    type: string
                                  type: array
                                kinds:
                                  description: Kinds or their plurals, in any case.
                                  items:
                                    type: string
                                  type: array
                                labelSelector:
                                  description: A label selector, as kubectl takes it.
                                  type: string
                                names:
                                  description: The objects' names.
                                  items:
                                    type: string
                                  type: array
                                namespaces:
                                  description: Namespaces.
                                  items:
                                    type: string
                                  type: array
                              type: object
                            type: array
                          exclude:
                            description: Exceptions to include.
                            items:
                              description: >-
                                An object matches if it meets every field that is set. A name may begin or end
                                with *.
                              properties:
                                groups:
                                  description: API groups; core is the group without a name.
                                  items:
                                    type: string
                                  type: array
                                kinds:
                                  description: Kinds or their plurals, in any case.
                                  items:
                                    type: string
                                  type: array
                                labelSelector:
                                  description: A label selector, as kubectl takes it.
                                  type: string
                                names:
                                  description: The objects' names.
                                  items:
                                    type: string
                                  type: array
                                namespaces:
                                  description: Namespaces.
                                  items:
                                    type: string
                                  type: array
                              type: object
                            type: array
                          include:
                            description: Objects that match any of these are selected.
                            items:
                              description: >-
                                An object matches if it meets every field that is set. A name may begin or end
                                with *.
                              properties:
                                groups:
                                  description: API groups; core is the group without a name.
                                  items:
                                    type: string
                                  type: array
                                kinds:
                                  description: Kinds or their plurals, in any case.
                                  items:
                                    type: string
                                  type: array
                                labelSelector:
                                  description: A label selector, as kubectl takes it.
                                  type: string
                                names:
                                  description: The objects' names.
                                  items:
                                    type: string
                                  type: array
                                namespaces:
                                  description: Namespaces.
                                  items:
                                    type: string
                                  type: array
                              type: object
                            type: array
                        type: object
                      csiSnapshotClassMap:
                        additionalProperties:
                          type: string
                        description: "Not supported: only Isthmus volumes are backed up."
                        type: object
                      directKDMP:
                        description: "Ignored: volume data always goes to the location."
                        nullable: true
                        type: boolean
                      includeResources:
                        description: Only these objects.
                        items:
                          description: Names an object.
                          properties:
                            group:
                              description: Its API group, or "core".
                              type: string
                            kind:
                              description: Its kind.
                              type: string
                            name:
                              description: Its name.
                              type: string
                            namespace:
                              description: Empty if it is cluster-scoped.
                              type: string
                            version:
                              description: Its API version.
                              type: string
                          type: object
                        type: array
                      namespaceSelector:
                        description: Also the namespaces that match this label selector.
                        type: string
                      namespaces:
                        description: >-
                          The namespaces to back up, or * for all but Kubernetes' own. Outside the admin
                          namespace, only this one.
                        items:
                          type: string
                        type: array
                      options:
                        additionalProperties:
                          type: string
                        description: Ignored.
                        type: object
                      platformCredential:
                        description: Not supported.
                        type: string
                      postExecRule:
                        description: >-
                          A Rule in this namespace that runs afterwards, also if the preExecRule has
                          failed.
                        type: string
                      preExecRule:
                        description: A Rule in this namespace that runs before the snapshot.
                        type: string
                      rancherProjects:
                        additionalProperties:
                          type: string
                        description: Not supported.
                        type: object
                      reclaimPolicy:
                        description: Whether deleting this object deletes the backup. If empty, Delete.
                        enum:
                        - ""
                        - Delete
                        - Retain
                        type: string
                      resourceTypes:
                        description: Only objects of these kinds.
                        items:
                          type: string
                        type: array
                      selectors:
                        additionalProperties:
                          type: string
                        description: Of those namespaces, only objects with all of these labels.
                        type: object
                      skipAutoExecRules:
                        description: "Ignored: there are no automatic rules."
                        nullable: true
                        type: boolean
                      skipServiceUpdate:
                        default: false
                        description: Restores Services with their addresses.
                        type: boolean
                    type: object
                type: object
              ttl:
                description: "Isthmus only: deletes backups older than this, such as 120h, except the last complete one. With cron, the default is 720h."
                type: string
            type: object
          status:
            description: Its health, and the runs that are kept.
            properties:
              items:
                additionalProperties:
                  items:
                    description: One migration or backup of a schedule.
                    properties:
                      creationTimestamp:
                        description: When it started.
                        nullable: true
                        type: string
                      finishTimestamp:
                        description: When it ended.
                        nullable: true
                        type: string
                      name:
                        description: The name of its object.
                        type: string
                      status:
                        description: The outcome so far.
                        enum:
                        - ""
                        - Pending
                        - InProgress
                        - Failed
                        - PartialSuccess
                        - Successful
                        - Purged
                        type: string
                    type: object
                  type: array
                description: Oldest first, under Interval, Daily, Weekly, Monthly and Cron.
                type: object
              phase:
                description: "Isthmus only: its health."
                enum:
                - ""
                - Enabled
                - Paused
                - Late
                - Failed
                - FailedValidation
                - BackupCollision
                type: string
              reason:
                description: "Isthmus only: what is wrong, and what to do."
                type: string
              takeover:
                description: "Isthmus only: the answer to the last annotation isthmus.dev/take-over."
                nullable: true
                properties:
                  request:
                    description: The annotation's text after the UID and a slash.
                    type: string
                  succeeded:
                    default: false
                    description: Whether this cluster became the writer.
                    type: boolean
                type: object
            type: object
        title: ApplicationBackupSchedule
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: applicationrestores.stork.libopenstorage.org
spec:
  group: stork.libopenstorage.org
  names:
    kind: ApplicationRestore
    plural: applicationrestores
    singular: applicationrestore
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.stage
      name: Stage
      type: string
    - jsonPath: .status.status
      name: Status
      type: string
    - jsonPath: .status.backupName
      name: Backup
      type: string
    - jsonPath: .status.reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Restores an application backup, once or as a standby.
        properties:
          spec:
            description: What to restore.
            properties:
              activate:
                default: false
                description: "Isthmus only: takes the backup set over, restores the activation data and starts the workloads."
                type: boolean
              backupLocation:
                description: A BackupLocation in this namespace.
                type: string
              backupName:
                description: "The ApplicationBackup's name. Isthmus only: also latest, or the ID of its restic snapshot."
                type: string
              backupSchedule:
                description: "Isthmus only, for latest: the ApplicationBackupSchedule whose backups count. Needed if there are several."
                type: string
              cleanupBeforeRestore:
                description: What to do with objects that the backup lacks.
                enum:
                - None
                - CleanupRestored
                - CleanupAll
                nullable: true
                type: string
              dryRun:
                default: false
                description: "Isthmus only: changes nothing, and lists in the status what would happen."
                type: boolean
              includeOptionalResourceTypes:
                description: "Kinds that are restored only on request: Job."
                items:
                  type: string
                type: array
              includeResources:
                description: Only these objects, named as in the backup.
                items:
                  description: Names an object.
                  properties:
                    group:
                      description: Its API group, or "core".
                      type: string
                    kind:
                      description: Its kind.
                      type: string
                    name:
                      description: Its name.
                      type: string
                    namespace:
                      description: Empty if it is cluster-scoped.
                      type: string
                    version:
                      description: Its API version.
                      type: string
                  type: object
                type: array
              namespaceMapping:
                additionalProperties:
                  type: string
                description: >-
                  Restores only these namespaces, each under the given name. If empty, all under
                  their own names.
                type: object
              postFailover:
                description: "Isthmus only: what to call once the workloads have started, to move users' traffic."
                nullable: true
                properties:
                  command:
                    description: >-
                      A program and its arguments, in which {site} becomes the site's name. The
                      operator needs --allow-hook PROGRAM.
                    items:
                      type: string
                    type: array
                  url:
                    description: >-
                      Gets a POST with the site's name in a JSON body. {site} in the URL becomes that
                      name, too.
                    type: string
                type: object
              replacePolicy:
                description: Delete replaces objects and claims that exist. If empty, Retain.
                enum:
                - ""
                - Delete
                - Retain
                type: string
              restoreSyncInterval:
                description: "Isthmus only: how often a standby looks for a new backup, such as 5m. If empty, the operator's --check-interval."
                type: string
              storageClassMapping:
                additionalProperties:
                  type: string
                description: The storage classes to use instead of those in the backup.
                type: object
              syncRestoreWithNewBackups:
                default: false
                description: "Isthmus only: makes this a standby, which follows each new backup with stopped workloads."
                type: boolean
            type: object
          status:
            description: How far it is.
            properties:
              applied:
                default: false
                description: "Isthmus only: the objects are written, and only the start of the workloads is left."
                type: boolean
              backupName:
                description: "Isthmus only: the name of the backup that it restores, or has restored last."
                type: string
              backupPath:
                description: "Isthmus only: the ID of that backup's restic snapshot."
                type: string
              backupSchedule:
                description: "Isthmus only: the schedule that wrote that backup."
                type: string
              backupTimestamp:
                description: "Isthmus only: the time of the last backup that it has restored."
                nullable: true
                type: string
              committed:
                default: false
                description: "Isthmus only: the backup is chosen for good, and the workloads will be started."
                type: boolean
              finishTimestamp:
                description: When it ended.
                nullable: true
                type: string
              largeResourceEnabled:
                default: false
                description: Whether there are too many objects to list.
                type: boolean
              reason:
                description: The outcome in words.
                type: string
              resourceCount:
                description: The number of objects.
                format: int64
                type: integer
              resources:
                description: >-
                  The outcome for each object, failures first; only some if largeResourceEnabled
                  is true.
                items:
                  description: The outcome for one object.
                  properties:
                    group:
                      description: Its API group, or "core".
                      type: string
                    kind:
                      description: Its kind.
                      type: string
                    name:
                      description: Its name.
                      type: string
                    namespace:
                      description: Empty if it is cluster-scoped.
                      type: string
                    reason:
                      description: The outcome in words.
                      type: string
                    status:
                      description: The outcome.
                      enum:
                      - ""
                      - Pending
                      - InProgress
                      - Enabled
                      - EnabledWithErrors
                      - Failed
                      - PartialSuccess
                      - Retained
                      - Purged
                      - Successful
                      type: string
                    version:
                      description: Its API version.
                      type: string
                  type: object
                type: array
              restoredresourceCount:
                description: The number of those that were restored.
                format: int64
                type: integer
              stage:
                description: The step that it is at. A standby reaches Final only by its activation.
                enum:
                - ""
                - PreExecRule
                - PostExecRule
                - Volumes
                - Applications
                - Final
                type: string
              status:
                description: The outcome so far.
                enum:
                - ""
                - Pending
                - InProgress
                - Enabled
                - EnabledWithErrors
                - Failed
                - PartialSuccess
                - Retained
                - Purged
                - Successful
                type: string
              tookOver:
                default: false
                description: "Isthmus only: it has taken the backup set over, or has tried to."
                type: boolean
              totalSize:
                description: The size of its volumes in bytes.
                format: int64
                type: integer
              volumes:
                description: The outcome for each volume.
                items:
                  description: One volume of a restore.
                  properties:
                    persistentVolumeClaim:
                      description: Its claim.
                      type: string
                    reason:
                      description: The outcome in words.
                      type: string
                    restoreVolume:
                      description: The new PersistentVolume, and its volume in the storage cluster.
                      type: string
                    sourceNamespace:
                      description: The claim's namespace in the backup.
                      type: string
                    sourceVolume:
                      description: Its name in the backup.
                      type: string
                    status:
                      description: The outcome.
                      enum:
                      - ""
                      - Pending
                      - InProgress
                      - Enabled
                      - EnabledWithErrors
                      - Failed
                      - PartialSuccess
                      - Retained
                      - Purged
                      - Successful
                      type: string
                    totalSize:
                      description: Its size in bytes.
                      format: int64
                      type: integer
                  type: object
                type: array
              volumesFrom:
                description: "Isthmus only: the ID of the backup whose content all volumes have."
                type: string
            type: object
        title: ApplicationRestore
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusterpairs.stork.libopenstorage.org
spec:
  group: stork.libopenstorage.org
  names:
    kind: ClusterPair
    plural: clusterpairs
    singular: clusterpair
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.storageStatus
      name: Storage-Status
      type: string
    - jsonPath: .status.schedulerStatus
      name: Scheduler-Status
      type: string
    - jsonPath: .status.reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: The address and credentials of the Kubernetes cluster at the other site.
        properties:
          spec:
            description: How to reach it.
            properties:
              config:
                description: A kubeconfig with its credentials inline.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              options:
                additionalProperties:
                  type: string
                description: >-
                  Empty if both clusters use one storage cluster. Otherwise `token` is a peer
                  token of the other one, unless they are peers already.
                type: object
              platformOptions:
                description: Accepted and ignored.
                type: object
                x-kubernetes-preserve-unknown-fields: true
            type: object
          status:
            description: Whether it answers. The operator checks this every 10 s.
            properties:
              reason:
                description: "Isthmus only: what is wrong, and what to do."
                type: string
              remoteStorageId:
                description: The other storage cluster's ID; empty if both use the same.
                type: string
              schedulerStatus:
                description: Whether the other Kubernetes cluster answers and accepts the credentials.
                enum:
                - ""
                - Pending
                - Ready
                - Error
                - Degraded
                - Deleting
                - NotProvided
                type: string
              storageStatus:
                description: >-
                  Whether the two storage clusters reach each other; NotProvided if there is only
                  one.
                enum:
                - ""
                - Pending
                - Ready
                - Error
                - Degraded
                - Deleting
                - NotProvided
                type: string
            type: object
        title: ClusterPair
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: schedulepolicies.stork.libopenstorage.org
spec:
  group: stork.libopenstorage.org
  names:
    kind: SchedulePolicy
    plural: schedulepolicies
    singular: schedulepolicy
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .policy.interval.intervalMinutes
      name: Interval-Minutes
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: When schedules run, for use in any namespace.
        properties:
          policy:
            description: Any of the four may be set together.
            properties:
              daily:
                description: Once a day.
                nullable: true
                properties:
                  forceFullSnapshotDay:
                    description: Accepted and ignored.
                    type: string
                  options:
                    additionalProperties:
                      type: string
                    description: Accepted and ignored.
                    type: object
                  retain:
                    description: Finished runs to keep; 0 means 30.
                    format: int64
                    type: integer
                  time:
                    description: Such as 10:14PM, in the operator's time zone.
                    type: string
                type: object
              interval:
                description: Every so many minutes.
                nullable: true
                properties:
                  intervalMinutes:
                    description: At least 1.
                    format: int64
                    type: integer
                  options:
                    additionalProperties:
                      type: string
                    description: Accepted and ignored.
                    type: object
                  retain:
                    description: Finished runs to keep; 0 means 10.
                    format: int64
                    type: integer
                type: object
              monthly:
                description: Once a month.
                nullable: true
                properties:
                  date:
                    description: 1 to 31. A shorter month uses its last day.
                    format: int64
                    type: integer
                  options:
                    additionalProperties:
                      type: string
                    description: Accepted and ignored.
                    type: object
                  retain:
                    description: Finished runs to keep; 0 means 12.
                    format: int64
                    type: integer
                  time:
                    description: Such as 10:14PM, in the operator's time zone.
                    type: string
                type: object
              weekly:
                description: Once a week.
                nullable: true
                properties:
                  day:
                    description: Such as Sunday or Sun.
                    type: string
                  options:
                    additionalProperties:
                      type: string
                    description: Accepted and ignored.
                    type: object
                  retain:
                    description: Finished runs to keep; 0 means 7.
                    format: int64
                    type: integer
                  time:
                    description: Such as 10:14PM, in the operator's time zone.
                    type: string
                type: object
            type: object
        title: SchedulePolicy
        type: object
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: namespacedschedulepolicies.stork.libopenstorage.org
spec:
  group: stork.libopenstorage.org
  names:
    kind: NamespacedSchedulePolicy
    plural: namespacedschedulepolicies
    singular: namespacedschedulepolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .policy.interval.intervalMinutes
      name: Interval-Minutes
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          When schedules in this namespace run. It hides a SchedulePolicy of the same
          name.
        properties:
          policy:
            description: Any of the four may be set together.
            properties:
              daily:
                description: Once a day.
                nullable: true
                properties:
                  forceFullSnapshotDay:
                    description: Accepted and ignored.
                    type: string
                  options:
                    additionalProperties:
                      type: string
                    description: Accepted and ignored.
                    type: object
                  retain:
                    description: Finished runs to keep; 0 means 30.
                    format: int64
                    type: integer
                  time:
                    description: Such as 10:14PM, in the operator's time zone.
                    type: string
                type: object
              interval:
                description: Every so many minutes.
                nullable: true
                properties:
                  intervalMinutes:
                    description: At least 1.
                    format: int64
                    type: integer
                  options:
                    additionalProperties:
                      type: string
                    description: Accepted and ignored.
                    type: object
                  retain:
                    description: Finished runs to keep; 0 means 10.
                    format: int64
                    type: integer
                type: object
              monthly:
                description: Once a month.
                nullable: true
                properties:
                  date:
                    description: 1 to 31. A shorter month uses its last day.
                    format: int64
                    type: integer
                  options:
                    additionalProperties:
                      type: string
                    description: Accepted and ignored.
                    type: object
                  retain:
                    description: Finished runs to keep; 0 means 12.
                    format: int64
                    type: integer
                  time:
                    description: Such as 10:14PM, in the operator's time zone.
                    type: string
                type: object
              weekly:
                description: Once a week.
                nullable: true
                properties:
                  day:
                    description: Such as Sunday or Sun.
                    type: string
                  options:
                    additionalProperties:
                      type: string
                    description: Accepted and ignored.
                    type: object
                  retain:
                    description: Finished runs to keep; 0 means 7.
                    format: int64
                    type: integer
                  time:
                    description: Such as 10:14PM, in the operator's time zone.
                    type: string
                type: object
            type: object
        title: NamespacedSchedulePolicy
        type: object
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: migrationschedules.stork.libopenstorage.org
spec:
  group: stork.libopenstorage.org
  names:
    kind: MigrationSchedule
    plural: migrationschedules
    singular: migrationschedule
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.schedulePolicyName
      name: PolicyName
      type: string
    - jsonPath: .spec.template.spec.clusterPair
      name: ClusterPair
      type: string
    - jsonPath: .spec.suspend
      name: Suspend
      type: boolean
    - jsonPath: .status.reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Keeps the paired cluster's copy of an application up to date.
        properties:
          spec:
            description: What to copy, and when.
            properties:
              autoSuspend:
                default: false
                description: Suspends the schedule once the applications run at the destination.
                type: boolean
              postFailover:
                description: "Isthmus only: what to call after a failover or failback, to move users' traffic."
                nullable: true
                properties:
                  command:
                    description: >-
                      A program and its arguments, in which {site} becomes the site's name. The
                      operator needs --allow-hook PROGRAM.
                    items:
                      type: string
                    type: array
                  url:
                    description: >-
                      Gets a POST with the site's name in a JSON body. {site} in the URL becomes that
                      name, too.
                    type: string
                type: object
              schedulePolicyName:
                description: >-
                  A NamespacedSchedulePolicy or a SchedulePolicy. If empty,
                  default-migration-policy.
                type: string
              suspend:
                default: false
                description: Starts no more migrations.
                type: boolean
              template:
                description: What each migration looks like.
                properties:
                  spec:
                    description: What to copy.
                    properties:
                      adminClusterPair:
                        description: A ClusterPair in the admin namespace, used for cluster-scoped objects.
                        type: string
                      clusterPair:
                        description: A ClusterPair in this namespace.
                        type: string
                      excludeResourceTypes:
                        description: Kinds to leave out.
                        items:
                          type: string
                        type: array
                      excludeSelectors:
                        additionalProperties:
                          type: string
                        description: No objects with any of these labels.
                        type: object
                      ignoreOwnerReferencesCheck:
                        default: false
                        description: Also copies objects whose owner is copied.
                        type: boolean
                      includeCustomResources:
                        description: "Isthmus only: also copies the custom kinds that no registration names. Nothing stops them, so they run in both clusters."
                        type: boolean
                      includeNetworkPolicyWithCIDR:
                        default: false
                        description: Also copies NetworkPolicies that name address ranges.
                        type: boolean
                      includeOptionalResourceTypes:
                        description: "Kinds that are copied only on request: Job."
                        items:
                          type: string
                        type: array
                      includeResources:
                        default: true
                        description: If false, only volumes and claims are copied.
                        type: boolean
                      includeVolumes:
                        default: true
                        description: "For a synchronous pair: fails the migration unless each volume is in sync. An asynchronous pair always copies the volumes."
                        type: boolean
                      namespaceSelectors:
                        additionalProperties:
                          type: string
                        description: Also the namespaces that have any of these labels.
                        type: object
                      namespaces:
                        description: The namespaces to copy. Outside the admin namespace, only this one.
                        items:
                          type: string
                        type: array
                      postExecRule:
                        description: >-
                          A Rule in this namespace that runs afterwards, also if the preExecRule has
                          failed.
                        type: string
                      preExecRule:
                        description: >-
                          A Rule in this namespace that runs before the volumes are checked, or their
                          point is cut.
                        type: string
                      purgeDeletedResources:
                        default: false
                        description: Deletes earlier copies of objects that the source no longer has.
                        type: boolean
                      selectors:
                        additionalProperties:
                          type: string
                        description: Only objects with all of these labels.
                        type: object
                      skipDeletedNamespaces:
                        default: true
                        description: If false, a missing namespace fails the migration.
                        type: boolean
                      skipServiceUpdate:
                        default: false
                        description: Copies Services with their addresses.
                        type: boolean
                      startApplications:
                        default: false
                        description: If false, workloads arrive stopped.
                        type: boolean
                      transformSpecs:
                        description: "Not supported: a migration that sets it fails."
                        items:
                          type: string
                        type: array
                    type: object
                type: object
            type: object
          status:
            description: The runs that are kept.
            properties:
              action:
                description: "Isthmus only, on the static copy: the uid of the newest Action. Older ones may change nothing more."
                type: string
              applicationActivated:
                default: false
                description: "On the static copy: the applications run at the destination."
                type: boolean
              failedOver:
                description: "Isthmus only: the namespaces that have failed over, and not yet back."
                items:
                  type: string
                type: array
              far:
                description: Isthmus only, on the static copy of an asynchronous pair.
                nullable: true
                properties:
                  arrived:
                    description: The numbers of the points that this cluster's storage has.
                    items:
                      format: int64
                      type: integer
                    type: array
                  covered:
                    description: "While the applications run here: the volumes that the protection has been told of."
                    items:
                      type: string
                    type: array
                  cutFor:
                    description: "While the applications run here: the uid of the last action for which a point was cut."
                    type: string
                  earlier:
                    description: "If the application has lost its last volume: the points from before."
                    nullable: true
                    properties:
                      points:
                        description: Oldest first.
                        items:
                          description: The volumes and objects of an application at one time.
                          properties:
                            number:
                              description: Its number in the protection; 0 if the application has no volumes.
                              format: int64
                              type: integer
                            objects:
                              description: "The hash of its objects, which Secrets hold. Empty if none were kept: then the objects in this cluster count."
                              type: string
                            parts:
                              description: The number of those Secrets.
                              format: int64
                              type: integer
                            timestamp:
                              description: When it was cut.
                              type: string
                          type: object
                        type: array
                      protection:
                        description: The protection that has them.
                        type: string
                    type: object
                  hasAllWrites:
                    description: >-
                      Whether it has every write without serving them, as after a failback that the
                      source did not finish.
                    type: boolean
                  intervalSeconds:
                    description: The time between two migrations.
                    format: int64
                    type: integer
                  points:
                    description: >-
                      The points whose objects are kept here, oldest first. The newest ones may not
                      have arrived yet.
                    items:
                      description: The volumes and objects of an application at one time.
                      properties:
                        number:
                          description: Its number in the protection; 0 if the application has no volumes.
                          format: int64
                          type: integer
                        objects:
                          description: "The hash of its objects, which Secrets hold. Empty if none were kept: then the objects in this cluster count."
                          type: string
                        parts:
                          description: The number of those Secrets.
                          format: int64
                          type: integer
                        timestamp:
                          description: When it was cut.
                          type: string
                      type: object
                    type: array
                  protection:
                    description: The protection of the volumes; empty if the application has none.
                    type: string
                  serves:
                    description: Whether this cluster's storage serves the volumes.
                    type: boolean
                  sourceIsUnreachable:
                    default: false
                    description: Whether this cluster's storage can't reach the source's.
                    type: boolean
                  usable:
                    description: The point that a failover without the source goes back to.
                    nullable: true
                    properties:
                      number:
                        description: Its number in the protection; 0 if the application has no volumes.
                        format: int64
                        type: integer
                      objects:
                        description: "The hash of its objects, which Secrets hold. Empty if none were kept: then the objects in this cluster count."
                        type: string
                      parts:
                        description: The number of those Secrets.
                        format: int64
                        type: integer
                      timestamp:
                        description: When it was cut.
                        type: string
                    type: object
                type: object
              items:
                additionalProperties:
                  items:
                    description: One migration or backup of a schedule.
                    properties:
                      creationTimestamp:
                        description: When it started.
                        nullable: true
                        type: string
                      finishTimestamp:
                        description: When it ended.
                        nullable: true
                        type: string
                      name:
                        description: The name of its object.
                        type: string
                      status:
                        description: The outcome so far.
                        enum:
                        - ""
                        - Pending
                        - InProgress
                        - Failed
                        - PartialSuccess
                        - Successful
                        - Purged
                        type: string
                    type: object
                  type: array
                description: Oldest first, under Interval, Daily, Weekly and Monthly.
                type: object
              reason:
                description: "Isthmus only: what is wrong, and what to do."
                type: string
            type: object
        title: MigrationSchedule
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: migrations.stork.libopenstorage.org
spec:
  group: stork.libopenstorage.org
  names:
    kind: Migration
    plural: migrations
    singular: migration
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterPair
      name: ClusterPair
      type: string
    - jsonPath: .status.stage
      name: Stage
      type: string
    - jsonPath: .status.status
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Copies the objects of some namespaces to the paired cluster, once.
        properties:
          spec:
            description: What to copy.
            properties:
              adminClusterPair:
                description: A ClusterPair in the admin namespace, used for cluster-scoped objects.
                type: string
              clusterPair:
                description: A ClusterPair in this namespace.
                type: string
              excludeResourceTypes:
                description: Kinds to leave out.
                items:
                  type: string
                type: array
              excludeSelectors:
                additionalProperties:
                  type: string
                description: No objects with any of these labels.
                type: object
              ignoreOwnerReferencesCheck:
                default: false
                description: Also copies objects whose owner is copied.
                type: boolean
              includeCustomResources:
                description: "Isthmus only: also copies the custom kinds that no registration names. Nothing stops them, so they run in both clusters."
                type: boolean
              includeNetworkPolicyWithCIDR:
                default: false
                description: Also copies NetworkPolicies that name address ranges.
                type: boolean
              includeOptionalResourceTypes:
                description: "Kinds that are copied only on request: Job."
                items:
                  type: string
                type: array
              includeResources:
                default: true
                description: If false, only volumes and claims are copied.
                type: boolean
              includeVolumes:
                default: true
                description: "For a synchronous pair: fails the migration unless each volume is in sync. An asynchronous pair always copies the volumes."
                type: boolean
              namespaceSelectors:
                additionalProperties:
                  type: string
                description: Also the namespaces that have any of these labels.
                type: object
              namespaces:
                description: The namespaces to copy. Outside the admin namespace, only this one.
                items:
                  type: string
                type: array
              postExecRule:
                description: >-
                  A Rule in this namespace that runs afterwards, also if the preExecRule has
                  failed.
                type: string
              preExecRule:
                description: >-
                  A Rule in this namespace that runs before the volumes are checked, or their
                  point is cut.
                type: string
              purgeDeletedResources:
                default: false
                description: Deletes earlier copies of objects that the source no longer has.
                type: boolean
              selectors:
                additionalProperties:
                  type: string
                description: Only objects with all of these labels.
                type: object
              skipDeletedNamespaces:
                default: true
                description: If false, a missing namespace fails the migration.
                type: boolean
              skipServiceUpdate:
                default: false
                description: Copies Services with their addresses.
                type: boolean
              startApplications:
                default: false
                description: If false, workloads arrive stopped.
                type: boolean
              transformSpecs:
                description: "Not supported: a migration that sets it fails."
                items:
                  type: string
                type: array
            type: object
          status:
            description: How far it is.
            properties:
              finishTimestamp:
                description: When it ended.
                nullable: true
                type: string
              leftOut:
                description: "Isthmus only: the objects that were not copied."
                items:
                  description: An object that was not copied.
                  properties:
                    group:
                      description: Its API group, or "core".
                      type: string
                    kind:
                      description: Its kind.
                      type: string
                    name:
                      description: Its name, or * for all objects of its kind.
                      type: string
                    namespace:
                      description: Empty if it is cluster-scoped.
                      type: string
                    reason:
                      description: Why, and how to have it copied.
                      type: string
                  type: object
                type: array
              reason:
                description: "Isthmus only: why it failed, and what to do."
                type: string
              resourceMigrationFinishTimestamp:
                description: When the objects were copied.
                nullable: true
                type: string
              resources:
                description: The outcome for each object.
                items:
                  description: The outcome for one object.
                  properties:
                    group:
                      description: Its API group, or "core".
                      type: string
                    kind:
                      description: Its kind.
                      type: string
                    name:
                      description: Its name.
                      type: string
                    namespace:
                      description: Empty if it is cluster-scoped.
                      type: string
                    reason:
                      description: The outcome in words.
                      type: string
                    status:
                      description: The outcome.
                      enum:
                      - ""
                      - Pending
                      - InProgress
                      - Failed
                      - PartialSuccess
                      - Successful
                      - Purged
                      type: string
                    transformedBy:
                      description: Always empty.
                      type: string
                    version:
                      description: Its API version.
                      type: string
                  type: object
                type: array
              stage:
                description: The step that it is at.
                enum:
                - ""
                - PreExecRule
                - PostExecRule
                - Volumes
                - Applications
                - Final
                type: string
              status:
                description: The outcome so far.
                enum:
                - ""
                - Pending
                - InProgress
                - Failed
                - PartialSuccess
                - Successful
                - Purged
                type: string
              summary:
                description: Totals.
                nullable: true
                properties:
                  elapsedTimeForResourceMigration:
                    description: Such as 5m0s.
                    type: string
                  elapsedTimeForVolumeMigration:
                    description: Such as 5m0s.
                    type: string
                  numOfMigratedResources:
                    description: Objects copied.
                    format: int64
                    type: integer
                  numOfMigratedVolumes:
                    description: Volumes in sync.
                    format: int64
                    type: integer
                  totalBytesMigrated:
                    description: >-
                      The bytes that crossed the link to an asynchronous pair; 0 for a synchronous
                      one.
                    format: int64
                    type: integer
                  totalNumberOfResources:
                    description: Objects found.
                    format: int64
                    type: integer
                  totalNumberOfVolumes:
                    description: Volumes checked.
                    format: int64
                    type: integer
                type: object
              volumeMigrationFinishTimestamp:
                description: When the volumes were checked.
                nullable: true
                type: string
              volumes:
                description: The outcome for each volume.
                items:
                  description: The outcome for one volume.
                  properties:
                    bytesTotal:
                      description: Always 0.
                      format: int64
                      type: integer
                    namespace:
                      description: The claim's namespace.
                      type: string
                    persistentVolumeClaim:
                      description: Its claim.
                      type: string
                    reason:
                      description: The outcome in words.
                      type: string
                    status:
                      description: The outcome.
                      enum:
                      - ""
                      - Pending
                      - InProgress
                      - Failed
                      - PartialSuccess
                      - Successful
                      - Purged
                      type: string
                    volume:
                      description: Its PersistentVolume.
                      type: string
                  type: object
                type: array
            type: object
        title: Migration
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: actions.stork.libopenstorage.org
spec:
  group: stork.libopenstorage.org
  names:
    kind: Action
    plural: actions
    singular: action
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.actionType
      name: Type
      type: string
    - jsonPath: .status.stage
      name: Stage
      type: string
    - jsonPath: .status.status
      name: Status
      type: string
    - jsonPath: .status.reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Moves the applications of a MigrationSchedule to the destination, or back.
        properties:
          spec:
            description: Which way, and what.
            properties:
              actionParameter:
                description: What.
                properties:
                  failbackParameter:
                    description: For a failback.
                    properties:
                      failbackNamespaces:
                        description: Some of the namespaces that failed over; if empty, all.
                        items:
                          type: string
                        type: array
                      migrationScheduleReference:
                        description: A MigrationSchedule in this namespace.
                        type: string
                    type: object
                  failoverParameter:
                    description: For a failover.
                    properties:
                      failoverNamespaces:
                        description: Some of the schedule's namespaces; if empty, all.
                        items:
                          type: string
                        type: array
                      migrationScheduleReference:
                        description: A MigrationSchedule in this namespace.
                        type: string
                      point:
                        description: "Isthmus only, for an asynchronous pair: goes back to this point, even if the source is alive."
                        format: int64
                        nullable: true
                        type: integer
                      skipSourceOperations:
                        default: false
                        description: >-
                          Does not wait for the source to stop its applications. Its cluster domain is
                          still deactivated.
                        type: boolean
                      testNamespace:
                        description: "Isthmus only, for a testFailover: the new namespace. With several namespaces, it is the prefix of their names."
                        type: string
                    type: object
                type: object
              actionType:
                description: Which way.
                enum:
                - failover
                - failback
                - nearsyncFailover
                - testFailover
                type: string
            required:
            - actionType
            type: object
          status:
            description: How far it is.
            properties:
              finishTimestamp:
                description: When it ended.
                nullable: true
                type: string
              notReady:
                description: "Isthmus only: the workloads that were not Ready in time."
                type: string
              progress:
                description: "Isthmus only: what the operators of the two clusters have agreed on."
                nullable: true
                properties:
                  deactivated:
                    default: false
                    description: >-
                      This action deactivated the source's cluster domain, so undoing it activates
                      the domain.
                    type: boolean
                  destinationDomain:
                    description: The destination's cluster domain.
                    type: string
                  failure:
                    description: Why the action is being undone.
                    type: string
                  far:
                    description: Only for an asynchronous pair.
                    nullable: true
                    properties:
                      point:
                        description: >-
                          The point that the volumes go back to; absent for a relocation, which loses
                          nothing.
                        format: int64
                        nullable: true
                        type: integer
                      protection:
                        description: The protection of the volumes; empty if the application has none.
                        type: string
                    type: object
                  fence:
                    description: The proof that the source's cluster domain serves no more.
                    type: string
                  keepsCopies:
                    description: >-
                      Applications have run at the destination, so no last migration replaces its
                      objects.
                    type: boolean
                  namespaces:
                    description: The namespaces that move.
                    items:
                      type: string
                    type: array
                  schedule:
                    description: The schedule that failed over, or is to.
                    type: string
                  sourceBeat:
                    description: Rises while the source's operator works on this action.
                    format: int64
                    type: integer
                  sourceDomain:
                    description: The source's cluster domain.
                    type: string
                  sourceIsDown:
                    default: false
                    description: >-
                      The source's storage served nothing when the failover began, so there is no
                      going back to it.
                    type: boolean
                  warnings:
                    description: Warnings that the action shows once it has succeeded.
                    items:
                      type: string
                    type: array
                  withoutSource:
                    default: false
                    description: The destination has gone on without the source's operator.
                    type: boolean
                type: object
              readyTimestamp:
                description: "Isthmus only: when all the started workloads were Ready."
                nullable: true
                type: string
              reason:
                description: What it waits for, or why it failed.
                type: string
              stage:
                description: The step that it is at.
                enum:
                - ""
                - ScaleDownSource
                - ActivateSource
                - ScaleDownDestination
                - WaitAfterScaleDown
                - LastMileMigration
                - DeactivateSource
                - ScaleUpDestination
                - ScaleUpSource
                - PostFailover
                - Final
                type: string
              status:
                description: The outcome so far.
                enum:
                - ""
                - Scheduled
                - In-Progress
                - Failed
                - Successful
                - RollbackSuccessful
                - RollbackFailed
                type: string
              summary:
                description: The outcome for each namespace.
                nullable: true
                properties:
                  failbackSummary:
                    description: Of a failback.
                    items:
                      description: The outcome for one namespace.
                      properties:
                        namespace:
                          description: Its name.
                          type: string
                        reason:
                          description: The outcome in words.
                          type: string
                        status:
                          description: The outcome.
                          enum:
                          - ""
                          - Scheduled
                          - In-Progress
                          - Failed
                          - Successful
                          - RollbackSuccessful
                          - RollbackFailed
                          type: string
                      type: object
                    type: array
                  failoverSummary:
                    description: Of a failover.
                    items:
                      description: The outcome for one namespace.
                      properties:
                        namespace:
                          description: Its name.
                          type: string
                        reason:
                          description: The outcome in words.
                          type: string
                        status:
                          description: The outcome.
                          enum:
                          - ""
                          - Scheduled
                          - In-Progress
                          - Failed
                          - Successful
                          - RollbackSuccessful
                          - RollbackFailed
                          type: string
                      type: object
                    type: array
                type: object
            type: object
        title: Action
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusterdomainsstatuses.stork.libopenstorage.org
spec:
  group: stork.libopenstorage.org
  names:
    kind: ClusterDomainsStatus
    plural: clusterdomainsstatuses
    shortNames:
    - cds
    singular: clusterdomainsstatus
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.localDomain
      name: Local-Domain
      type: string
    - jsonPath: .status.active
      name: Active
      type: string
    - jsonPath: .status.inactive
      name: Inactive
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: The storage cluster's domains. The operator keeps it up to date.
        properties:
          status:
            description: How they stand.
            properties:
              active:
                description: "Isthmus only: the active domains in one line, for tables."
                type: string
              clusterDomainInfos:
                description: Each domain.
                items:
                  description: How one domain stands.
                  properties:
                    name:
                      description: Its name.
                      type: string
                    state:
                      description: "Active or Inactive. While it changes: Activating or Deactivating."
                      type: string
                    syncStatus:
                      description: InSync, SyncInProgress, NotInSync or SyncStatusUnknown.
                      type: string
                  type: object
                type: array
              inactive:
                description: "Isthmus only: the inactive domains in one line, for tables."
                type: string
              localDomain:
                description: The domain that this Kubernetes cluster runs in.
                type: string
              reason:
                description: "Isthmus only: why this may be out of date."
                type: string
            type: object
        title: ClusterDomainsStatus
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusterdomainupdates.stork.libopenstorage.org
spec:
  group: stork.libopenstorage.org
  names:
    kind: ClusterDomainUpdate
    plural: clusterdomainupdates
    shortNames:
    - cdu
    singular: clusterdomainupdate
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterdomain
      name: ClusterDomain
      type: string
    - jsonPath: .spec.active
      name: Active
      type: boolean
    - jsonPath: .status.status
      name: Status
      type: string
    - jsonPath: .status.reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Activates or deactivates a cluster domain, once.
        properties:
          spec:
            description: Which domain, and which way.
            properties:
              active:
                description: True activates it, false deactivates it.
                type: boolean
              clusterdomain:
                description: The domain's name.
                type: string
            required:
            - active
            - clusterdomain
            type: object
          status:
            description: How far it is.
            properties:
              reason:
                description: What it waits for, or why it failed.
                type: string
              status:
                description: The outcome so far.
                enum:
                - ""
                - Pending
                - Failed
                - Successful
                type: string
            type: object
        title: ClusterDomainUpdate
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: applicationregistrations.stork.libopenstorage.org
spec:
  group: stork.libopenstorage.org
  names:
    kind: ApplicationRegistration
    plural: applicationregistrations
    singular: applicationregistration
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Makes migrations copy the objects of custom kinds.
        properties:
          resources:
            description: The kinds.
            items:
              description: One custom kind.
              properties:
                customSuspendOptions:
                  description: More fields that stop it.
                  items:
                    description: A field that stops an object's pods.
                    properties:
                      path:
                        description: >-
                          Such as spec.replicas or metadata.annotations.example.com/asleep. If empty,
                          there is no such field.
                        type: string
                      type:
                        description: int, bool or string.
                        type: string
                      value:
                        description: >-
                          The value that stops it. An int stops at 0, and a bool at true unless this says
                          false.
                        type: string
                    type: object
                  type: array
                group:
                  description: Its API group.
                  type: string
                keepStatus:
                  default: false
                  description: Copies the status, too.
                  type: boolean
                kind:
                  description: Its kind.
                  type: string
                podsPath:
                  description: Accepted and ignored.
                  type: string
                stashStrategy:
                  description: Accepted and ignored.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                suspendOptions:
                  description: The field that stops it.
                  properties:
                    path:
                      description: >-
                        Such as spec.replicas or metadata.annotations.example.com/asleep. If empty,
                        there is no such field.
                      type: string
                    type:
                      description: int, bool or string.
                      type: string
                    value:
                      description: >-
                        The value that stops it. An int stops at 0, and a bool at true unless this says
                        false.
                      type: string
                  type: object
                version:
                  description: Its API version.
                  type: string
              type: object
            type: array
        title: ApplicationRegistration
        type: object
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: rules.stork.libopenstorage.org
spec:
  group: stork.libopenstorage.org
  names:
    kind: Rule
    plural: rules
    singular: rule
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Commands that run in pods. A migration names it as its preExecRule or
          postExecRule.
        properties:
          rules:
            description: The commands for each set of pods, in order.
            items:
              description: The commands for one set of pods.
              properties:
                actions:
                  description: The commands, in order.
                  items:
                    description: One command.
                    properties:
                      background:
                        default: false
                        description: >-
                          Keeps the command running until the volumes are done. It must call ${WAIT_CMD}.
                          Only in a preExecRule.
                        type: boolean
                      runInSinglePod:
                        default: false
                        description: Runs it only in the first selected pod of each namespace, by name.
                        type: boolean
                      type:
                        description: Must be "command".
                        type: string
                      value:
                        description: The command, for sh -c.
                        type: string
                    type: object
                  type: array
                container:
                  description: The container. By default, the one that kubectl exec would use.
                  type: string
                podSelector:
                  additionalProperties:
                    type: string
                  description: >-
                    Selects the running pods that have all of these labels. If empty, it selects
                    every running pod.
                  type: object
              type: object
            type: array
        title: Rule
        type: object
    served: true
    storage: true
