#!/bin/sh
# Each container's entrypoint. Every NAME=COMMAND argument becomes an s6 service, which is restarted if it exits.
cd "$(dirname "$0")" || exit
mkdir /lab && cp statistics.cfg ../*.hbs ../*.sh /lab
# HAProxy runs under s6 here. It ignores another signal while it's reloading, so the next reload has to wait.
echo 's6-svc -2 /services/haproxy && sleep 2' > /lab/reload.sh
for service; do
  folder=/services/${service%%=*}
  mkdir -p "$folder"
  printf '#!/bin/sh\ncd /project && exec %s\n' "${service#*=}" > "$folder/run"
  chmod +x "$folder/run"
  echo SIGINT > "$folder/down-signal" # On SIGTERM, `serf agent` would exit without leaving.
done
exec s6-svscan /services
