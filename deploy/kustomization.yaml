# Your settings for Kubernetes: `kubectl apply -k deploy`. Keep this file when you upgrade, and your changes of the others.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - kubernetes.yaml
  # For a backup every night, change TELL in this file, and add it:
  # - kubernetes-backup.yaml
  # For a continuous backup:
  # - kubernetes-follower.yaml
images:
  # For the nodes and for the backups.
  - name: quorate
    newName: quorate
    newTag: latest
replicas:
  # Never lower it before the last pod has left the cluster: see README.md.
  - name: quorate
    count: 3
