#!/bin/sh
# Replaces the outdated pods of kubernetes.yaml, one at a time. Run it after `kubectl apply` or `kubectl rollout restart`.
# `kubectl rollout status` does not work with the strategy OnDelete: wait for this script instead.
# It evicts pods instead of deleting them, so Kubernetes refuses any step that would exceed the disruption budget.
# It also creates the claim for backups, if their job lacks it.
# Arguments are passed to kubectl, such as `--namespace NAME`. Exits with 1 if it cannot replace a pod for PATIENCE seconds,
# or if the StatefulSet has too few replicas or processes for the cluster's members.
set -eu

patience=${PATIENCE:-1800}
fields='{.metadata.namespace},{.metadata.generation},{.status.observedGeneration},{.status.updateRevision},{.spec.replicas},{.status.availableReplicas}'
processes_field='{.spec.template.spec.containers[0].env[?(@.name=="QUORATE_PROCESSES")].value}'
readiness='{range .items[*]}{.metadata.name},{.metadata.deletionTimestamp},{.status.conditions[?(@.type=="Ready")].status} {end}'
deadline=$(($(date +%s) + patience))
refusal=
# Runs in a pod, and prints the id of each member: quorate-1, or quorate-1.2 for its second process.
# The last line is `end`, because `kubectl exec` can exit with 0 when its stream is cut (kubernetes/kubectl#1726).
member_pods='quorate status --json | node -e "
  for (const { state, id } of JSON.parse(fs.readFileSync(0)).members)
    if (state !== \"waiting\" && state !== \"down\") console.log(id)" && echo end'

# Exits if a member has no pod or process. Kubernetes does not miss those, so the disruption budget would let another one stop.
# Fails if no pod can name the members.
check_members() {
  processes=$(kubectl "$@" get statefulset quorate -o jsonpath="$processes_field") || return 1
  for asked in $(kubectl "$@" get pods -l app=quorate -o name); do
    members=$(kubectl "$@" exec "$asked" -- sh -c "$member_pods" 2> /dev/null) || continue
    [ "$(echo "$members" | tail -n 1)" = end ] || continue
    missing=$(echo "$members" | awk -F '[-.]' -v replicas="$replicas" -v processes="${processes:-1}" \
      '/^quorate-[0-9.]+$/ && ($2 >= replicas + 0 || $3 > processes + 0)' | xargs)
    [ -n "$missing" ] || return 0
    echo "with $replicas replicas and QUORATE_PROCESSES=${processes:-1}, these members do not run: $missing." \
      "Raise \`count\` in kustomization.yaml, or that variable, and apply it. To shrink, let a member leave first" >&2
    exit 1
  done
  refusal='No pod can name the members.'
  return 1
}

# `kubectl apply -k` must not know this claim, or `kubectl delete -k` would delete it.
if [ -n "$(kubectl "$@" get cronjob quorate-backup --ignore-not-found -o name)" ]; then
  claim=$(kubectl "$@" get pvc quorate-backups --ignore-not-found -o name)
  [ -n "$claim" ] || kubectl "$@" create -f "$(dirname "$0")/kubernetes-backup-claim.yaml"
fi

while [ "$(date +%s)" -lt "$deadline" ]; do
  state=$(kubectl "$@" get statefulset quorate -o jsonpath="$fields")
  IFS=, read -r namespace generation observed revision replicas available <<END
$state
END
  if [ "$generation" = "$observed" ]; then
    outdated=$(kubectl "$@" get pods -l "app=quorate,controller-revision-hash,controller-revision-hash!=$revision" -o jsonpath="$readiness")
    is_complete=
    if [ "${available:-0}" -ge "$replicas" ] && check_members "$@"; then is_complete=yes; fi
    if [ -z "$outdated" ] && [ -n "$is_complete" ]; then
      echo "all $replicas pods are up to date"
      exit 0
    fi
    for entry in $outdated; do
      case $entry in
        # A pod that serves is stopped only when all have been ready for minReadySeconds.
        *,,True) [ -n "$is_complete" ] || continue ;;
        *,,*) ;;
        # This pod is still stopping.
        *) break ;;
      esac
      pod=${entry%%,*}
      eviction='{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"'$pod'"}}'
      if refusal=$(echo "$eviction" | kubectl "$@" create --raw "/api/v1/namespaces/$namespace/pods/$pod/eviction" -f - 2>&1 > /dev/null); then
        echo "replacing $pod"
        deadline=$(($(date +%s) + patience))
        break
      fi
    done
  fi
  sleep 2
done
echo "no pod could be replaced for $patience s: ${available:-0} of $replicas are available. $refusal" >&2
exit 1
