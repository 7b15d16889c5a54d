# Three nodes in Kubernetes. Set the image and the number of pods in kustomization.yaml, and see README.md.

# The addresses at which nodes and programs reach each node: quorate-0.quorate, quorate-1.quorate, ...
apiVersion: v1
kind: Service
metadata:
  name: quorate
  labels: { app: quorate }
spec:
  clusterIP: None
  # A node is ready only once it has found the others: they need its address before.
  publishNotReadyAddresses: true
  selector: { app: quorate }
  ports:
    - { name: https, port: 8081 }
    - { name: rpc, port: 9081 }
---
# One address for programs without a list of nodes. It routes to nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: quorate-any
  labels: { app: quorate }
spec:
  selector: { app: quorate }
  ports:
    - { name: https, port: 8081 }
---
# Maintenance and kubernetes-rollout.sh stop one node at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: quorate }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
  labels: { app: quorate }
spec:
  serviceName: quorate
  replicas: 3
  # A node is ready only together with others. If each pod waited for the previous one, the cluster could neither form nor restart.
  podManagementPolicy: Parallel
  # With `Parallel`, a rolling update deletes a pod even while another one is down, and ignores the disruption budget
  # (kubernetes/kubernetes#96218). kubernetes-rollout.sh replaces the pods instead.
  updateStrategy:
    type: OnDelete
    # Lets `kubectl apply` change a StatefulSet that had rolling updates.
    rollingUpdate: null
  # After an update, a node has time to fetch what it missed before the next one stops.
  minReadySeconds: 10
  selector:
    matchLabels: { app: quorate }
  template:
    metadata:
      labels: { app: quorate }
      annotations:
        # Otherwise the cluster autoscaler never evicts a pod with an emptyDir.
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
    spec:
      # The stop (below), then `timeouts.drain`, and some more.
      terminationGracePeriodSeconds: 90
      # Variables that describe services would only look like settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      affinity:
        podAntiAffinity:
          # Each on a machine of its own: losing one must not cost two copies.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: quorate }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: quorate }
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        # Volumes belong to root at first. Later starts need not look at every file.
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: quorate
          image: quorate
          env:
            - name: QUORATE_ID
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            # A name: the address changes with every new pod.
            - { name: QUORATE_HOST, value: $(QUORATE_ID).quorate }
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: { fieldPath: metadata.namespace }
            # Clients are sent to this name, which pods of all namespaces can resolve.
            - { name: QUORATE_ANNOUNCE, value: $(QUORATE_HOST).$(POD_NAMESPACE).svc }
            - { name: QUORATE_BIND, value: 0.0.0.0 }
            # Nodes on one machine get no copies of the same key, as long as there are others.
            - name: QUORATE_MACHINE
              valueFrom:
                fieldRef: { fieldPath: spec.nodeName }
            # Copies are spread over zones. Kubernetes gives pods the label of their machine from 1.35 on; without it, the zone is `default`.
            - name: QUORATE_ZONE
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" }
            - { name: QUORATE_CLUSTER, value: main }
            # One for each core that a pod may use. Give it as many times the memory below.
            - { name: QUORATE_PROCESSES, value: "1" }
            # Those that create the cluster. Any later one joins it.
            - name: QUORATE_NODES
              value: |-
                [{ id: quorate-0, host: quorate-0.quorate, processes: $(QUORATE_PROCESSES) },
                 { id: quorate-1, host: quorate-1.quorate, processes: $(QUORATE_PROCESSES) },
                 { id: quorate-2, host: quorate-2.quorate, processes: $(QUORATE_PROCESSES) }]
            - { name: QUORATE_SECRET_FILE, value: /run/secrets/quorate/secret }
            # The names of the services and of this pod, for certificates and browsers. Change `cluster.local` if your domain differs.
            - { name: QUORATE_HOSTS, value: "[quorate, quorate.$(POD_NAMESPACE), quorate.$(POD_NAMESPACE).svc, quorate.$(POD_NAMESPACE).svc.cluster.local, quorate-any, quorate-any.$(POD_NAMESPACE), quorate-any.$(POD_NAMESPACE).svc, quorate-any.$(POD_NAMESPACE).svc.cluster.local, $(QUORATE_HOST).$(POD_NAMESPACE), $(QUORATE_HOST).$(POD_NAMESPACE).svc.cluster.local]" }
            # Longer than Kubernetes needs to stop sending requests here.
            - { name: QUORATE_TIMEOUTS_DRAIN_NOTICE, value: 5s }
          ports:
            - { name: https, containerPort: 8081 }
            - { name: rpc, containerPort: 9081 }
          # Succeeds while the process works, whatever the other nodes do: a lost neighbour restarts no pod.
          livenessProbe:
            httpGet: { path: /healthz, port: https, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A node that reads much data at its start has half an hour.
          startupProbe:
            httpGet: { path: /healthz, port: https, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 360
          # Without `quorum=true`: once a majority is lost, the Service would have no pods left for `r=1` and `w=1`.
          readinessProbe:
            httpGet: { path: /readyz, port: https, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 2
          lifecycle:
            preStop:
              # Delivers this node's hints and transfers its leadership, in a minute at most.
              exec: { command: [quorate, drain] }
          resources:
            # By the formula in docs/reference/capacity.md: for three nodes with 10 million keys and 10 GB each.
            requests: { cpu: 500m, memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /opt/quorate/data }
            - { name: secret, mountPath: /run/secrets/quorate, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        # For commands such as `quorate dump --csv`. The node does not use it. In the claim, their files could fill the node's disk.
        - { name: tmp, emptyDir: {} }
        - name: secret
          secret: { secretName: quorate, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          # Twice those 10 GB, because a compaction copies the state file. To raise it, see "Larger volumes" in README.md.
          requests: { storage: 20Gi }
