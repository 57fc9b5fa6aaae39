# shellcheck shell=bash
# keep.sh PROGRAMS LOCK PORT ETCD_PORT PEER_PORT: runs one API server in the current folder, until no test has used it for a while.
programs=$1 lock=$2 port=$3 etcd=http://127.0.0.1:$4 peer=http://127.0.0.1:$5
idle_seconds_max=20

"$programs/etcd" --data-dir etcd --unsafe-no-fsync --listen-client-urls "$etcd" --advertise-client-urls "$etcd" \
    --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" 2>etcd.log &
servers=($!)
# Collecting garbage less often saves a quarter of the start's processor time.
GOGC=400 "$programs/kube-apiserver" --etcd-servers "$etcd" --bind-address 127.0.0.1 --advertise-address 127.0.0.1 \
    --secure-port "$port" --endpoint-reconciler-type none --tls-cert-file cert.pem --tls-private-key-file key.pem \
    --token-auth-file tokens.csv --authorization-mode RBAC --service-account-issuer "https://127.0.0.1:$port" \
    --service-account-key-file cert.pem --service-account-signing-key-file key.pem \
    --service-cluster-ip-range "10.$((port / 256)).$((port % 256)).0/24" --allow-privileged \
    --disable-admission-plugins ServiceAccount 2>kube-apiserver.log &
servers+=($!)

exec 9<"$lock"
while sleep 1 && [ -e used ] && [ "$(jobs -r | wc -l)" = 2 ]; do
    # The lock stays taken until the folder is gone.
    if [ $((EPOCHSECONDS - $(stat -c %Y used))) -gt $idle_seconds_max ] && flock --nonblock 9; then break; fi
done
kill -KILL "${servers[@]}"
wait
rm -f used
# A test that sees its server fail reads the log.
flock 9
rm -r "$PWD"
