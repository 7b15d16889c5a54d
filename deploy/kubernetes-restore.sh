#!/bin/sh
# Restores a backup of kubernetes-backup.yaml into the nodes' claims, as a new cluster. The nodes must be stopped.
#
#   kubernetes-restore.sh [--backup NAME] [--overwrite] [--accept-loss] [options for kubectl]
#
# --backup       a folder of the claim quorate-backups, with or without /backups/. Default: the latest complete backup
# --overwrite    replaces the data in the nodes' claims, once all have a checked copy. Without it, they must have no data
# --accept-loss  restores a partial backup even if it lacks whole partitions, whose keys are then lost
#
# A data folder is closed if it has `incomplete/` and no `log/`: no node starts on it. Each step ends in all claims
# before the next one begins:
#
# 1. Folders without data are closed.
# 2. The restored folders are copied beside the old ones, and checked.
# 3. The old folders are closed.
# 4. Each folder gets its restored data, loses the old, and is opened.
#
# So wherever the script stops, a folder has its old data or the new, and the two clusters cannot both start.
# shellcheck disable=SC2016
set -eu
# shellcheck source=kubernetes-helpers.sh
. "$(dirname "$0")/kubernetes-helpers.sh"

RESTORED=/backups/restored
ARRIVING=.restoring
# Marks a copy that this run has checked. Another run of the script may have replaced the copies meanwhile.
CHECKED=checked-$$-$(date +%s)

# The functions that run in a claim. Their arguments are data folders. `describe` marks a closed one with `closed:`.
IN_CLAIM='
  folders() { ls | grep -xE "quorate-[0-9]+(\.[0-9]+)?" || true; }
  has_data() { [ -e "$1/state" ] || [ -e "$1/state.old" ] || [ -e "$1/log" ] || [ -e "$1/log.old" ]; }
  require_copies() {
    for one; do [ -e "$ARRIVING/$one/$CHECKED" ] || { echo "the copy of $one is gone: is another restore running?" >&2; exit 1; }; done
  }
  set_aside() { if [ -e "$1" ]; then rm -rf "$1.old"; mv "$1" "$1.old"; fi; }
  close() { mkdir -p "$1/incomplete"; sync; set_aside "$1/log"; sync; }
  swap() {
    set_aside "$1/state"
    if [ -e "$ARRIVING/$1" ]; then mv "$ARRIVING/$1/state" "$1/state"; fi
    sync
    rm -rf "$1/log.old" "$1/state.old"
  }
  fill() { if [ -e "$ARRIVING/$1" ]; then mv -T "$ARRIVING/$1/state" "$1/state"; fi; sync; }
  open() { rm -r "$1/incomplete"; has_data "$1" || rm -d "$1" 2> /dev/null || true; }
  describe() {
    if [ -e "$1/log" ]; then echo "the old data of $1"; return; fi
    if [ -e "$1/log.old" ] && [ ! -e "$1/state.old" ]; then held="the old data"
    elif [ -e "$1/state" ]; then held="restored data"
    elif has_data "$1"; then held="the old data"
    else held="no data"; fi
    if [ -e "$1/incomplete" ]; then echo "closed:$held of $1"; else echo "$held of $1"; fi
  }'

# `progress` becomes `copying` with step 1, `swapping` with step 3, and then `done`.
backup='' overwrite='' accept_loss='' options='' ordinals='' progress=''
while [ $# -gt 0 ]; do
  case $1 in
    --backup) backup=${2:?expected the name of a backup after --backup} && shift ;;
    --backup=) fail 'expected the name of a backup after --backup=' ;;
    --backup=*) backup=${1#*=} ;;
    --overwrite) overwrite=yes ;;
    --accept-loss) accept_loss=$1 ;;
    *) options="$options $1" ;;
  esac
  shift
done

# in_claim ORDINAL SCRIPT ARGUMENT...
in_claim() {
  claim=$1 commands=$2
  shift 2
  within "$claim" "cd $DATA; ARRIVING=$ARRIVING; CHECKED=$CHECKED; $IN_CLAIM; $commands" "$@"
}

clean_up() {
  if [ "$progress" = copying ]; then
    for ordinal in $ordinals; do (in_claim "$ordinal" 'rm -rf $ARRIVING') 2> /dev/null || true; done
  fi
  [ "$progress" = done ] || report >&2
  [ -z "$progress" ] || (within backups "rm -rf $RESTORED") || echo "$RESTORED may be left in the claim quorate-backups" >&2
  remove_helpers
}

report() {
  echo 'The restore has not finished.'
  unknown='what it held before'
  [ "$progress" != swapping ] || unknown='its old data or the restored data: its helper pod does not answer'
  for ordinal in $ordinals; do
    held=$(in_claim "$ordinal" 'for one in $(folders); do describe "$one"; done' 2> /dev/null) || held=$unknown
    echo "${held:-no data}" | sed -e 's/^closed:\(.*\)/\1, which refuses to start/' -e "s/^/  data-quorate-$ordinal holds /"
    case $held in *closed:*) is_closed=yes ;; esac
  done
  # An earlier run may have closed the folders.
  [ -z "${is_closed:-}" ] || [ "$progress" = swapping ] || echo 'Do not start the nodes.'
  case $progress in
    '') echo 'This run has changed no data. Remove the cause, and run the script again: on empty claims, nodes form an empty cluster.' ;;
    copying) echo 'This run has deleted no data. Remove the cause, and run the script again.' ;;
    swapping) echo "Do not start the nodes. Run the script again, with --overwrite --backup $backup${accept_loss:+ $accept_loss}" ;;
  esac
}

choose_backup() {
  names=$(within backups 'ls /backups')
  names=$(echo "$names" | grep -E '^[0-9T-]{19}(\.partial)?$') || fail "the claim quorate-backups has no backup"
  backup=${backup%/}
  backup=${backup#/backups/}
  [ -n "$backup" ] || backup=$(echo "$names" | grep -v partial | tail -n 1)
  has "$backup" "$names" || fail "--backup: expected one of $(echo "$names" | xargs)"
  nodes=$(within backups 'ls "/backups/$1"' "$backup")
  nodes=$(echo "$nodes" | grep -xE 'quorate-[0-9]+(\.[0-9]+)?') || fail "the backup $backup has no folder of a node"
}

# The nodes of a pod that have a backup, such as quorate-1 and quorate-1.2 for 1.
nodes_of() {
  echo "$nodes" | grep -E "^quorate-$1(\.|\$)" || true
}

require_no_data() {
  held=$(in_claim "$1" 'for one in $(folders); do if has_data "$one"; then echo "$one"; fi; done')
  [ -z "$held" ] || fail "the claim data-quorate-$1 holds data, and nothing was changed: add --overwrite to replace it"
}

# prepare ORDINAL: step 1.
prepare() {
  # shellcheck disable=SC2046
  in_claim "$1" 'for one in "$@" $(folders); do has_data "$one" || close "$one"; done; rm -rf $ARRIVING; mkdir $ARRIVING' \
    "quorate-$1" $(nodes_of "$1")
}

# require_room ORDINAL, where `sizes` has the KiB of each restored folder.
require_room() {
  needed=$(echo "$sizes" | awk -v pod="^quorate-$1([.]|\$)" '$2 ~ pod { sum += $1 } END { printf "%.0f", sum }')
  disk=$(in_claim "$1" 'df -Pk .')
  free=$(echo "$disk" | awk 'NR == 2 { print $4 }')
  [ "$free" -ge "$needed" ] ||
    fail "the claim data-quorate-$1 has $free KiB free, and the restored data needs $needed KiB beside the old: see \"Larger volumes\" in README.md"
}

# copy_folder NODE ORDINAL: step 2. The stream has no marker, but the checksums have.
copy_folder() {
  kube exec quorate-helper-backups -- tar -C $RESTORED -cf - "$1" |
    kube exec -i "quorate-helper-$2" -- tar -C $DATA/$ARRIVING -xf - || fail "the copy of $1 has failed"
  checksum='cd "$1"; sync; cksum state/*'
  sent=$(within backups "$checksum" "$RESTORED/$1")
  arrived=$(within "$2" "$checksum" "$DATA/$ARRIVING/$1")
  [ "$arrived" = "$sent" ] || fail "the copy of $1 is damaged"
  in_claim "$2" ': > "$ARRIVING/$1/$CHECKED"' "$1"
  echo "copied $1 to data-quorate-$2"
}

# close_old ORDINAL: step 3.
close_old() {
  # shellcheck disable=SC2046
  in_claim "$1" 'require_copies "$@"; for one in $(folders); do close "$one"; done' $(nodes_of "$1")
}

# finish ORDINAL: step 4. Only `swap` deletes data.
finish() {
  if [ -n "$overwrite" ]; then place=swap; else place=fill; fi
  # shellcheck disable=SC2046
  in_claim "$1" 'place=$1; shift; require_copies "$@"
    for one in $(folders); do $place "$one"; done; for one in $(folders); do open "$one"; done; rm -r $ARRIVING; sync' \
    $place $(nodes_of "$1")
}

require_stopped
read_cluster
kube get pvc quorate-backups > /dev/null
remove_helpers
trap clean_up EXIT
trap 'exit 1' INT TERM HUP
start_helper backups quorate-backups /backups
reach_bound_claims
choose_backup

count=$(($(echo "$nodes" | cut -d - -f 2 | cut -d . -f 1 | sort -n | tail -n 1) + 1))
# Pods without a backup count too: their folders belong to the old cluster, which the new one rejects.
ordinals=$( (seq 0 $((count - 1)) && echo "$bound") | grep . | sort -nu)
# A refusal must come before the new claims exist: on them, nodes could form an empty cluster.
[ -n "$overwrite" ] || for ordinal in $bound; do require_no_data "$ordinal"; done
# shellcheck disable=SC2086
reach_new_claims $ordinals
# A claim without a volume may get one that has data.
[ -n "$overwrite" ] || for ordinal in $ordinals; do has "$ordinal" "$bound" || require_no_data "$ordinal"; done

progress=copying
for ordinal in $ordinals; do prepare "$ordinal"; done
# shellcheck disable=SC2046,SC2086
within backups 'to=$1; shift; rm -rf "$to"; quorate restore "$@" --new-cluster "$to"' $RESTORED $(echo "$nodes" | sed "s|^|/backups/$backup/|") $accept_loss
sizes=$(within backups 'cd "$1"; du -sk -- *' $RESTORED)
for ordinal in $ordinals; do require_room "$ordinal"; done
for ordinal in $ordinals; do
  for node in $(nodes_of "$ordinal"); do copy_folder "$node" "$ordinal"; done
done

require_stopped
progress=swapping
[ -z "$overwrite" ] || for ordinal in $ordinals; do close_old "$ordinal"; done
# Claims without a backup end up empty, so they come last: on their own, their nodes could form a new cluster.
for ordinal in $ordinals; do [ -z "$(nodes_of "$ordinal")" ] || finish "$ordinal"; done
for ordinal in $ordinals; do [ -n "$(nodes_of "$ordinal")" ] || finish "$ordinal"; done
progress=done

case $backup in *.partial) count="at least $count" ;; esac
echo "restored $backup: set \`count\` in kustomization.yaml to $count, and apply it"
