# Nothing in here needs more than Kubernetes 1.29.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: cocoonpools.cocoonset.cocoonstack.io
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: cocoonset.cocoonstack.io
  scope: Namespaced
  names:
    kind: CocoonPool
    listKind: CocoonPoolList
    plural: cocoonpools
    singular: cocoonpool
    shortNames: [cpool]
    categories: [cocoon]
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
      scale:
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
        labelSelectorPath: .status.selector
    additionalPrinterColumns:
    - {name: Desired, type: integer, jsonPath: '.spec.replicas'}
    - {name: Ready, type: integer, jsonPath: '.status.readyReplicas'}
    - {name: Waiting, type: integer, jsonPath: '.status.waitingClaims'}
    - {name: Reason, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason'}
    - {name: Age, type: date, jsonPath: '.metadata.creationTimestamp'}
    schema:
      openAPIV3Schema:
        description: >-
          Keeps unclaimed CocoonSets ready for CocoonClaims. Editing or deleting it leaves claimed sets as they are. Its
          name starts with a letter, and has at most 50 letters, digits or hyphens. See docs/reference/sets.md#pools-and-claims.
        type: object
        required: [spec]
        x-kubernetes-validations:
        - rule: "self.metadata.name.matches('^[a-z][-a-z0-9]{0,49}$')"
          message: >-
            metadata.name must start with a letter and have at most 50 letters, digits or '-', since it is part of the
            names of Services and hosts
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
            description: How many sets to keep ready, and what they are made from.
            type: object
            required: [template]
            x-kubernetes-validations:
            - rule: "self.commandStart != 'OnClaim' || has(self.template.spec.agent.command)"
              message: commandStart=OnClaim requires template.spec.agent.command
            properties:
              replicas:
                description: >-
                  Number of unclaimed sets. At most 64 start at once.
                type: integer
                format: int32
                default: 1
                minimum: 0
                maximum: 10000
              whenEmpty:
                description: >-
                  What a claim does when no set is ready. Create starts a set for it. Wait serves the oldest claim
                  first.
                type: string
                default: Create
                enum: [Create, Wait]
              updateStrategy:
                description: >-
                  What claims get after an edit of the template. With Recreate, only sets of the new template. With
                  Rolling, the ready sets of an earlier template serve until new ones are ready. If there is no capacity
                  for a new one, one of them is deleted first.
                type: string
                default: Recreate
                enum: [Recreate, Rolling]
              maxClaimDuration:
                description: >-
                  A claim and its set are deleted this long after the claim got the set, from 1s to 8760h. The time also
                  counts while the set is suspended. An edit applies only to later claims.
                type: string
                maxLength: 16
                pattern: '^([0-9]{1,5}h)?([0-9]{1,7}m)?([0-9]{1,8}s)?$'
                x-kubernetes-validations:
                - rule: "duration(self) >= duration('1s') && duration(self) <= duration('8760h')"
                  message: must be from 1s to 8760h
              claimLabels:
                description: The keys that a claim may have in podLabels. Labels select NetworkPolicies.
                type: array
                maxItems: 64
                x-kubernetes-list-type: set
                items:
                  type: string
                  minLength: 1
                  maxLength: 317
              commandStart:
                description: >-
                  When agent.command starts. Ahead is before the claim, and without the claim's variables. OnClaim is
                  with them.
                type: string
                default: Ahead
                enum: [Ahead, OnClaim]
              template:
                description: >-
                  What each set is made from. The unclaimed sets are replaced, eight at a time, after an edit of
                  commandStart or of the template except for its idle, checkpoints and service, and when the template's
                  snapshot is recreated. A node caches the pages of a v3 snapshot, and downloads other formats for each
                  set. A set's tags are deleted with it, but a registry may keep the empty repository.
                type: object
                required: [spec]
                properties:
                  spec:
                    description: >-
                      The spec of a CocoonSet. A set gets idle, checkpoints and service when it is claimed.
                      snapshotPolicy defaults to until-deleted.
                    # BEGIN template, written by hack/sync-crds
                    type: object
                    required:
                    - agent
                    properties:
                      snapshotPolicy:
                        description: Which guests are saved before they are removed. While the set exists, such a guest is
                          kept for 24 hours after an edit or a deleted pod. always and main-only also keep it as a snapshot
                          tagged latest, which outlives the set. until-deleted keeps nothing once the set is deleted, and
                          never keeps no removed guest. Running guests get periodic copies under each policy, unless disruptionPolicy
                          is discard.
                        type: string
                        default: until-deleted
                        enum:
                        - always
                        - main-only
                        - until-deleted
                        - never
                      hibernatePolicy:
                        description: What happens to the pods of a suspended set. retain keeps them; release deletes them
                          once their snapshots are verified, which frees node capacity.
                        type: string
                        default: retain
                        enum:
                        - retain
                        - release
                      disruptionPolicy:
                        description: What happens to a VM whose pod is evicted, preempted or removed by a taint. hibernate
                          (also when absent) saves the VM, and the replacement pod resumes it; discard treats it as any deleted
                          pod.
                        type: string
                        enum:
                        - hibernate
                        - discard
                      podMetadata:
                        description: Labels and annotations for all pods of the set. A change is patched into the pods and
                          replaces no VM. Keys under cocoonstack.io and its subdomains are reserved.
                        type: object
                        properties:
                          labels:
                            description: Up to 64 labels. app.kubernetes.io/name is reserved.
                            type: object
                            maxProperties: 64
                            additionalProperties:
                              type: string
                              maxLength: 63
                              pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                            x-kubernetes-validations:
                            - rule: self.all(k, k.indexOf('/') <= 253 && k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                              message: each key must be a name of at most 63 letters, digits, '-', '_' or '.', with an optional
                                DNS subdomain prefix and '/'
                            - rule: self.all(k, !k.matches('^([^/]*[.])?cocoonstack[.]io/'))
                              message: keys under cocoonstack.io and its subdomains are reserved
                            - rule: '!(''app.kubernetes.io/name'' in self)'
                              message: the label app.kubernetes.io/name is reserved
                          annotations:
                            description: Up to 64 annotations, whose values have at most 64 KiB together.
                            type: object
                            maxProperties: 64
                            additionalProperties:
                              type: string
                              maxLength: 65536
                            x-kubernetes-validations:
                            - rule: self.all(k, k.indexOf('/') <= 253 && k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                              message: each key must be a name of at most 63 letters, digits, '-', '_' or '.', with an optional
                                DNS subdomain prefix and '/'
                            - rule: self.all(k, !k.matches('^([^/]*[.])?cocoonstack[.]io/'))
                              message: keys under cocoonstack.io and its subdomains are reserved
                            - rule: self.map(k, size(bytes(self[k]))).sum() <= 65536
                              message: the values must have at most 65536 bytes together
                      nodePool:
                        description: Selects nodes by their label cocoonstack.io/pool. Empty means default.
                        type: string
                        default: default
                      snapshotCompatibilityClass:
                        description: 'Certified CPU ABI of the guests: pods run only on nodes with this value of the label
                          cocoonstack.io/snapshot-cpu-class. Cannot be changed once set.'
                        type: string
                        maxLength: 63
                        pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                      nodeName:
                        description: Node to which the main agent is pinned. Changing it moves the running VM. Empty leaves
                          the choice to the scheduler.
                        type: string
                      fromSnapshot:
                        description: A CocoonSnapshot of this namespace that the VMs of a new set start from. It has no effect
                          on a set that has guests. See docs/reference/snapshots.md#forks.
                        type: string
                        minLength: 1
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                      acceptMissingPolicies:
                        description: Lets a set start from a snapshot although a NetworkPolicy selects the snapshot's source
                          and not this set. Forks do not inherit it.
                        type: boolean
                      checkpoints:
                        description: Takes snapshots of each running VM on a schedule. A guest that is lost with its Node
                          resumes from the newest. See docs/reference/failures.md#checkpoints.
                        type: object
                        required:
                        - interval
                        properties:
                          interval:
                            description: Time between two checkpoints of a VM, in whole hours, minutes and seconds, such as
                              90s or 1h30m.
                            type: string
                            maxLength: 16
                            pattern: ^([0-9]{1,6}[hms])+$
                            x-kubernetes-validations:
                            - rule: duration(self) >= duration('10s') && duration(self) <= duration('720h')
                              message: must be from 10s to 720h
                          keep:
                            description: How many checkpoints of each VM are kept.
                            type: integer
                            format: int32
                            default: 3
                            minimum: 1
                            maximum: 100
                      idle:
                        description: Suspends the set when none of its VMs is in use. A connection to its Service, kubectl
                          exec, kubectl port-forward or kubectl cocoon wake resumes it. See docs/reference/sets.md#idle-suspend.
                        type: object
                        required:
                        - suspendAfter
                        properties:
                          suspendAfter:
                            description: For how long every VM must have been idle, in whole hours, minutes and seconds, such
                              as 90s or 10m.
                            type: string
                            maxLength: 16
                            pattern: ^([0-9]{1,6}[hms])+$
                            x-kubernetes-validations:
                            - rule: duration(self) >= duration('10s') && duration(self) <= duration('720h')
                              message: must be from 10s to 720h
                          cpuThreshold:
                            description: A VM that uses more processors than this is in use. The default is 50m.
                            anyOf:
                            - type: integer
                            - type: string
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|Ki|Mi|Gi)?$
                            x-kubernetes-int-or-string: true
                            oneOf:
                            - enum:
                              - a fraction needs quotes, such as '0.5', or a unit, such as 500m
                            - multipleOf: 1
                          networkThreshold:
                            description: A VM that sends and receives more bytes per second than this is in use. Without this
                              field the threshold is 1Ki, and any data on a connection counts as use too.
                            anyOf:
                            - type: integer
                            - type: string
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|Ki|Mi|Gi)?$
                            x-kubernetes-int-or-string: true
                            oneOf:
                            - enum:
                              - a fraction needs quotes, such as '0.5', or a unit, such as 500m
                            - multipleOf: 1
                      denyIngress:
                        description: The guests accept no connection from other guests or pods, except from those of this
                          set and those that a NetworkPolicy allows. A pool's sets have it unless the template sets it or
                          has service. See docs/reference/network.md#denying-ingress.
                        type: boolean
                      egress:
                        description: Limits the DNS names that the guests resolve, and the public addresses that they reach,
                          to a list. Private addresses are left to NetworkPolicies. An edit applies to running guests. See
                          docs/reference/network.md#egress-by-name.
                        type: object
                        properties:
                          domains:
                            description: The allowed names. If it is empty or absent, none is allowed.
                            type: array
                            maxItems: 128
                            x-kubernetes-list-type: map
                            x-kubernetes-list-map-keys:
                            - name
                            x-kubernetes-validations:
                            - rule: size(self.filter(d, has(d.credential))) <= 16
                              message: at most 16 domains may have a credential
                            items:
                              type: object
                              required:
                              - name
                              x-kubernetes-validations:
                              - rule: '!has(self.credential) || (!self.name.startsWith(''*'') && 443 in self.ports)'
                                message: a credential needs an exact name and port 443
                              properties:
                                name:
                                  description: A lower-case DNS name without a final dot. With an asterisk as its first label,
                                    it matches subdomains at any depth and not the domain itself.
                                  type: string
                                  maxLength: 253
                                  pattern: ^(\*\.)?([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?\.)*[a-z]([-a-z0-9]{0,61}[a-z0-9])?$
                                ports:
                                  description: The allowed TCP and UDP ports. The default is 443. Port 80 admits only HTTP,
                                    and 443 only TLS.
                                  type: array
                                  minItems: 1
                                  maxItems: 16
                                  default:
                                  - 443
                                  x-kubernetes-list-type: atomic
                                  items:
                                    type: integer
                                    format: int32
                                    minimum: 1
                                    maximum: 65535
                                credential:
                                  description: A header that the host adds to HTTPS requests for this name on port 443, outside
                                    the guest. See docs/reference/network.md#credentials.
                                  type: object
                                  required:
                                  - secretName
                                  properties:
                                    secretName:
                                      description: A Secret of the type cocoonstack.io/egress-credential in the same namespace,
                                        whose key domains lists this name.
                                      type: string
                                      maxLength: 253
                                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                      service:
                        description: Gives the set a Service of the same name that leads to its main agent. See docs/reference/sets.md#wake-on-a-connection.
                        type: object
                        required:
                        - ports
                        properties:
                          exclusive:
                            description: The set's guests admit their namespace only at these ports. A pool's sets have it
                              unless the template sets it or denyIngress. See docs/reference/network.md#denying-ingress.
                            type: boolean
                          ports:
                            description: Its TCP ports.
                            type: array
                            minItems: 1
                            maxItems: 16
                            x-kubernetes-list-type: map
                            x-kubernetes-list-map-keys:
                            - port
                            items:
                              type: object
                              required:
                              - port
                              properties:
                                name:
                                  description: Name of the port in the Service. The default is tcp- and its number.
                                  type: string
                                  maxLength: 63
                                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                                port:
                                  description: Port of the Service.
                                  type: integer
                                  format: int32
                                  minimum: 1
                                  maximum: 65535
                                targetPort:
                                  description: Port of the guest. The default is the same number.
                                  type: integer
                                  format: int32
                                  minimum: 1
                                  maximum: 65535
                      agent:
                        description: The main agent (slot 0) and the sub-agents that fork from it. Required without copyOf.
                        type: object
                        required:
                        - image
                        properties:
                          replicas:
                            description: Number of sub-agents, at most 10000, in slots 1 to N; the main agent in slot 0 is
                              not counted. kubectl scale and autoscalers change this field, and scaling down deletes the highest
                              slots. A HorizontalPodAutoscaler leaves a set alone while this is 0. A set can be suspended
                              only if its records fit into Kubernetes' 256 KiB of annotations, which is at most about 2,600
                              guests, and fewer with long names. A larger one keeps running, and the reason ReconcileFailed
                              gives the sizes.
                            type: integer
                            format: int32
                            default: 0
                            minimum: 0
                          image:
                            description: With mode clone, the snapshot to clone, as repo[:tag] (admission policy). With mode
                              run, an image reference, or a URL that the administrator allows. See docs/reference/cocoon-cli.md#cloud-images.
                            type: string
                            minLength: 1
                          mode:
                            description: clone restores the VM from a snapshot; run boots it fresh from an image.
                            type: string
                            default: clone
                            enum:
                            - clone
                            - run
                          env:
                            description: Environment variables of Linux guests, delivered like those of envFrom, which they
                              override.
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
                                  description: 'Name of the variable: printable ASCII without =. A name that a shell cannot
                                    export needs a plain image.'
                                  type: string
                                  maxLength: 253
                                  pattern: ^[ -<>-~]+$
                                value:
                                  description: The value. $(NAME) is expanded only with expandEnv. Anybody who can read the
                                    set or its pods can read it, so use secretKeyRef for a secret.
                                  type: string
                                  maxLength: 32768
                                valueFrom:
                                  description: 'Where the value is read from: exactly one of configMapKeyRef, secretKeyRef
                                    and fieldRef.'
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
                                            metadata.annotations['KEY'], spec.nodeName, spec.serviceAccountName, status.hostIP,
                                            status.hostIPs, status.podIP and status.podIPs.
                                          type: string
                                          maxLength: 253
                                          pattern: ^(metadata\.(name|namespace|uid|(labels|annotations)\['([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?'\])|spec\.(nodeName|serviceAccountName)|status\.(host|pod)IPs?)$
                                      x-kubernetes-map-type: atomic
                          command:
                            description: A program that runs in each Linux agent with its variables, and is restarted when
                              it exits. No shell interprets it, and $(NAME) is not expanded. An edit replaces the program
                              and keeps the guest. It replaces the ENTRYPOINT of a plain container image. See docs/reference/guests.md#the-start-command.
                            type: array
                            minItems: 1
                            maxItems: 64
                            x-kubernetes-list-type: atomic
                            items:
                              type: string
                              maxLength: 8192
                              pattern: ^[^\x00]*$
                            x-kubernetes-validations:
                            - rule: self.map(w, size(bytes(w))).sum() <= 8192
                              message: the items must have at most 8192 bytes together
                          args:
                            description: Further arguments of command. Without command, they replace the CMD of a plain container
                              image.
                            type: array
                            maxItems: 64
                            x-kubernetes-list-type: atomic
                            items:
                              type: string
                              maxLength: 8192
                              pattern: ^[^\x00]*$
                            x-kubernetes-validations:
                            - rule: self.map(w, size(bytes(w))).sum() <= 8192
                              message: the items must have at most 8192 bytes together
                          workingDir:
                            description: Absolute path of the directory in which command starts. The default is the WORKDIR
                              of a plain container image, or /.
                            type: string
                            maxLength: 1024
                            pattern: ^/[^\x00]*$
                          mounts:
                            description: OCI images whose files each agent sees read-only. A guest keeps the content that
                              it booted with. An edit reboots the guest with its files. See docs/reference/guests.md#mounts.
                            type: array
                            maxItems: 16
                            x-kubernetes-list-type: map
                            x-kubernetes-list-map-keys:
                            - mountPath
                            items:
                              type: object
                              required:
                              - image
                              - mountPath
                              properties:
                                image:
                                  description: An image reference, to which the same rights apply as to the image of mode
                                    run.
                                  type: string
                                  maxLength: 512
                                  pattern: ^[a-zA-Z0-9\[][-a-zA-Z0-9._:/@\[\]]*$
                                mountPath:
                                  description: Absolute path of the directory in the guest, without a final slash. It is created
                                    if it is missing.
                                  type: string
                                  maxLength: 255
                                  x-kubernetes-validations:
                                  - rule: size(bytes(self)) <= 255 && self.matches(r'^(/(\.{3}|\.{0,2}[^./\x00-\x1f\x7f"\\])[^/\x00-\x1f\x7f"\\]*)+$')
                                    message: must be an absolute path other than /, of at most 255 bytes, without quotes,
                                      backslashes, control characters, or parts that are empty, . or ..
                                  - rule: '!self.matches(r''^/((proc|sys|dev|run|var/run|\.cocoon|(usr/)?lib/modules)(/|$)|(etc|lib|usr|usr/lib)$)'')'
                                    message: the guest's system needs that directory; choose another
                                subPath:
                                  description: Relative path of the image's directory that is mounted. The default is the
                                    image's root.
                                  type: string
                                  maxLength: 255
                                  x-kubernetes-validations:
                                  - rule: size(bytes(self)) <= 255 && (self == '' || ('/' + self).matches(r'^(/(\.{3}|\.{0,2}[^./\x00-\x1f\x7f"\\])[^/\x00-\x1f\x7f"\\]*)+$'))
                                    message: must be a relative path of at most 255 bytes, without quotes, backslashes, control
                                      characters, or parts that are empty, . or ..
                            x-kubernetes-validations:
                            - rule: self.all(a, !self.exists(b, b.mountPath.startsWith(a.mountPath + '/')))
                              message: no mountPath may be within another
                            - rule: 'self.map(m, size(m.image) + size(bytes(m.mountPath)) + (has(m.subPath) ? size(bytes(m.subPath))
                                : 0)).sum() <= 4096'
                              message: the fields of all mounts must have at most 4096 bytes together
                          readinessProbe:
                            description: A periodic check of each agent, as for a container. The pod is Ready only while it
                              passes. See docs/reference/guests.md#readiness-probes.
                            type: object
                            properties:
                              exec:
                                description: Runs a command in a Linux guest, with its variables. Exit code 0 passes.
                                type: object
                                required:
                                - command
                                properties:
                                  command:
                                    description: The program and its arguments.
                                    type: array
                                    minItems: 1
                                    maxItems: 64
                                    x-kubernetes-list-type: atomic
                                    items:
                                      type: string
                                      maxLength: 8192
                                      pattern: ^[^\x00]*$
                                    x-kubernetes-validations:
                                    - rule: self.map(w, size(bytes(w))).sum() <= 8192
                                      message: the items must have at most 8192 bytes together
                              httpGet:
                                description: Sends a GET request. A status from 200 to 399 passes, and redirects are not followed.
                                type: object
                                required:
                                - port
                                properties:
                                  port:
                                    description: A number, or the name of a TCP port in ports.
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    minimum: 1
                                    maximum: 65535
                                    maxLength: 15
                                    pattern: ^[-a-z0-9]*[a-z][-a-z0-9]*$
                                    x-kubernetes-int-or-string: true
                                  host:
                                    description: Must be empty, because a probe reaches only the guest's own address.
                                    type: string
                                    maxLength: 0
                                  path:
                                    description: Path and query. The default is /.
                                    type: string
                                    maxLength: 1024
                                  scheme:
                                    description: The default is HTTP. With HTTPS the certificate is not verified.
                                    type: string
                                    enum:
                                    - HTTP
                                    - HTTPS
                                  httpHeaders:
                                    description: Headers of the request.
                                    type: array
                                    maxItems: 16
                                    x-kubernetes-list-type: atomic
                                    items:
                                      type: object
                                      required:
                                      - name
                                      - value
                                      properties:
                                        name:
                                          description: Name of the header.
                                          type: string
                                          maxLength: 128
                                          pattern: ^[-A-Za-z0-9]+$
                                        value:
                                          description: Its value, in printable ASCII.
                                          type: string
                                          maxLength: 1024
                                          pattern: ^[ -~]*$
                              tcpSocket:
                                description: Passes if a TCP connection is accepted.
                                type: object
                                required:
                                - port
                                properties:
                                  port:
                                    description: A number, or the name of a TCP port in ports.
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    minimum: 1
                                    maximum: 65535
                                    maxLength: 15
                                    pattern: ^[-a-z0-9]*[a-z][-a-z0-9]*$
                                    x-kubernetes-int-or-string: true
                                  host:
                                    description: Must be empty, because a probe reaches only the guest's own address.
                                    type: string
                                    maxLength: 0
                              initialDelaySeconds:
                                description: Time before the first probe. The default is 0.
                                type: integer
                                format: int32
                                minimum: 0
                                maximum: 3600
                              periodSeconds:
                                description: Time between two probes. The default is 10.
                                type: integer
                                format: int32
                                minimum: 1
                                maximum: 3600
                              timeoutSeconds:
                                description: Time after which a probe fails. The default is 1.
                                type: integer
                                format: int32
                                minimum: 1
                                maximum: 60
                              successThreshold:
                                description: Consecutive successes that make the pod Ready. The default is 1.
                                type: integer
                                format: int32
                                minimum: 1
                                maximum: 1000
                              failureThreshold:
                                description: Consecutive failures that make the pod not Ready. The default is 3.
                                type: integer
                                format: int32
                                minimum: 1
                                maximum: 1000
                            x-kubernetes-validations:
                            - rule: '[has(self.exec), has(self.httpGet), has(self.tcpSocket)].exists_one(given, given)'
                              message: exactly one of exec, httpGet and tcpSocket is required
                          expandEnv:
                            description: Expands $(NAME) in the values of env as in a container, from envFrom and the earlier
                              items of env. A new manifest in which a value refers to an earlier item must state it (admission
                              policy).
                            type: boolean
                          envFrom:
                            description: ConfigMaps and Secrets whose keys become environment variables of Linux guests, in
                              the file /run/cocoon/env and in exec sessions. The namespace must be in the chart value node.environmentNamespaces.
                              Delivered values are part of the guest's snapshots and forks. The condition EnvironmentDelivered
                              shows the result. See docs/reference/guests.md#variables.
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
                          serviceAccountName:
                            description: Service account of the pods. Empty is the same as default.
                            type: string
                          os:
                            description: Operating system of the guest. macos guests run under cocoon-macos and cannot be
                              hibernated or snapshotted.
                            type: string
                            default: linux
                            enum:
                            - linux
                            - windows
                            - android
                            - macos
                          backend:
                            description: Hypervisor of the VM. firecracker boots an OCI image and can neither clone nor run
                              Windows. Firecracker needs mode run. All but static toolboxes must use the backend of the agent
                              (admission policy).
                            type: string
                            default: cloud-hypervisor
                            enum:
                            - cloud-hypervisor
                            - firecracker
                          connType:
                            description: Protocol to advertise for connections. By default it follows from the VNC port and
                              the operating system.
                            type: string
                            enum:
                            - ssh
                            - rdp
                            - vnc
                            - adb
                          network:
                            description: 'Name of the CNI conflist. Empty: the default network for a booted VM, the network
                              of the source for a cloned one. See docs/reference/cocoon-cli.md#the-guests-network.'
                            type: string
                          forcePull:
                            description: Pull the image even if the node already has it.
                            type: boolean
                          noDirectIO:
                            description: Open the writable disks without O_DIRECT. cloud-hypervisor only; for development
                              and tests.
                            type: boolean
                          guestAgentTimeoutSeconds:
                            description: 'How long readiness waits for the guest''s agent: by default 60, or 600 with cocoon-qemu.
                              After that the pod becomes Ready with a Warning event. 0 turns the wait off. See docs/reference/guests.md#guest-setup.'
                            type: integer
                            format: int32
                            minimum: 0
                            maximum: 3600
                          lockRootPassword:
                            description: Lock the root password of a Linux guest. If absent, a guest with an agent is locked
                              once, when it boots from its image. true also locks it after each later boot and fork, and false
                              never does. SSH keys and kubectl exec keep working. See docs/reference/cocoon-cli.md#locking-the-root-password.
                            type: boolean
                          ports:
                            description: Names for ports of the guest, which a NetworkPolicy can refer to. They open or close
                              nothing. See docs/reference/network.md#networkpolicy.
                            type: array
                            maxItems: 32
                            x-kubernetes-list-type: map
                            x-kubernetes-list-map-keys:
                            - name
                            items:
                              type: object
                              required:
                              - name
                              - containerPort
                              properties:
                                name:
                                  description: Lower-case letters, digits and single hyphens, with at least one letter.
                                  type: string
                                  maxLength: 15
                                  pattern: ^([0-9]+-?)*[a-z](-?[a-z0-9])*$
                                containerPort:
                                  description: Port of the guest.
                                  type: integer
                                  format: int32
                                  minimum: 1
                                  maximum: 65535
                                protocol:
                                  description: Protocol of the port.
                                  type: string
                                  default: TCP
                                  enum:
                                  - TCP
                                  - UDP
                                  - SCTP
                          probePort:
                            description: TCP port that must accept a connection for the pod to be Ready. If 0 or absent, the
                              probe is an ICMP echo, or on macOS the SSH banner on port 22.
                            type: integer
                            format: int32
                            minimum: 0
                            maximum: 65535
                          storage:
                            description: Size of the root volume. Also requested as ephemeral storage of the pod. A clone
                              keeps the size of its snapshot. The default is the image's.
                            anyOf:
                            - type: integer
                            - type: string
                            pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                            x-kubernetes-int-or-string: true
                            oneOf:
                            - enum:
                              - a fraction needs quotes, such as '0.5', or a unit, such as 500m
                            - multipleOf: 1
                          resources:
                            description: 'CPU and memory of the pod. They size the guest when it is booted; a clone keeps
                              the topology of its snapshot. A fraction needs quotes, as in cpu: "0.5". See docs/reference/sets.md#sizes-and-quotas.'
                            type: object
                            properties:
                              claims:
                                description: Resource claims. Accepted for compatibility with the container type; pods of
                                  a CocoonSet declare no claims.
                                type: array
                                items:
                                  type: object
                                  required:
                                  - name
                                  properties:
                                    name:
                                      description: Name of the claim.
                                      type: string
                                    request:
                                      description: Name of the request within the claim.
                                      type: string
                                x-kubernetes-list-type: map
                                x-kubernetes-list-map-keys:
                                - name
                              limits:
                                description: Resource limits.
                                type: object
                                additionalProperties:
                                  anyOf:
                                  - type: integer
                                  - type: string
                                  pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                  x-kubernetes-int-or-string: true
                                  oneOf:
                                  - enum:
                                    - a fraction needs quotes, such as '0.5', or a unit, such as 500m
                                  - multipleOf: 1
                              requests:
                                description: Resource requests. A missing request defaults to its limit.
                                type: object
                                additionalProperties:
                                  anyOf:
                                  - type: integer
                                  - type: string
                                  pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                  x-kubernetes-int-or-string: true
                                  oneOf:
                                  - enum:
                                    - a fraction needs quotes, such as '0.5', or a unit, such as 500m
                                  - multipleOf: 1
                        x-kubernetes-validations:
                        - rule: '!has(self.os) || self.os == ''linux'' || (!has(self.args) && !has(self.workingDir))'
                          message: args and workingDir require os linux
                        - rule: '!has(self.os) || self.os == ''linux'' || !has(self.mounts) || size(self.mounts) == 0'
                          message: mounts require os linux
                        - rule: '!has(self.os) || self.os == ''linux'' || (!has(self.command) && !(has(self.readinessProbe)
                            && has(self.readinessProbe.exec)))'
                          message: command and readinessProbe.exec require os linux
                      toolboxes:
                        description: Additional VMs that run next to the agents.
                        type: array
                        items:
                          description: One toolbox. Its pod is named after the set and the toolbox.
                          type: object
                          required:
                          - name
                          properties:
                            name:
                              description: Name of the toolbox, a DNS label. It must be unique in the set and not a number,
                                which an admission policy and the operator check. If the name of its VM is shortened, it must
                                fit into the 39 characters that are kept (admission policy).
                              type: string
                              minLength: 1
                              maxLength: 63
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                            image:
                              description: Same format as agent.image. Required unless the mode is static (admission policy).
                              type: string
                            mode:
                              description: run boots an image, clone restores a snapshot, static represents a VM that is managed
                                elsewhere.
                              type: string
                              default: run
                              enum:
                              - run
                              - clone
                              - static
                            staticIP:
                              description: Address to publish for a static toolbox, which must have one (admission policy).
                              type: string
                            staticVMID:
                              description: VM id to publish for a static toolbox, which must have one (admission policy).
                              type: string
                            vncPort:
                              description: VNC port to publish for a static toolbox; 0 for none.
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 65535
                            os:
                              description: Operating system of the guest. macos guests run under cocoon-macos and cannot be
                                hibernated or snapshotted.
                              type: string
                              default: linux
                              enum:
                              - linux
                              - windows
                              - android
                              - macos
                            backend:
                              description: Hypervisor of the VM. firecracker boots an OCI image and can neither clone nor
                                run Windows. Firecracker needs mode run. All but static toolboxes must use the backend of
                                the agent (admission policy).
                              type: string
                              default: cloud-hypervisor
                              enum:
                              - cloud-hypervisor
                              - firecracker
                            connType:
                              description: Protocol to advertise for connections. By default it follows from the VNC port
                                and the operating system.
                              type: string
                              enum:
                              - ssh
                              - rdp
                              - vnc
                              - adb
                            network:
                              description: 'Name of the CNI conflist. Empty: the default network for a booted VM, the network
                                of the source for a cloned one. See docs/reference/cocoon-cli.md#the-guests-network.'
                              type: string
                            forcePull:
                              description: Pull the image even if the node already has it.
                              type: boolean
                            noDirectIO:
                              description: Open the writable disks without O_DIRECT. cloud-hypervisor only; for development
                                and tests.
                              type: boolean
                            guestAgentTimeoutSeconds:
                              description: 'How long readiness waits for the guest''s agent: by default 60, or 600 with cocoon-qemu.
                                After that the pod becomes Ready with a Warning event. 0 turns the wait off. See docs/reference/guests.md#guest-setup.'
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 3600
                            lockRootPassword:
                              description: Lock the root password of a Linux guest. If absent, a guest with an agent is locked
                                once, when it boots from its image. true also locks it after each later boot and fork, and
                                false never does. SSH keys and kubectl exec keep working. See docs/reference/cocoon-cli.md#locking-the-root-password.
                              type: boolean
                            ports:
                              description: Names for ports of the guest, which a NetworkPolicy can refer to. They open or
                                close nothing. See docs/reference/network.md#networkpolicy.
                              type: array
                              maxItems: 32
                              x-kubernetes-list-type: map
                              x-kubernetes-list-map-keys:
                              - name
                              items:
                                type: object
                                required:
                                - name
                                - containerPort
                                properties:
                                  name:
                                    description: Lower-case letters, digits and single hyphens, with at least one letter.
                                    type: string
                                    maxLength: 15
                                    pattern: ^([0-9]+-?)*[a-z](-?[a-z0-9])*$
                                  containerPort:
                                    description: Port of the guest.
                                    type: integer
                                    format: int32
                                    minimum: 1
                                    maximum: 65535
                                  protocol:
                                    description: Protocol of the port.
                                    type: string
                                    default: TCP
                                    enum:
                                    - TCP
                                    - UDP
                                    - SCTP
                            probePort:
                              description: TCP port that must accept a connection for the pod to be Ready. If 0 or absent,
                                the probe is an ICMP echo, or on macOS the SSH banner on port 22.
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 65535
                            storage:
                              description: Size of the root volume. Also requested as ephemeral storage of the pod. A clone
                                keeps the size of its snapshot. The default is the image's.
                              anyOf:
                              - type: integer
                              - type: string
                              pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                              x-kubernetes-int-or-string: true
                              oneOf:
                              - enum:
                                - a fraction needs quotes, such as '0.5', or a unit, such as 500m
                              - multipleOf: 1
                            resources:
                              description: 'CPU and memory of the pod. They size the guest when it is booted; a clone keeps
                                the topology of its snapshot. A fraction needs quotes, as in cpu: "0.5". See docs/reference/sets.md#sizes-and-quotas.'
                              type: object
                              properties:
                                claims:
                                  description: Resource claims. Accepted for compatibility with the container type; pods of
                                    a CocoonSet declare no claims.
                                  type: array
                                  items:
                                    type: object
                                    required:
                                    - name
                                    properties:
                                      name:
                                        description: Name of the claim.
                                        type: string
                                      request:
                                        description: Name of the request within the claim.
                                        type: string
                                  x-kubernetes-list-type: map
                                  x-kubernetes-list-map-keys:
                                  - name
                                limits:
                                  description: Resource limits.
                                  type: object
                                  additionalProperties:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                    x-kubernetes-int-or-string: true
                                    oneOf:
                                    - enum:
                                      - a fraction needs quotes, such as '0.5', or a unit, such as 500m
                                    - multipleOf: 1
                                requests:
                                  description: Resource requests. A missing request defaults to its limit.
                                  type: object
                                  additionalProperties:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                    x-kubernetes-int-or-string: true
                                    oneOf:
                                    - enum:
                                      - a fraction needs quotes, such as '0.5', or a unit, such as 500m
                                    - multipleOf: 1
                    x-kubernetes-validations:
                    - rule: '!has(self.hibernatePolicy) || self.hibernatePolicy != ''release'' || !has(self.agent) || ((!has(self.agent.replicas)
                        || self.agent.replicas == 0) && (!has(self.toolboxes) || size(self.toolboxes) == 0))'
                      message: hibernatePolicy=release requires agent.replicas=0 and no toolboxes
                    # END
          status:
            description: Written by the operator.
            type: object
            properties:
              observedGeneration:
                description: The generation that this status describes.
                type: integer
                format: int64
              replicas:
                description: Unclaimed sets, including those of an earlier template.
                type: integer
                format: int32
              readyReplicas:
                description: Sets that can be claimed now.
                type: integer
                format: int32
              waitingClaims:
                description: Claims that wait for a set.
                type: integer
                format: int32
              selector:
                description: >-
                  Label selector of the unclaimed sets and their main pods.
                type: string
              conditions:
                description: >-
                  Ready is true when spec.replicas sets are ready, and otherwise names the cause. See
                  docs/reference/conditions.md#cocoonpool.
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
