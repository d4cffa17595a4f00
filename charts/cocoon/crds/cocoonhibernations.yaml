# The schema and rules. Nothing in here needs more than Kubernetes 1.29.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: cocoonhibernations.cocoonset.cocoonstack.io
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: cocoonset.cocoonstack.io
  scope: Namespaced
  names:
    kind: CocoonHibernation
    listKind: CocoonHibernationList
    plural: cocoonhibernations
    singular: cocoonhibernation
    shortNames:
    - ch
    - cocoonhibernations
    categories:
    - cocoon
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Pod
      type: string
      jsonPath: '.spec.podRef.name'
    - name: Desire
      type: string
      jsonPath: '.spec.desire'
    - name: Phase
      type: string
      jsonPath: '.status.phase'
    - name: Age
      type: date
      jsonPath: '.metadata.creationTimestamp'
    schema:
      openAPIV3Schema:
        description: >-
          Hibernates or resumes the VM of one pod, independently of its CocoonSet. It must have the name of the pod
          (admission policy). See docs/reference/sets.md#hibernating-one-pod.
        type: object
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
              The pod and the desired state of its VM.
            type: object
            required:
            - podRef
            - desire
            properties:
              podRef:
                description: >-
                  The pod whose VM is hibernated, in the same namespace. Immutable.
                type: object
                required:
                - name
                properties:
                  name:
                    description: >-
                      Name of the pod.
                    type: string
                    minLength: 1
                x-kubernetes-validations:
                - rule: 'self == oldSelf'
                  message: spec.podRef is immutable
              desire:
                description: >-
                  Hibernate saves the VM to the registry and stops it; Wake resumes it. Can be changed at any time.
                type: string
                enum:
                - Hibernate
                - Wake
          status:
            description: >-
              The observed state, written by the operator.
            type: object
            properties:
              observedGeneration:
                description: >-
                  The generation of the object that this status was computed for.
                type: integer
                format: int64
              phase:
                description: >-
                  Progress towards spec.desire.
                type: string
                enum:
                - Pending
                - Hibernating
                - Hibernated
                - Waking
                - Active
                - Failed
              vmName:
                description: >-
                  Name of the VM. Its snapshot is deleted with this object.
                type: string
              conditions:
                description: >-
                  Ready, with the reason Done, Pending, Failed, RegistryRequired or ReconcileFailed.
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
