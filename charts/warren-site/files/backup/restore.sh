#!/bin/sh
# Creates $PGDATA from the file $DUMP in the working directory, or from the newest dump if that is "latest". Runs the SQL in
# $AFTER_RESTORE on it.
set -eu

fail() {
    echo "error: backup.restore: $1" >&2
    exit 1
}

if [ -e "$PGDATA" ]; then
    echo "Nothing was restored, because the volume already has a database."
    exit
fi

set -- warren-*.dump
if [ "$DUMP" = latest ]; then
    [ -f "$1" ] || fail "the volume has no dump. Correct backup.claimName, or remove backup.restore to start with an empty database"
    for DUMP; do
        [ "${DUMP##*-}" = "${1##*-}" ] || fail "the volume has dumps of several databases. Name one of: $*"
    done
elif [ ! -f "$DUMP" ]; then
    fail "the volume has no file $DUMP. Correct backup.claimName, or name one of: $*"
fi

# The directory gets its name only when it is complete, because the pod may end meanwhile.
new=$PGDATA.new
rm -rf "$new"
initdb -D "$new" --username="$PGUSER" --pwfile="$PASSWORD_FILE" --auth-local=trust --auth-host=scram-sha-256 --encoding=UTF8 --locale=C > /dev/null
echo "host all all all scram-sha-256" >> "$new/pg_hba.conf"
# Without a TCP listener, no node sees the unfinished database. With a minimal write-ahead log, the data is written only once.
pg_ctl start --silent -D "$new" --options="-h '' -k $PGHOST -c wal_level=minimal -c max_wal_senders=0"
status=0
pg_restore --no-owner --no-acl --single-transaction --dbname=postgres "./$DUMP" &&
    psql --quiet --dbname=postgres --command="$AFTER_RESTORE" || status=$?
pg_ctl stop --silent --timeout=3600 -D "$new"
[ "$status" = 0 ] || fail "cannot restore $DUMP. Check storage.size and database.image, or name another of: $*"
mv "$new" "$PGDATA"
echo "Restored $DUMP."
