# Loads the topic "orders" into PostgreSQL, exactly once. Run it with sh in this
# directory, under a supervisor. It fails in these cases:
#
# - The database is down or was restored. The next start continues from the
#   database's position.
# - The log was deleted and created again. The next start loads the new log and
#   keeps the old rows.
# - A record is not an order. Change load.sql to store such records elsewhere.
# - Retention deleted records before they were loaded. Set next_offset in the
#   table "positions" to the first remaining record.
#
# To load everything again, empty both tables.
set -e
log=$(proglog topics describe orders -p 0 --json)
position=$(psql -qXAt -v ON_ERROR_STOP=1 -v log="$log" -f position.sql)
case $log in
  *'"postgresql"'*) proglog groups reset postgresql --kind cursor --topic orders -p 0 --to "$position" --yes ;;
esac
exec proglog consume --topic orders -p 0 --cursor postgresql --json --exec-batch 1000 \
  --exec 'psql -qX -v ON_ERROR_STOP=1 -f load.sql > /dev/null'
