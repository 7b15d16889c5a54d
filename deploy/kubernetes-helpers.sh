# What kubernetes-restore.sh and kubernetes-recover.sh share: helper pods, which reach the claims while no node runs.
# A script that sources it sets `options` to the options for kubectl, such as `--namespace NAME`.

DATA=/opt/quorate/data
# `kubectl exec` can exit with 0 when its stream is cut (kubernetes/kubectl#1726). So an answer must end with this.
MARKER=end-of-answer

fail() {
  echo "$*" >&2
  exit 1
}

kube() {
  # shellcheck disable=SC2086
  kubectl $options "$@"
}

# answer_of SUBJECT ARGUMENT...: runs kubectl, and prints its output without the marker. Exits unless that is complete.
answer_of() {
  subject=$1
  shift
  answer=$(kube "$@") || fail "$subject has failed"
  case $answer in *"$MARKER") printf %s "${answer%"$MARKER"}" ;; *) fail "$subject was cut short" ;; esac
}

# get TEMPLATE KIND ARGUMENT...
get() {
  template=$1
  shift
  answer_of "kubectl get $1" get "$@" -o "jsonpath=$template$MARKER"
}

# within HELPER SCRIPT ARGUMENT...
within() {
  helper=quorate-helper-$1 script=$2
  shift 2
  answer_of "a command in the pod $helper" exec "$helper" -- sh -ec "$script
    echo $MARKER" sh "$@"
}

require_stopped() {
  replicas=$(get '{.spec.replicas}' statefulset quorate)
  pods=$(get '{.items[*].metadata.name}' pods -l app=quorate)
  [ "$replicas" = 0 ] && [ -z "$pods" ] && return
  fail "the nodes must be stopped: run \`kubectl scale statefulset quorate --replicas 0\`, and wait until their pods are gone"
}

# Reads what helpers and new claims take from the StatefulSet, as JSON, and the numbers of the pods that have a claim.
read_cluster() {
  template='{.spec.volumeClaimTemplates[0].spec}{"\n"}'
  template="$template{.spec.template.metadata.labels}"'{"\n"}'
  for field in affinity affinity.nodeAffinity topologySpreadConstraints nodeSelector tolerations schedulerName priorityClassName \
    runtimeClassName serviceAccountName imagePullSecrets securityContext 'volumes[?(@.name=="secret")]' 'containers[0].image' \
    'containers[0].imagePullPolicy' 'containers[0].env' 'containers[0].envFrom' 'containers[0].resources' 'containers[0].securityContext'; do
    template="$template{.spec.template.spec.$field}"'{"\n"}'
  done
  fields=$(get "$template" statefulset quorate)
  for field in claim_spec labels affinity node_affinity spread node_selector tolerations scheduler priority_class \
    runtime_class service_account pull_secrets pod_security secret image \
    pull_policy environment environment_sources resources container_security; do
    read -r "${field?}" || true
  done <<END
$fields
END
  claims=$(get '{range .items[*]}{.metadata.name},{.spec.volumeName}{"\n"}{end}' pvc -l app=quorate)
  existing=$(echo "$claims" | sed -n 's/^data-quorate-\([0-9]*\),.*/\1/p')
  bound=$(echo "$claims" | sed -n 's/^data-quorate-\([0-9]*\),..*/\1/p')
}

# has WORD LIST, where the list has one word on each line.
has() {
  echo "$2" | grep -qxF -- "$1"
}

# Starts a helper for each claim that has a volume. Such a volume may belong to one machine, which no new claim may get.
reach_bound_claims() {
  for ordinal in $bound; do start_helper "$ordinal" "data-quorate-$ordinal" $DATA; done
  await_helpers
}

# reach_new_claims ORDINAL...: after reach_bound_claims, starts the helpers of the other pods, and creates missing claims.
reach_new_claims() {
  for ordinal; do
    ! has "$ordinal" "$bound" || continue
    has "$ordinal" "$existing" || create_claim "$ordinal"
    start_helper "$ordinal" "data-quorate-$ordinal" $DATA
  done
  await_helpers
}

create_claim() {
  kube create -f - > /dev/null <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data-quorate-$1, labels: { app: quorate } }
spec: $claim_spec
END
}

remove_helpers() {
  kube delete pods -l app=quorate-helper --ignore-not-found > /dev/null
}

# for_helpers JSON: makes the nodes' labels, or their rules for placement, refer to the helpers of their claims.
# Helpers cannot have the label `app: quorate`, by which the StatefulSet and the Services find their pods.
for_helpers() {
  printf '%s\n' "$1" | sed -E 's/"app":"quorate"/"app":"quorate-helper","folder":"data"/g
    s/("key":"app","operator":"In","values":\[[^]]*)"quorate"([^]]*\]\})/\1"quorate-helper"\2,{"key":"folder","operator":"NotIn","values":["backups"]}/g'
}

# start_helper NAME CLAIM FOLDER: starts the idle pod quorate-helper-NAME, with the nodes' image, user and settings.
start_helper() {
  if [ "$1" = backups ]; then
    own_labels='{ app: quorate-helper, folder: backups }' own_affinity="{ nodeAffinity: $node_affinity }" own_spread=''
  else
    # A new claim is bound to the machine of its first pod, so its helper is placed exactly as its node would be.
    own_labels=$(for_helpers "$labels") own_affinity=$(for_helpers "$affinity") own_spread=$(for_helpers "$spread")
  fi
  kube create -f - > /dev/null <<END
apiVersion: v1
kind: Pod
metadata:
  name: quorate-helper-$1
  labels: $own_labels
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  enableServiceLinks: false
  automountServiceAccountToken: false
  affinity: $own_affinity
  topologySpreadConstraints: $own_spread
  nodeSelector: $node_selector
  tolerations: $tolerations
  schedulerName: $scheduler
  priorityClassName: $priority_class
  runtimeClassName: $runtime_class
  serviceAccountName: $service_account
  imagePullSecrets: $pull_secrets
  securityContext: $pod_security
  containers:
    - name: helper
      image: $image
      imagePullPolicy: $pull_policy
      command: [sleep, '86400']
      env: $environment
      envFrom: $environment_sources
      resources: $resources
      securityContext: $container_security
      volumeMounts:
        - { name: claim, mountPath: $3 }
        - { name: secret, mountPath: /run/secrets/quorate, readOnly: true }
  volumes:
    - { name: claim, persistentVolumeClaim: { claimName: $2 } }
    - $secret
END
}

await_helpers() {
  kube wait pods -l app=quorate-helper --for condition=Ready --timeout "${PATIENCE:-600}s" > /dev/null 2>&1 && return
  states='{range .items[*]}{.metadata.name} {.spec.volumes[0].persistentVolumeClaim.claimName} {.status.phase}{"\n"}{end}'
  get "$states" pods -l app=quorate-helper | while read -r pod claim phase; do
    [ "$phase" != Running ] || continue
    echo "the pod $pod, for the claim $claim, has not started"
    kube describe pod "$pod" | sed -n '/^Events:/,$p'
  done >&2
  fail 'the wait for the helper pods has failed: see "A pod does not start" in README.md'
}
