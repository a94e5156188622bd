#!/bin/sh
# Starts HAProxy with the current haproxy.cfg. If it's already running, the new process takes over the listening
# sockets, and the old one drains and exits. If haproxy.cfg is invalid, the old one keeps running. Needs Linux.
cd "$(dirname "$0")" || exit
[ -d /proc/self ] || { echo 'reload.sh needs /proc to find the old HAProxy' >&2; exit 1; }

# Find this folder's HAProxy. We compare the path ourselves, because to pgrep it would be a regular expression, and
# with LC_ALL=C, pgrep replaces each byte that isn't ASCII.
candidates=$(pgrep -f '^haproxy -D -f ') || [ $? = 1 ] || exit # 1 means HAProxy isn't running.
old=
for pid in $candidates; do
  command=$(tr '\000' ' ' 2>/dev/null < "/proc/$pid/cmdline") # The process may have exited meanwhile.
  case $command in "haproxy -D -f $PWD/haproxy.cfg "*) old="$old $pid" ;; esac
done

haproxy -D -f "$PWD/haproxy.cfg" -p haproxy.pid -x haproxy.sock -sf $old 2>/dev/null ||
  haproxy -D -f "$PWD/haproxy.cfg" -p haproxy.pid -sf $old
