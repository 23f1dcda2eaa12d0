// The texts of `proglog help TOPIC`. Each covers a concept that several
// commands share, and fits on one screen.

/** A help topic: a one-line summary and the full text. */
export interface Topic {
  readonly summary: string;
  readonly text: string;
}

/** The help topics by name. */
export const TOPICS: ReadonlyMap<string, Topic> = new Map([
  ["offsets", {
    summary: "positions in a topic: numbers, earliest, latest, -10, @TIME",
    text: `
The records of a partition have the offsets 0, 1, 2 and so on. Deleting records
does not free their offsets. Offsets are reused only if the newest records are
lost, as after a forced election or the restore of a backup.

  earliest       the oldest record
  latest         the end of the partition: only new records
  42             the record with this offset
  -10            the last ten records
  @1h  @08:30    the first record appended since then: \`proglog help times\`

Each partition of a topic has its own offsets. In consume, -10 selects ten
records in total; in a reset of a group or a cursor, ten in each partition.

  $ proglog consume --offset -10 --follow
  $ proglog consume --offset 42 --count 1 --json
  $ proglog topics describe orders            # its first and next offset`,
  }],
  ["times", {
    summary: "formats of times and durations, and which clock applies",
    text: `
  1h  90m  7d          this long ago; also 250ms, 5s, 1h30m
  08:30                today
  2026-01-31           that day at 00:00
  2026-01-31 08:30     with a time; or ISO 8601: 2026-01-31T08:30:00Z

Times without a zone are in this machine's time zone. The time of a record is
when the leader appended it, by the leader's clock. A producer can add its own
timestamp: --json prints it as timestamp_ms; --since and --until ignore it,
except for a time before the restore of a topic, which gets new append times.

  $ proglog consume --since 08:00 --until 08:30 --format '%t %v\\n'
  $ proglog doctor history --since 1h`,
  }],
  ["consistency", {
    summary: "what a read can miss, and what an acknowledgement means",
    text: `
A record is acknowledged when a majority of the nodes has it on disk. The
--consistency option selects what a read returns:

  linearizable   every record acknowledged before the read began, from any
                 node, unless an open transaction withholds it (default)
  leader         the same, but from the leader only
  local          the records on the node at --addr, or on another if it fails:
                 may be stale, but works without a majority

Every read stops at the first record of an open Kafka transaction, and omits the
later records of all producers. The command then prints a notice.

A write that gets no response may still have been appended. The command reports
this case; check with \`proglog consume --offset -10\`.`,
  }],
  ["formats", {
    summary: "how records are printed and read: lines, JSON, --format",
    text: `
  (default)      each value, followed by a newline
  --raw          values without separators
  --table        offset, time, key and value in columns
  --json         one object per line: offset, append_time_ms, key, headers,
                 value; value_base64 for bytes that are not text
  --format TEXT  %o offset   %t time, %T in ms   %k key   %v value
                 %S size of the value   %h headers   %p partition
                 %%   \\n \\t \\0

On a terminal, every format except --raw escapes control characters.

\`proglog produce\` reads lines of text that end in \\n or \\r\\n. It skips a byte
order mark, and rejects compressed files and UTF-16. With --delimiter it keeps
all other bytes; --file appends a whole file as one record.

\`proglog produce --json-input\` reads the output of --json, even after jq:

  $ proglog consume --json | proglog produce --json-input --addr other:8400
  $ proglog consume --format '%k=%v\\n'`,
  }],
  ["permissions", {
    summary: "users, grants and roles, and the form ACTION:RESOURCE",
    text: `
\`proglog invite\` sets up a machine, \`proglog users\` manages users and their
credentials, and \`proglog access\` decides what they may do.

A grant or denial applies to a user, to role:NAME, or to * for everyone. Its
permission has the form ACTION:RESOURCE, and a name that ends in * is a prefix.

  actions     produce, consume, create, describe, delete, alter,
              describe-configs, alter-configs, admin, all
  resources   a topic, group:NAME, transaction:ID, cursor:TOPIC:NAME,
              queue:TOPIC:NAME, cluster

  $ proglog users create shop --grant consume:orders > shop.token
  $ proglog consume --topic orders --token-file shop.token
  $ proglog access grant shop 'produce,create:shop-*'
  $ proglog access explain shop produce:shop-eu
  $ proglog users disable shop

Changes apply on every node. A denial, a disabled user and a revoked credential
override the agents' files.`,
  }],
  ["certificates", {
    summary: "certificates of nodes and clients, and how to renew them",
    text: `
\`proglog certs init\` creates a CA (ca.pem) and certificates for nodes (server,
peer) and clients (root, nobody), in ~/.proglog or $CONFIG_DIR. The common name
of a client certificate names its user: see \`proglog help permissions\`.

  $ proglog invite node 10.0.0.2     # set up or renew another node
  $ proglog invite client bob        # set up or renew a client elsewhere
  $ proglog certs show               # show the days until they expire
  $ proglog certs renew              # nodes reload the files automatically
  $ proglog users cert revoke bob    # reject a certificate on all nodes

Keep ca-key.pem away from the nodes: its holder can act as anyone.`,
  }],
  ["contexts", {
    summary:
      "named clusters and users; options in config files and the environment",
    text: `
Options are read from the command line first, then the environment (PROGLOG_ADDR
for --addr), then the config file: --config-file, or config.yaml in ~/.proglog
or $CONFIG_DIR. A context in that file names a cluster and a user:

  context: dev
  contexts:
    dev:  { addr: "127.0.0.1:8400" }
    prod: { addr: ["10.0.0.1:8400", "10.0.0.2:8400"], as: alice }

  $ proglog config context add test addr=10.0.1.1:8400 as=bob
  $ proglog config context use test
  $ proglog status --context prod
  $ proglog copy --from prod/orders --to dev/orders
  $ proglog config show status        # the options in use, and their sources
  $ proglog config check FILE`,
  }],
  ["kafka", {
    summary: "Kafka clients, topics and consumer groups",
    text: `
A node serves Kafka clients on the port of --kafka-addr, and \`proglog dev\`
opens that port too. Kafka clients and proglog commands see the same topics and
groups. --topic covers all partitions of a topic, and --partition selects one.

  $ proglog agent --kafka-addr 127.0.0.1:9092
  $ proglog agent --kafka-addr 0.0.0.0:9093,plaintext://127.0.0.1:9092
  $ proglog access grant '*anonymous' all:orders all:group:billing
  $ proglog topics create orders --partitions 12
  $ proglog consume --topic orders
  $ proglog groups describe billing`,
  }],
  ["exit-codes", {
    summary: "0 success, 1 failure, 2 usage error, 3 needs attention",
    text: `
  0          success
  1          failure; stderr has the reason and a suggested fix
  2          usage error: an unknown option, or an invalid value
  3          status --check, doctor: the cluster works, but needs attention;
             access explain: denied; a revocation: a node has not confirmed it;
             queues show --wait: the job is dead or canceled;
             copy from Kafka: it is correct so far, but producers cannot switch
  130, 143   interrupted by Ctrl-C or SIGTERM; everything reported until then
             was completed

  $ proglog status --check --wait --timeout 60s && ./after_the_start.sh`,
  }],
]);
