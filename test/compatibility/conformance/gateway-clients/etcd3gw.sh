# The tests that etcd3gw ships, against a member on the port that they expect. `$1`: the folder of install.sh, `$2`: Quorate.
set -euo pipefail
ip link set lo up
cd "$1"
node "$2" --data-dir etcd3gw 2>etcd3gw.log &
until curl -sf http://127.0.0.1:2379/health; do sleep 0.2; done
PYTHONPATH=$PWD/python /usr/bin/python3 -m unittest etcd3gw.tests.test_client etcd3gw.tests.test_etcd3gw 2>&1
