# docs/internals/snapshot-record.md has the rules. Nothing in here needs more than Kubernetes 1.29.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: cocoonsnapshots.cocoonset.cocoonstack.io
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: cocoonset.cocoonstack.io
  scope: Namespaced
  names:
    kind: CocoonSnapshot
    listKind: CocoonSnapshotList
    plural: cocoonsnapshots
    singular: cocoonsnapshot
    shortNames:
    - csnap
    categories:
    - cocoon
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Source
      type: string
      jsonPath: '.spec.source.name'
    - name: ReadyToUse
      type: boolean
      jsonPath: '.status.readyToUse'
    - name: Phase
      type: string
      jsonPath: '.status.phase'
    - name: Bytes
      type: integer
      jsonPath: '.status.storedBytes'
    - name: Age
      type: date
      jsonPath: '.metadata.creationTimestamp'
    schema:
      openAPIV3Schema:
        description: >-
          A named snapshot of one VM, or of all VMs of a CocoonSet. It outlives its source, and deleting it frees its
          storage. See docs/reference/snapshots.md#named-snapshots.
        type: object
        required:
        - spec
        properties:
          apiVersion:
            description: >-
              API version of the object.
            type: string
          kind:
            description: >-
              Kind of the object.
            type: string
          metadata:
            type: object
          spec:
            description: >-
              What to capture, and for how long to keep it.
            type: object
            required:
            - source
            properties:
              source:
                description: >-
                  A pod, or a CocoonSet with all its VMs, in the same namespace. Immutable.
                type: object
                required:
                - kind
                - name
                x-kubernetes-validations:
                - rule: 'self == oldSelf'
                  message: spec.source is immutable
                properties:
                  kind:
                    description: >-
                      Kind of the source. Latest is the tag latest of the set with that name, which may have been deleted.
                    type: string
                    enum:
                    - Pod
                    - CocoonSet
                    - Latest
                  name:
                    description: >-
                      Name of the source.
                    type: string
                    minLength: 1
                    maxLength: 253
                    pattern: '^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$'
              allowLocalCapture:
                description: >-
                  Forks may start from the host's capture of a single running guest, which is uploaded only when that is
                  needed. It has an effect only with the annotation client.cocoonstack.io/for-fork. See
                  docs/reference/snapshots.md#forks-from-a-local-capture.
                type: boolean
              ttlSecondsAfterFinished:
                description: >-
                  The snapshot is deleted so many seconds after it became ready or failed, or until then after its local
                  capture. Without it, it stays.
                type: integer
                format: int32
                minimum: 0
          status:
            description: >-
              The observed state, written by the operator.
            type: object
            properties:
              phase:
                description: >-
                  Ready and Failed are final.
                type: string
                enum:
                - Pending
                - Ready
                - Failed
              readyToUse:
                description: >-
                  True when every VM is in the registry.
                type: boolean
              creationTime:
                description: >-
                  When the first of its guests was saved.
                type: string
                format: date-time
              completionTime:
                description: >-
                  When it became ready or failed.
                type: string
                format: date-time
              withdrawalTime:
                description: >-
                  When a request to a node or a copy was last abandoned, as after a timeout, a failure or a deletion.
                type: string
                format: date-time
              storedBytes:
                description: >-
                  Size of the layers of all its VMs, including those that other snapshots share.
                type: integer
                format: int64
              uploadedBytes:
                description: >-
                  Size of the layers that were uploaded for it.
                type: integer
                format: int64
              tag:
                description: >-
                  Its tag in the repository of each VM.
                type: string
              setName:
                description: >-
                  The CocoonSet that the VMs belonged to.
                type: string
              localCapture:
                description: >-
                  Set once a node has the capture that spec.allowLocalCapture allows. Forks can start from then on, but
                  the snapshot is durable only when it is Ready.
                type: object
                properties:
                  nodeName:
                    description: >-
                      The node that has it.
                    type: string
                  id:
                    description: >-
                      Id of its local snapshot on that node.
                    type: string
                  guestSize:
                    description: >-
                      Bytes of memory and number of vCPUs of the guest, separated by a slash.
                    type: string
                  encrypted:
                    description: >-
                      True if the node encrypts its upload.
                    type: boolean
                  uploadRequested:
                    description: >-
                      True while the node is asked to upload it, and after it has.
                    type: boolean
                  creationTime:
                    description: >-
                      When the operator recorded it.
                    type: string
                    format: date-time
              hadClaimVariables:
                description: >-
                  True if its set had a claim with env or envFrom, whose values may be in the snapshot.
                type: boolean
              forkTemplate:
                description: >-
                  The metadata and spec of a CocoonSet that is a fork of this snapshot, with the labels, variables and
                  restrictions of its source. Only the temporary snapshot for a fork of a live set has its time limit and labels.
                  Only snapshots that users create have this field, and only if it is at most 384 KiB. See
                  docs/reference/snapshots.md#what-a-fork-inherits.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              setSpec:
                description: >-
                  The spec of its set. Only snapshots that users create have it.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              members:
                description: >-
                  Its VMs, in the order in which they are captured.
                type: array
                maxItems: 256
                items:
                  type: object
                  properties:
                    podName:
                      description: >-
                        The pod of the VM.
                      type: string
                    vmName:
                      description: >-
                        Name of the VM, and of its repository in the registry.
                      type: string
                    podUID:
                      description: >-
                        UID of the pod whose guest is captured.
                      type: string
                    vmID:
                      description: >-
                        Id of the VM that is captured while it runs.
                      type: string
                    sourceDigest:
                      description: >-
                        Digest of the hibernate manifest that the operator has chosen to copy.
                      type: string
                    state:
                      description: >-
                        Requested means that the node is asked to capture the running guest.
                      type: string
                      enum:
                      - Pending
                      - Requested
                      - Ready
                    digest:
                      description: >-
                        Digest of the manifest. While the member is Pending, of the one that is being copied.
                      type: string
                    image:
                      description: >-
                        Image that the guest was made from.
                      type: string
                    backend:
                      description: >-
                        Hypervisor of the guest.
                      type: string
                    os:
                      description: >-
                        Operating system of the guest.
                      type: string
                    snapshotCompatibilityClass:
                      description: >-
                        CPU class that the guest needs.
                      type: string
                    storedBytes:
                      description: >-
                        Size of all layers, including those that other snapshots share.
                      type: integer
                      format: int64
                    uploadedBytes:
                      description: >-
                        Size of the layers that were uploaded for it.
                      type: integer
                      format: int64
                    creationTime:
                      description: >-
                        When the guest was saved.
                      type: string
                      format: date-time
              conditions:
                description: >-
                  Ready is true when every VM is in the registry. See docs/reference/conditions.md#cocoonsnapshot.
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - lastTransitionTime
                  properties:
                    type:
                      description: >-
                        Type of the condition.
                      type: string
                      maxLength: 316
                      pattern: '^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$'
                    status:
                      description: >-
                        True, False or Unknown.
                      type: string
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                    reason:
                      description: >-
                        Machine-readable reason, in CamelCase.
                      type: string
                      minLength: 1
                      maxLength: 1024
                      pattern: '^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$'
                    message:
                      description: >-
                        Human-readable details. May be empty.
                      type: string
                      maxLength: 32768
                    lastTransitionTime:
                      description: >-
                        When the status last changed.
                      type: string
                      format: date-time
                    observedGeneration:
                      description: >-
                        The generation of the object that the condition was computed for.
                      type: integer
                      format: int64
                      minimum: 0
