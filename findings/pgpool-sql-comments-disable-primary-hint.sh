#!/usr/bin/env bash
# Pgpool-II 4.3.5: with allow_sql_comments, a SELECT that begins with /*NO LOAD BALANCE*/ goes to a standby.
#
# That comment is the usual way to keep one read on the primary. A quota that relies on it reads an old count as soon as
# an operator allows comments, for example for the tags of a tracing library. A locking clause works with both settings.
#
# Seen, with PostgreSQL 18.6:
#   allow_sql_comments=off plain=standby hint=primary locking=primary
#   allow_sql_comments=on plain=standby hint=standby locking=primary
#
# Needs Debian 12 and micromamba.
set -euo pipefail

folder=$(mktemp -d)
pids=()
trap 'kill -INT "${pids[@]}" 2> /dev/null || true; wait; rm -rf "$folder"' EXIT
cd "$folder"

micromamba create --quiet --yes --prefix "$folder/postgres" --channel conda-forge postgresql=18.6 > /dev/null
mkdir -p apt/partial
apt=(apt-get -qq -o "Dir::State::Lists=$folder/apt" -o "Dir::Cache=$folder/apt" -o "APT::Sandbox::User=$(id -un)")
"${apt[@]}" update
"${apt[@]}" download 'pgpool2=4.3.5-*' 'libpgpool2=4.3.5-*' libmemcached11 libhashkit2 libpq5
for package in *.deb; do dpkg-deb --extract "$package" pgpool; done
PATH=$folder/postgres/bin:$PATH
libraries=$(echo "$folder"/pgpool/usr/lib/*-linux-gnu)

# PostgreSQL does not run as root.
as_user=(env)
if [ "$(id -u)" = 0 ]; then
  chown 65534 "$folder"
  as_user=(setpriv --reuid 65534 --regid 65534 --clear-groups)
fi

export PGHOST=127.0.0.1 PGUSER=postgres
free_port() { python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'; }

# Starts a server in the background, and waits until it answers on its port.
start() {
  local port=$1
  shift
  "${as_user[@]}" "$@" >> servers.log 2>&1 &
  pids+=($!)
  for _ in $(seq 150); do
    if psql -p "$port" -c 'SELECT 1' &> /dev/null; then return; fi
    sleep 0.2
  done
  cat servers.log
  exit 1
}

primary=$(free_port)
"${as_user[@]}" initdb -D primary --no-sync --auth trust --username postgres > /dev/null
start "$primary" postgres -D primary -p "$primary" -k '' -c cluster_name=primary

standby=$(free_port)
"${as_user[@]}" pg_basebackup -p "$primary" -D standby --no-sync --checkpoint=fast --write-recovery-conf
start "$standby" postgres -D standby -p "$standby" -k '' -c cluster_name=standby

for comments in off on; do
  port=$(free_port)
  cat > "$comments.conf" << END
backend_clustering_mode = 'streaming_replication'
listen_addresses = '127.0.0.1'
port = $port
pcp_listen_addresses = ''
pcp_port = $(free_port)
pid_file_name = '$folder/$comments.pid'
socket_dir = '$folder'
pcp_socket_dir = '$folder'
logdir = '$folder'
num_init_children = 2
sr_check_user = 'postgres'
load_balance_mode = on
backend_hostname0 = '127.0.0.1'
backend_port0 = $primary
backend_weight0 = 0
backend_hostname1 = '127.0.0.1'
backend_port1 = $standby
backend_weight1 = 1
allow_sql_comments = $comments
END
  start "$port" env "LD_LIBRARY_PATH=$libraries" pgpool/usr/sbin/pgpool --dont-detach -f "$folder/$comments.conf"

  query="SELECT current_setting('cluster_name')"
  plain=$(psql -p "$port" -Atc "$query")
  hint=$(psql -p "$port" -Atc "/*NO LOAD BALANCE*/ $query")
  locking=$(psql -p "$port" -Atc "$query FOR SHARE")
  echo "allow_sql_comments=$comments plain=$plain hint=$hint locking=$locking" | tee -a seen
done

diff - seen << END
allow_sql_comments=off plain=standby hint=primary locking=primary
allow_sql_comments=on plain=standby hint=standby locking=primary
END
