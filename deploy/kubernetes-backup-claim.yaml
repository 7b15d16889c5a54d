# The claim for the backups of kubernetes-backup.yaml. kubernetes-rollout.sh creates it if it is missing.
# Never list this file in kustomization.yaml: `kubectl delete -k` would delete the claim, and all backups in it.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: quorate-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    # Eight backups of three nodes with 10 GB each, and a copy of the cluster while it is checked.
    requests: { storage: 300Gi }
