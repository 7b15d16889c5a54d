# A continuous backup of the cluster in kubernetes.yaml. `kubectl delete -k` leaves its claim alone.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate-follower
spec:
  # A second follower would only wait.
  replicas: 1
  serviceName: quorate-follower
  selector:
    matchLabels: { app.kubernetes.io/name: quorate-follower }
  template:
    metadata:
      labels: { app.kubernetes.io/name: quorate-follower }
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: follower
          image: quorate
          args: [backup, /backups/continuous, --follow, --keep, 7d]
          env:
            - { name: QUORATE_CLUSTER, value: main }
            - { name: QUORATE_NODES, value: '[{ id: quorate-0, host: quorate-0.quorate }, { id: quorate-1, host: quorate-1.quorate }]' }
            - { name: QUORATE_SECRET_FILE, value: /run/secrets/quorate/secret }
            # For the temporary files of `undo` and `dump`, which run in this pod.
            - { name: TMPDIR, value: /backups }
          resources:
            requests: { cpu: 200m, memory: 512Mi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: backups, mountPath: /backups }
            - { name: secret, mountPath: /run/secrets/quorate, readOnly: true }
      volumes:
        - name: secret
          secret: { secretName: quorate, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata: { name: backups }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          # Depends on the rate of writes: see docs/backup.md.
          requests: { storage: 300Gi }
