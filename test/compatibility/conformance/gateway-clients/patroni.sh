# Two PostgreSQL servers under Patroni, which keeps its state in three members of Quorate: the first server is founded, the second one
# follows it; the first is killed, and a member with it; the second one takes over, and the first one comes back.
# `$1`: the folder of install.sh, `$2`: Quorate. Says on stdout what has become of the servers.
set -euo pipefail
ip link set lo up
chmod 755 "$1"
cd "$1"

cluster=m1=http://127.0.0.1:2380,m2=http://127.0.0.1:22380,m3=http://127.0.0.1:32380
start_member() { # name, and what its ports begin with
  node "$2" --name "$1" --data-dir "$1" --initial-cluster "$cluster" \
    --listen-client-urls "http://127.0.0.1:${3}79" --listen-peer-urls "http://127.0.0.1:${3}80" 2>"$1.log" &
}
start_member m1 "$2" 23
member=$!
start_member m2 "$2" 223
start_member m3 "$2" 323
until curl -sfo health http://127.0.0.1:22379/health; do sleep 0.2; done

configure() {
  mkdir "pg$1"
  chown postgres "pg$1"
  cat >"pg$1.yml" <<YAML
scope: demo
name: pg$1
restapi: { listen: "127.0.0.1:800$1", connect_address: "127.0.0.1:800$1" }
etcd3: { hosts: ["127.0.0.1:2379", "127.0.0.1:22379", "127.0.0.1:32379"] }
bootstrap:
  dcs: { ttl: 20, loop_wait: 2, retry_timeout: 5, postgresql: { use_pg_rewind: true, parameters: { wal_log_hints: "on" } } }
  initdb: [{ encoding: UTF8 }, data-checksums]
  pg_hba: ["host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust", "local all all trust"]
postgresql:
  listen: 127.0.0.1:543$1
  connect_address: 127.0.0.1:543$1
  data_dir: $PWD/pg$1/data
  bin_dir: /usr/lib/postgresql/15/bin
  pgpass: $PWD/pg$1/pass
  authentication: { replication: { username: replicator, password: r }, superuser: { username: postgres, password: p } }
  parameters: { unix_socket_directories: $PWD/pg$1 }
YAML
}
start_server() {
  setpriv --reuid=postgres --regid=postgres --clear-groups env HOME="$PWD/pg$1" PYTHONPATH="$PWD/python" \
    /usr/bin/python3 -m patroni "pg$1.yml" >>"pg$1.log" 2>&1 &
}
until_it_is() { # number of the server, role
  for _ in $(seq 600); do
    if curl -s "http://127.0.0.1:800$1/patroni" | grep -q "\"state\": \"running\".*\"role\": \"$2\""; then
      echo "pg$1 is $2"
      return
    fi
    sleep 0.5
  done
  tail -n 30 "pg$1.log" >&2
  exit 1
}
ask() {
  psql -qAt -h 127.0.0.1 -p "543$1" -U postgres -c "$2"
}

configure 1
configure 2
start_server 1
first=$!
until_it_is 1 master
start_server 2
until_it_is 2 replica
ask 1 'create table t (a int); insert into t values (7)'
until [ "$(ask 2 'select a from t' 2>/dev/null)" = 7 ]; do sleep 0.2; done
kill -9 $first "$(head -n 1 pg1/data/postmaster.pid)" $member
until_it_is 2 master
echo "it has $(ask 2 'select a from t')"
start_server 1
until_it_is 1 replica
