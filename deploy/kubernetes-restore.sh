#!/bin/sh
# Restores a backup of kubernetes-backup.yaml into the nodes' claims, as a new cluster. The nodes must be stopped.
#
#   kubernetes-restore.sh [--backup NAME] [--overwrite] [options for kubectl]
#
# --backup     a folder of the claim quorate-backups. Default: the latest complete backup
# --overwrite  deletes what the nodes' claims hold, once the backup has proven readable. Without it, they must be empty
set -eu
# shellcheck source=kubernetes-helpers.sh
. "$(dirname "$0")/kubernetes-helpers.sh"

DATA=/opt/quorate/data
RESTORED=/backups/restored
# A node never starts on a folder in here, so an interrupted copy does no harm.
ARRIVING=.restoring

backup='' overwrite='' options=''
while [ $# -gt 0 ]; do
  case $1 in
    --backup) backup=${2:?expected the name of a backup after --backup} && shift ;;
    --backup=*) backup=${1#*=} ;;
    --overwrite) overwrite=yes ;;
    *) options="$options $1" ;;
  esac
  shift
done

# within HELPER SCRIPT ARGUMENT...
within() {
  helper=quorate-helper-$1 script=$2
  shift 2
  kube exec "$helper" -- sh -ec "$script" sh "$@"
}

clean_up() {
  within backups "rm -rf $RESTORED" 2> /dev/null || true
  remove_helpers
}

choose_backup() {
  names=$(within backups 'ls /backups' | grep -E '^[0-9T-]{19}(\.partial)?$') || fail "the claim quorate-backups has no backup"
  [ -n "$backup" ] || backup=$(echo "$names" | grep -v partial | tail -n 1)
  echo "$names" | grep -qxF -- "$backup" || fail "--backup: expected one of $(echo "$names" | xargs)"
}

# The number of the pod that has a node, such as 1 for quorate-1 and quorate-1.2.
ordinal_of() {
  id=${1#quorate-}
  echo "${id%%.*}"
}

create_claim() {
  kube create -f - > /dev/null <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data-quorate-$1, labels: { app: quorate } }
spec: $(spec 'volumeClaimTemplates[0].spec')
END
}

require_empty() {
  for ordinal in $ordinals; do
    held=$(within "$ordinal" "ls $DATA")
    echo "$held" | grep -qvxE '(lost\+found)?' || continue
    fail "the claim data-quorate-$ordinal holds data, and nothing was changed: add --overwrite to delete it"
  done
}

copy_folder() {
  target=$(ordinal_of "$1")
  within backups 'tar -C "$1" -cf - "$2"' $RESTORED "$1" |
    kube exec -i "quorate-helper-$target" -- tar -C $DATA/$ARRIVING -xf -
  checksum='cd "$1"; cat -- */* | cksum'
  sent=$(within backups "$checksum" "$RESTORED/$1")
  [ "$(within "$target" "$checksum" "$DATA/$ARRIVING/$1")" = "$sent" ] || fail "the copy of $1 is damaged: try again"
  echo "copied $1 to data-quorate-$target"
}

require_stopped
kube get pvc quorate-backups > /dev/null
remove_helpers
trap clean_up EXIT
trap 'exit 1' INT TERM HUP
start_helper backups quorate-backups /backups
await_helpers
choose_backup
nodes=$(within backups 'ls "/backups/$1"' "$backup")

# Pods without a backup count too: their folders belong to the old cluster, which the new one rejects.
claims=$(kube get pvc -l app=quorate -o name)
existing=$(echo "$claims" | sed -n 's|.*/data-quorate-||p')
needed=$(for node in $nodes; do ordinal_of "$node"; done | sort -nu)
ordinals=$(printf '%s\n' "$existing" "$needed" | grep . | sort -nu)
for ordinal in $ordinals; do
  echo "$existing" | grep -qx "$ordinal" || create_claim "$ordinal"
  start_helper "$ordinal" "data-quorate-$ordinal" $DATA
done
await_helpers
[ -n "$overwrite" ] || require_empty

within backups 'rm -rf "$2"; quorate restore "/backups/$1"/* --new-cluster "$2"' "$backup" $RESTORED
require_stopped
for ordinal in $ordinals; do within "$ordinal" "cd $DATA; rm -rf $ARRIVING quorate-*; mkdir $ARRIVING"; done
for node in $nodes; do copy_folder "$node"; done
for ordinal in $needed; do within "$ordinal" "cd $DATA; sync; mv $ARRIVING/* .; sync"; done
for ordinal in $ordinals; do within "$ordinal" "rm -r $DATA/$ARRIVING"; done

count=$(($(echo "$needed" | tail -n 1) + 1))
case $backup in *.partial) count="at least $count" ;; esac
echo "restored $backup: set \`count\` in kustomization.yaml to $count, and apply it"
