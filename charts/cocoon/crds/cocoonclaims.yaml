# Nothing in here needs more than Kubernetes 1.29.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: cocoonclaims.cocoonset.cocoonstack.io
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: cocoonset.cocoonstack.io
  scope: Namespaced
  names:
    kind: CocoonClaim
    listKind: CocoonClaimList
    plural: cocoonclaims
    singular: cocoonclaim
    shortNames: [cclaim]
    categories: [cocoon]
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - {name: Pool, type: string, jsonPath: '.spec.poolRef.name'}
    - {name: Set, type: string, jsonPath: '.status.setName'}
    - {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
    - {name: Reason, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason'}
    - {name: Age, type: date, jsonPath: '.metadata.creationTimestamp'}
    - {name: Created-By, type: string, priority: 1, jsonPath: '.status.summary.createdBy'}
    - {name: CPUs, type: integer, priority: 1, jsonPath: '.status.summary.cpus'}
    - {name: Memory, type: string, priority: 1, jsonPath: '.status.summary.memory'}
    - {name: Last-Use, type: date, priority: 1, jsonPath: '.status.summary.lastUse'}
    - {name: End, type: string, priority: 1, jsonPath: '.status.summary.end'}
    schema:
      openAPIV3Schema:
        description: >-
          Takes one CocoonSet from a CocoonPool. Deleting the claim deletes that set. See docs/reference/sets.md#pools-and-claims.
        type: object
        required: [spec]
        x-kubernetes-validations:
        - rule: >-
            !has(oldSelf.status) || !has(oldSelf.status.setName) ||
            (has(self.status) && has(self.status.setName) && self.status.setName == oldSelf.status.setName)
          message: status.setName is immutable once set
        - rule: >-
            !has(oldSelf.status) || !has(oldSelf.status.setUID) ||
            (has(self.status) && has(self.status.setUID) && self.status.setUID == oldSelf.status.setUID)
          message: status.setUID is immutable once set
        properties:
          apiVersion:
            description: API version of the object.
            type: string
          kind:
            description: Kind of the object.
            type: string
          metadata:
            type: object
          spec:
            description: The pool, and what the claim brings to its guest. Only lifecycle can be edited.
            type: object
            required: [poolRef]
            x-kubernetes-validations:
            - rule: 'self.poolRef == oldSelf.poolRef'
              message: poolRef is immutable
            - rule: 'has(self.env) ? has(oldSelf.env) && self.env == oldSelf.env : !has(oldSelf.env)'
              message: env is immutable
            - rule: 'has(self.envFrom) ? has(oldSelf.envFrom) && self.envFrom == oldSelf.envFrom : !has(oldSelf.envFrom)'
              message: envFrom is immutable
            - rule: 'has(self.podLabels) ? has(oldSelf.podLabels) && self.podLabels == oldSelf.podLabels : !has(oldSelf.podLabels)'
              message: podLabels is immutable
            - rule: 'has(self.credentials) ? has(oldSelf.credentials) && self.credentials == oldSelf.credentials : !has(oldSelf.credentials)'
              message: credentials is immutable
            - rule: 'has(self.egress) ? has(oldSelf.egress) && self.egress == oldSelf.egress : !has(oldSelf.egress)'
              message: egress is immutable
            - rule: '(has(self.denyIngress) && self.denyIngress) == (has(oldSelf.denyIngress) && oldSelf.denyIngress)'
              message: denyIngress is immutable
            properties:
              poolRef:
                description: A CocoonPool in the same namespace.
                type: object
                required: [name]
                properties:
                  name:
                    description: Name of the pool.
                    type: string
                    maxLength: 50
                    pattern: '^[a-z]([-a-z0-9]*[a-z0-9])?$'
              env:
                description: Variables for the main agent. They override envFrom and those of the template.
                # BEGIN env, written by hack/sync-crds
                type: array
                maxItems: 256
                items:
                  type: object
                  required:
                  - name
                  x-kubernetes-validations:
                  - rule: '!has(self.valueFrom) || !has(self.value) || self.value == '''''
                    message: set either value or valueFrom
                  properties:
                    name:
                      description: 'Name of the variable: printable ASCII without =. A name that a shell cannot export
                        needs a plain image.'
                      type: string
                      maxLength: 253
                      pattern: ^[ -<>-~]+$
                    value:
                      description: The value. $(NAME) is expanded only with expandEnv. Anybody who can read the set or
                        its pods can read it, so use secretKeyRef for a secret.
                      type: string
                      maxLength: 32768
                    valueFrom:
                      description: 'Where the value is read from: exactly one of configMapKeyRef, secretKeyRef and fieldRef.'
                      type: object
                      minProperties: 1
                      maxProperties: 1
                      properties:
                        configMapKeyRef:
                          description: A key of a ConfigMap in the set's namespace.
                          type: object
                          required:
                          - name
                          - key
                          properties:
                            name:
                              description: Name of the ConfigMap.
                              type: string
                              maxLength: 253
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            key:
                              description: The key to read.
                              type: string
                              maxLength: 253
                              pattern: ^\.?[-_a-zA-Z0-9][-._a-zA-Z0-9]*$
                            optional:
                              description: Whether the ConfigMap or its key may be missing.
                              type: boolean
                          x-kubernetes-map-type: atomic
                        secretKeyRef:
                          description: A key of a Secret in the set's namespace.
                          type: object
                          required:
                          - name
                          - key
                          properties:
                            name:
                              description: Name of the Secret.
                              type: string
                              maxLength: 253
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            key:
                              description: The key to read.
                              type: string
                              maxLength: 253
                              pattern: ^\.?[-_a-zA-Z0-9][-._a-zA-Z0-9]*$
                            optional:
                              description: Whether the Secret or its key may be missing.
                              type: boolean
                          x-kubernetes-map-type: atomic
                        fieldRef:
                          description: A field of the agent's pod, as in a container.
                          type: object
                          required:
                          - fieldPath
                          properties:
                            apiVersion:
                              description: Version of the schema that the path is written in.
                              type: string
                              enum:
                              - v1
                            fieldPath:
                              description: One of metadata.name, metadata.namespace, metadata.uid, metadata.labels['KEY'],
                                metadata.annotations['KEY'], spec.nodeName, spec.serviceAccountName, status.hostIP, status.hostIPs,
                                status.podIP and status.podIPs.
                              type: string
                              maxLength: 253
                              pattern: ^(metadata\.(name|namespace|uid|(labels|annotations)\['([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?'\])|spec\.(nodeName|serviceAccountName)|status\.(host|pod)IPs?)$
                          x-kubernetes-map-type: atomic
                # END
              envFrom:
                description: Secrets and ConfigMaps whose keys become variables of the main agent.
                maxItems: 64
                # BEGIN envFrom, written by hack/sync-crds
                type: array
                items:
                  type: object
                  properties:
                    prefix:
                      description: Prefix for the name of each variable.
                      type: string
                    configMapRef:
                      description: The ConfigMap to read all keys of.
                      type: object
                      properties:
                        name:
                          description: Name of the ConfigMap.
                          type: string
                          default: ''
                        optional:
                          description: Whether the ConfigMap may be missing.
                          type: boolean
                      x-kubernetes-map-type: atomic
                    secretRef:
                      description: The Secret to read all keys of.
                      type: object
                      properties:
                        name:
                          description: Name of the Secret.
                          type: string
                          default: ''
                        optional:
                          description: Whether the Secret may be missing.
                          type: boolean
                      x-kubernetes-map-type: atomic
                # END
              credentials:
                description: >-
                  Secrets that replace those of the credentials in the template's egress.domains. See
                  docs/reference/network.md#sets-claims-and-forks.
                type: array
                maxItems: 16
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [domain]
                items:
                  type: object
                  required: [domain, secretName]
                  properties:
                    domain:
                      description: A name that has a credential in the pool's template.
                      type: string
                      maxLength: 253
                      pattern: '^([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?\.)*[a-z]([-a-z0-9]{0,61}[a-z0-9])?$'
                    secretName:
                      description: A Secret of the type cocoonstack.io/egress-credential that the claim's creator may get.
                      type: string
                      maxLength: 253
                      pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'
              podLabels:
                description: Labels for the main pod. The pool's claimLabels must list each key.
                # BEGIN labels, written by hack/sync-crds
                type: object
                maxProperties: 64
                additionalProperties:
                  type: string
                  maxLength: 63
                  pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                x-kubernetes-validations:
                - rule: self.all(k, k.indexOf('/') <= 253 && k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                  message: each key must be a name of at most 63 letters, digits, '-', '_' or '.', with an optional DNS
                    subdomain prefix and '/'
                - rule: self.all(k, !k.matches('^([^/]*[.])?cocoonstack[.]io/'))
                  message: keys under cocoonstack.io and its subdomains are reserved
                - rule: '!(''app.kubernetes.io/name'' in self)'
                  message: the label app.kubernetes.io/name is reserved
                # END
              egress:
                description: >-
                  Narrows the domain list of the pool. A name that stays allowed keeps its credential. See
                  docs/reference/sets.md#restricting-a-claim.
                # BEGIN egress, written by hack/sync-crds
                type: object
                properties:
                  domains:
                    description: The allowed names. If it is empty or absent, none is allowed.
                    type: array
                    maxItems: 128
                    x-kubernetes-list-type: map
                    x-kubernetes-list-map-keys:
                    - name
                    items:
                      type: object
                      required:
                      - name
                      properties:
                        name:
                          description: A lower-case DNS name without a final dot. With an asterisk as its first label,
                            it matches subdomains at any depth and not the domain itself.
                          type: string
                          maxLength: 253
                          pattern: ^(\*\.)?([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?\.)*[a-z]([-a-z0-9]{0,61}[a-z0-9])?$
                        ports:
                          description: The allowed ports. The default is the pool's, or 443 if the pool has no list.
                          type: array
                          minItems: 1
                          maxItems: 16
                          x-kubernetes-list-type: atomic
                          items:
                            type: integer
                            format: int32
                            minimum: 1
                            maximum: 65535
                # END
              denyIngress:
                description: Sets denyIngress of the claim's set.
                type: boolean
              lifecycle:
                description: When the claim ends.
                type: object
                properties:
                  shutdownTime:
                    description: >-
                      The claim and its set are deleted at this time, such as 2030-01-31T18:00:00Z, or at
                      status.deadline if that is earlier.
                    type: string
                    format: date-time
                    pattern: '^2[0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]{1,9})?(Z|[-+](0[0-9]|1[0-4]):[0-5][0-9])$'
                  durationSeconds:
                    description: >-
                      The duration from which a client has computed shutdownTime. Such a limit stands still during make
                      down, and starts again in a restored backup. Without shutdownTime it has no effect. See
                      docs/reference/sets.md#time-limits.
                    type: integer
                    format: int64
                    minimum: 0
          status:
            description: Written by the operator.
            type: object
            properties:
              setName:
                description: The claim's CocoonSet. It never changes, even if that set is deleted.
                type: string
                maxLength: 253
              setUID:
                description: UID of that set.
                type: string
                maxLength: 63
              podName:
                description: The pod of the main agent.
                type: string
              podIP:
                description: Its address, while the claim is ready.
                type: string
              warm:
                description: True if the set was ready in the pool, and false if it was created for this claim.
                type: boolean
              credentialsReplaced:
                description: True while the set names the Secrets of spec.credentials. Operators that ignore that field omit it.
                type: boolean
              restricted:
                description: True if the claim has egress or denyIngress. Operators that do not know those fields omit it.
                type: boolean
              postponed:
                description: Has shutdownTime if it is later than the spec says, after make down or a restore from a backup.
                # BEGIN postponed, written by hack/sync-crds
                type: array
                maxItems: 2
                items:
                  type: object
                  required:
                  - from
                  - to
                  properties:
                    from:
                      description: The time in the spec, to the second.
                      type: string
                      format: date-time
                    to:
                      description: The time that is in force instead.
                      type: string
                      format: date-time
                # END
              deadline:
                description: When the pool's maxClaimDuration ends for this claim.
                type: string
                format: date-time
              summary:
                description: >-
                  As of a set, but with the claim's own createdBy. end is the earliest of its own times and those of its
                  set.
                # BEGIN summary, written by hack/sync-crds
                type: object
                properties:
                  createdBy:
                    description: The annotation client.cocoonstack.io/created-by, as printable ASCII. Any user can write
                      that.
                    type: string
                    maxLength: 128
                  cpus:
                    description: The vCPUs of the main agent.
                    type: integer
                    format: int64
                  memory:
                    description: The memory of the main agent, as a quantity.
                    type: string
                  lastUse:
                    description: The last exec, attach or port-forward session. It lags by up to a minute.
                    type: string
                    format: date-time
                  end:
                    description: When it expires.
                    type: string
                    format: date-time
                # END
              stateLosses:
                description: >-
                  The losses of guest memory that the claim's set reports. A claim whose guest has booted again is
                  ready, and has an entry here.
                # BEGIN stateLosses, written by hack/sync-crds
                type: array
                items:
                  type: object
                  required:
                  - podName
                  properties:
                    podName:
                      description: Name of the pod.
                      type: string
                    vmName:
                      description: Name of the VM.
                      type: string
                    vmID:
                      description: Id of the VM that ran the lost guest, if known.
                      type: string
                    time:
                      description: When the node or the operator noticed the loss.
                      type: string
                      format: date-time
                    cause:
                      description: One word, such as PodReplaced, SnapshotGone, ImageChanged, VMStopped, VMGone or OlderSnapshot.
                      type: string
                    message:
                      description: What happened, and where a copy may be left.
                      type: string
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - podName
                # END
              conditions:
                description: >-
                  Ready is true while the guest runs with all that the claim brings, and otherwise names the cause. See
                  docs/reference/conditions.md#cocoonclaim.
                # BEGIN conditions, written by hack/sync-crds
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
                      description: Type of the condition.
                      type: string
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                    status:
                      description: True, False or Unknown.
                      type: string
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                    reason:
                      description: Machine-readable reason, in CamelCase.
                      type: string
                      minLength: 1
                      maxLength: 1024
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                    message:
                      description: Human-readable details. May be empty.
                      type: string
                      maxLength: 32768
                    lastTransitionTime:
                      description: When the status last changed.
                      type: string
                      format: date-time
                    observedGeneration:
                      description: The generation of the object that the condition was computed for.
                      type: integer
                      format: int64
                      minimum: 0
                # END
