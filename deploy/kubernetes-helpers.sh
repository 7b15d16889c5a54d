# What kubernetes-restore.sh and kubernetes-recover.sh share: helper pods, which reach the claims while no node runs.
# A script that sources it sets `options` to the options for kubectl, such as `--namespace NAME`.

fail() {
  echo "$*" >&2
  exit 1
}

kube() {
  # shellcheck disable=SC2086
  kubectl $options "$@"
}

# Prints a field of the StatefulSet's `spec`, as JSON unless it is a text or a number.
spec() {
  kube get statefulset quorate -o "jsonpath={.spec.$1}"
}

require_stopped() {
  replicas=$(spec replicas)
  pods=$(kube get pods -l app=quorate -o name)
  [ "$replicas" = 0 ] && [ -z "$pods" ] && return
  fail "the nodes must be stopped: run \`kubectl scale statefulset quorate --replicas 0\`, and wait until their pods are gone"
}

remove_helpers() {
  kube delete pods -l app=quorate-helper --ignore-not-found > /dev/null
}

# start_helper NAME CLAIM FOLDER: starts the idle pod quorate-helper-NAME, with the nodes' image, user and settings.
start_helper() {
  affinity=
  # A new claim is bound to the machine of its first pod, so those of nodes need different machines, as nodes do.
  if [ "$1" != backups ] && [ -n "$(spec template.spec.affinity.podAntiAffinity)" ]; then
    affinity="{ topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app: quorate-helper, folder: data } } }"
  fi
  kube create -f - > /dev/null <<END
apiVersion: v1
kind: Pod
metadata:
  name: quorate-helper-$1
  labels: { app: quorate-helper, folder: ${3##*/} }
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  enableServiceLinks: false
  automountServiceAccountToken: false
  affinity:
    nodeAffinity: $(spec template.spec.affinity.nodeAffinity)
    podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [$affinity] }
  topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector: { matchLabels: { app: quorate-helper, folder: data } }
  nodeSelector: $(spec template.spec.nodeSelector)
  tolerations: $(spec template.spec.tolerations)
  imagePullSecrets: $(spec template.spec.imagePullSecrets)
  securityContext: $(spec template.spec.securityContext)
  containers:
    - name: helper
      image: $(spec 'template.spec.containers[0].image')
      command: [sleep, '86400']
      env: $(spec 'template.spec.containers[0].env')
      resources: $(spec 'template.spec.containers[0].resources')
      securityContext: $(spec 'template.spec.containers[0].securityContext')
      volumeMounts:
        - { name: claim, mountPath: $3 }
        - { name: secret, mountPath: /run/secrets/quorate, readOnly: true }
  volumes:
    - { name: claim, persistentVolumeClaim: { claimName: $2 } }
    - $(spec 'template.spec.volumes[?(@.name=="secret")]')
END
}

await_helpers() {
  kube wait pods -l app=quorate-helper --for condition=Ready --timeout "${PATIENCE:-600}s" > /dev/null ||
    fail "a helper pod has not started. If the volume of its claim is lost, delete that claim, and try again"
}
