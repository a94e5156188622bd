#!/bin/sh
# Starts HAProxy with the current haproxy.cfg. If it's already running, the new process takes over the listening
# sockets, and the old one drains and exits. If haproxy.cfg is invalid, the old one keeps running.
cd "$(dirname "$0")" || exit
old=$(pgrep -f "^haproxy -D -f $PWD/haproxy.cfg") || [ $? = 1 ] || exit # 1 means HAProxy isn't running.
haproxy -D -f "$PWD/haproxy.cfg" -p haproxy.pid -x haproxy.sock -sf $old 2>/dev/null ||
  haproxy -D -f "$PWD/haproxy.cfg" -p haproxy.pid -sf $old
