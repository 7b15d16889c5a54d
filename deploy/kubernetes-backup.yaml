# A checked backup every night, of the cluster in kubernetes.yaml.
# The backups are in the claim of kubernetes-backup-claim.yaml.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: quorate-backup
spec:
  schedule: 0 3 * * *
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # It has told somebody: another attempt would only take as long.
      backoffLimit: 0
      # A job that hangs would keep all later ones from starting.
      activeDeadlineSeconds: 21600
      template:
        spec:
          restartPolicy: Never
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
            - name: backup
              image: quorate
              command: [node, /usr/local/lib/quorate/deploy/backup.mjs, /backups]
              env:
                # Gets the report of a backup that failed. The image has Node.js, but neither `mail` nor `curl`.
                - name: TELL
                  value: >-
                    node -e "fetch('https://alerts.example/quorate', { method: 'POST', body: fs.readFileSync(0) })"
                - { name: QUORATE_CLUSTER, value: main }
                - { name: QUORATE_NODES, value: '[{ id: quorate-0, host: quorate-0.quorate }, { id: quorate-1, host: quorate-1.quorate }]' }
                - { name: QUORATE_SECRET_FILE, value: /run/secrets/quorate/secret }
              resources:
                # The check runs a copy of all three nodes.
                requests: { cpu: 500m, memory: 1Gi }
                limits: { memory: 6Gi }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: secret, mountPath: /run/secrets/quorate, readOnly: true }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: quorate-backups }
            - name: secret
              secret: { secretName: quorate, defaultMode: 0440 }
