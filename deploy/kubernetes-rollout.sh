#!/bin/sh
# Replaces the outdated pods of kubernetes.yaml, one at a time. Run it after `kubectl apply` or `kubectl rollout restart`.
# `kubectl rollout status` does not work with the strategy OnDelete: wait for this script instead.
# It evicts pods instead of deleting them, so Kubernetes refuses any step that would exceed the disruption budget.
# Arguments are passed to kubectl, such as `--namespace NAME`. Exits with 1 if it cannot replace a pod for PATIENCE seconds.
set -eu

patience=${PATIENCE:-1800}
fields='{.metadata.namespace},{.metadata.generation},{.status.observedGeneration},{.status.updateRevision},{.spec.replicas},{.status.availableReplicas}'
readiness='{range .items[*]}{.metadata.name},{.metadata.deletionTimestamp},{.status.conditions[?(@.type=="Ready")].status} {end}'
deadline=$(($(date +%s) + patience))
refusal=

while [ "$(date +%s)" -lt "$deadline" ]; do
  state=$(kubectl "$@" get statefulset quorate -o jsonpath="$fields")
  IFS=, read -r namespace generation observed revision replicas available <<END
$state
END
  if [ "$generation" = "$observed" ]; then
    outdated=$(kubectl "$@" get pods -l "app=quorate,controller-revision-hash,controller-revision-hash!=$revision" -o jsonpath="$readiness")
    if [ -z "$outdated" ] && [ "$available" = "$replicas" ]; then
      echo "all $replicas pods are up to date"
      exit 0
    fi
    for entry in $outdated; do
      case $entry in
        # A pod that serves is stopped only when all have been ready for minReadySeconds.
        *,,True) [ "$available" = "$replicas" ] || continue ;;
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
