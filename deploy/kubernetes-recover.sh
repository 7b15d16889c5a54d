#!/bin/sh
# Runs `quorate recover` on the claim of one pod, after a majority of the volumes is lost. The nodes must be stopped.
# Then it creates the missing claims, on other machines than those of the surviving volumes. Last, it puts the file
# `join` into the folders of all other nodes: without it, founders with empty claims would create a new, empty cluster.
#
#   kubernetes-recover.sh NODE [--yes] [options for kubectl]
#
# NODE is a node whose volume has survived, such as quorate-2. Without --yes, the command asks before it changes anything.
# shellcheck disable=SC2016
set -eu
# shellcheck source=kubernetes-helpers.sh
. "$(dirname "$0")/kubernetes-helpers.sh"

# The functions that run in a claim. kubernetes-restore.sh explains closed folders.
IN_CLAIM="cd $DATA"'
  folders() { ls | grep -xE "quorate-[0-9]+(\.[0-9]+)?" || true; }
  has_data() { [ -e "$1/state" ] || [ -e "$1/state.old" ] || [ -e "$1/log" ] || [ -e "$1/log.old" ]; }
  is_closed() { [ -e "$1/incomplete" ] && [ ! -e "$1/log" ]; }
  mark() { mkdir -p "$1"; : > "$1/join"; sync; has_data "$1" || rm -rf "$1/incomplete"; }'

# require_open ORDINAL: a closed folder with data may belong to either cluster, so only the restore can open it.
require_open() {
  closed=$(within "$1" "$IN_CLAIM"'
    for one in $(folders); do if is_closed "$one" && { has_data "$one" || [ "$one" = "$1" ]; }; then echo "$one"; fi; done' "$node")
  [ -z "$closed" ] ||
    fail "an unfinished restore has closed the folder $(echo "$closed" | head -n 1), and nothing was changed: keep the claims, and run kubernetes-restore.sh again"
}

# mark_folders ORDINAL: folders with data too, since a node that has only waited for its cluster leaves such a folder.
mark_folders() {
  # shellcheck disable=SC2046
  within "$1" "$IN_CLAIM"'
    recovered=$1; shift
    for one in "$@" $(folders); do [ "$one" = "$recovered" ] || mark "$one"; done; sync' \
    "$node" "quorate-$1" $(echo "$members" | grep "^quorate-$1\." || true)
}

clean_up() {
  [ -z "$unfinished" ] || echo 'Do not start the nodes before this script has finished. Run it again, with the same node.' >&2
  remove_helpers
}

node=${1:-} yes='' options='' unfinished=''
case $node in quorate-[0-9]*) shift ;; *) fail "expected a node whose volume has survived, such as quorate-2" ;; esac
for argument; do
  if [ "$argument" = --yes ]; then yes=--yes; else options="$options $argument"; fi
done
survivor=${node%%.*}

require_stopped
read_cluster
has "${survivor#quorate-}" "$bound" || fail "the claim data-$survivor has no volume: expected a node whose volume has survived"
remove_helpers
trap clean_up EXIT
trap 'exit 1' INT TERM HUP
reach_bound_claims
for ordinal in $bound; do require_open "$ordinal"; done

unfinished=yes
# The question comes on stderr, and `-i` passes the answer on. With `-t`, kubectl 1.35.0 panics if its output is a pipe.
members=$(answer_of '`quorate recover`' exec -i "quorate-helper-${survivor#quorate-}" -- \
  env "QUORATE_ID=$survivor" sh -ec 'result=$(quorate recover --json "$@")
    node -p "JSON.parse(process.argv[1]).members.join(os.EOL)" "$result"
    echo '$MARKER sh --data "data/$node" $yes)
members=$(echo "$members" | grep -xE 'quorate-[0-9]+(\.[0-9]+)?')
last=$(echo "$members" | cut -d - -f 2 | cut -d . -f 1 | sort -n | tail -n 1)
# A StatefulSet has no gaps, so the pods of former members start too.
ordinals=$( (seq 0 "$last" && echo "$bound") | sort -nu)
# shellcheck disable=SC2086
reach_new_claims $ordinals
for ordinal in $ordinals; do mark_folders "$ordinal"; done
unfinished=''
echo "recovered from $node: start the nodes"
