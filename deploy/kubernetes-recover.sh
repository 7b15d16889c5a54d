#!/bin/sh
# Runs `quorate recover` on the claim of one pod, after a majority of the volumes is lost. The nodes must be stopped.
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
pod=${node%%.*}
interactive=-i
[ ! -t 0 ] || interactive=-it

require_stopped
kube get pvc "data-$pod" > /dev/null
remove_helpers
trap remove_helpers EXIT
trap 'exit 1' INT TERM HUP
start_helper recover "data-$pod" /opt/quorate/data
await_helpers
kube exec $interactive quorate-helper-recover -- env "QUORATE_ID=$pod" quorate recover --data "data/$node" $yes
