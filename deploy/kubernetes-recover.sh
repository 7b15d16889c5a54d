#!/bin/sh
# Runs `quorate recover` on the claim of one pod, after a majority of the volumes is lost. The nodes must be stopped.
# Then it creates the missing claims, on other machines than those of the surviving volumes.
#
#   kubernetes-recover.sh NODE [--yes] [options for kubectl]
#
# NODE is a node whose volume has survived, such as quorate-2. Without --yes, the command asks before it changes anything.
set -eu
# shellcheck source=kubernetes-helpers.sh
. "$(dirname "$0")/kubernetes-helpers.sh"

node=${1:-} yes='' options=''
case $node in quorate-[0-9]*) shift ;; *) fail "expected a node whose volume has survived, such as quorate-2" ;; esac
for argument; do
  if [ "$argument" = --yes ]; then yes=--yes; else options="$options $argument"; fi
done
survivor=${node%%.*}
interactive=-i
[ ! -t 0 ] || interactive=-it

require_stopped
read_cluster
has "${survivor#quorate-}" "$bound" || fail "the claim data-$survivor has no volume: expected a node whose volume has survived"
remove_helpers
output=$(mktemp)
trap 'rm "$output"; remove_helpers' EXIT
trap 'exit 1' INT TERM HUP
reach_bound_claims

# The operator must see the question at once, so this cannot use `within`. The command's own last words are its marker.
kube exec $interactive "quorate-helper-${survivor#quorate-}" -- \
  env "QUORATE_ID=$survivor" quorate recover --data "data/$node" $yes | tee "$output"
grep -q '^The new metadata group is ready' "$output" ||
  fail "\`quorate recover\` has not reported success. Do not start the nodes before this script has finished"

# Before its question, the command has named all members.
# shellcheck disable=SC2046
reach_new_claims $(sed -n '/^Do this only if/p' "$output" | grep -oE 'quorate-[0-9]+' | cut -d - -f 2 | sort -nu)
echo "recovered from $node: start the nodes"
