# shellcheck shell=sh
# Runs the background command $1 in a container, with a wait of at most $2 seconds in place of its WAIT_CMD.
#
# The wait is a file, because commands call it from other programs, and as other users. Every child is waited for:
# an orphan would go to the container's process 1, and PostgreSQL restarts when an unknown child dies.
for base in "${TMPDIR:-/tmp}" /tmp /dev/shm ""; do
    [ "$base" ] || { echo "a background action needs a writable /tmp or /dev/shm" >&2 && exit 1; }
    folder=$(mktemp -d "$base/isthmus-rule.XXXXXX" 2>/dev/null) && break
done
: >"$folder/hold"
: >"$folder/state"
printf '%s\n' '#!/bin/sh' "echo waiting >'$folder/state'; tenths=$(($2 * 10))" "while [ -e '$folder/hold' ]; do
    [ \$tenths -gt 0 ] || { echo expired >'$folder/state'; break; }
    if sleep 0.1 2>/dev/null; then tenths=\$((tenths - 1)); else sleep 1; tenths=\$((tenths - 10)); fi
done" >"$folder/wait"
chmod 755 "$folder" "$folder/wait"
chmod 666 "$folder/state"
# Containers mount /dev/shm with noexec.
if [ -x "$folder/wait" ]; then wait=$folder/wait; else wait="sh $folder/wait"; fi

rest=$1 command=
# shellcheck disable=SC2016
placeholder='${WAIT_CMD}'
while [ "${rest#*"$placeholder"}" != "$rest" ]; do
    command=$command${rest%%"$placeholder"*}$wait
    rest=${rest#*"$placeholder"}
done
# The command must go on to its unlock even if the operator has gone.
trap '' PIPE HUP
{
    sh -c "$command$rest" </dev/null >&2
    echo $? >"$folder/status"
} &

until [ -s "$folder/state" ] || [ -e "$folder/status" ]; do sleep 0.1 2>/dev/null || sleep 1; done
early=
if [ -s "$folder/state" ]; then
    echo
    read -r _
    read -r state <"$folder/state"
    if [ "$state" = expired ] || [ -e "$folder/status" ]; then early=yes; fi
fi
rm "$folder/hold"
wait
read -r status <"$folder/status"
rm -r "$folder"
[ -z "$early" ] || { echo "the command stopped waiting before the volumes were done" >&2 && exit 1; }
exit "$status"
