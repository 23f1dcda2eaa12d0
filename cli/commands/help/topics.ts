/**
 * What `proglog help TOPIC` says: what several verbs have in common, on one screen
 * each.
 */
export interface Topic {
  readonly summary: string;
  readonly text: string;
}

export const TOPICS: ReadonlyMap<string, Topic> = new Map([
  ["offsets", {
    summary: "where in a log: numbers, earliest, latest, -10, @TIME",
    text: `
The records of a log have the offsets 0, 1, 2 and so on. An offset is never used
twice, even after its record was deleted.

  earliest       the oldest record
  latest         the end of the log: only new records
  42             the record with this offset
  -10            the last ten records
  @1h  @08:30    the first record appended since then: \`proglog help times\`

  $ proglog consume --offset -10 --follow
  $ proglog consume --offset 42 --count 1 --json
  $ proglog logs describe orders              # its first and next offset`,
  }],
  ["times", {
    summary: "how to write times and durations, and which clock counts",
    text: `
  1h  90m  7d          this long ago; also 250ms, 5s, 1h30m
  08:30                today
  2026-01-31           that day at 00:00
  2026-01-31 08:30     with a time; or ISO 8601: 2026-01-31T08:30:00Z

Times without a zone are local times of this machine. The time of a record is
when the leader appended it, by the leader's clock. A producer can add a time of
its own: --json prints it as timestamp_ms; --since and --until do not use it.

  $ proglog consume --since 08:00 --until 08:30 --format '%t %v\\n'
  $ proglog explain --since 1h`,
  }],
  ["consistency", {
    summary: "what a read can miss, and what an acknowledgement means",
    text: `
A record is acknowledged when a majority of the nodes has it on disk. With
--consistency a read returns

  linearizable   every record that was acknowledged before it began, from any
                 node (default)
  leader         the same, from the leader only
  local          what the asked node has: it can lack new records, and works
                 without a majority

A write without an answer may be in the log. The command says so, and
\`proglog consume --offset -10\` shows it.`,
  }],
  ["formats", {
    summary: "how records are printed and read: lines, JSON, --format",
    text: `
  (nothing)      each value, and a newline
  --raw          values one after another
  --table        offset, time, key and value in columns
  --json         one object a line: offset, append_time_ms, key, headers, value;
                 value_base64 for bytes that are not text
  --format TEXT  %o offset   %t time, %T in ms   %k key   %v value
                 %S size of the value   %h headers   %%   \\n \\t \\0

\`proglog produce\` reads lines of text that end in \\n or \\r\\n. It skips a byte
order mark, and refuses compressed files and UTF-16. With --delimiter it keeps
all other bytes; --file makes one record of a whole file.

\`proglog produce --json-input\` reads the output of --json, also after jq:

  $ proglog consume --json | proglog produce --json-input --addr other:8400
  $ proglog consume --format '%k=%v\\n'`,
  }],
  ["certificates", {
    summary: "certificates of agents and clients, and how to renew them",
    text: `
\`proglog certs init\` creates an authority (ca.pem) and certificates for agents
(server, peer) and clients (root, nobody), in ~/.proglog or $CONFIG_DIR. The
common name of a client's certificate is its subject in policy.csv.

  $ proglog certs issue alice                 # a certificate for alice
  $ proglog produce hi --as alice             # uses it
  $ proglog certs bundle log2 --host log2.example.net
                                     # the files for another machine
  $ proglog certs show               # with the days until they expire
  $ proglog certs renew              # agents load the new files by themselves

Keep ca-key.pem away from the agents: its holder can act as anyone.`,
  }],
  ["contexts", {
    summary:
      "names for clusters and users; options in files and the environment",
    text: `
An option comes from the command line, else from the environment (PROGLOG_ADDR
for --addr), else from the config file: --config-file, or config.yaml in
~/.proglog or $CONFIG_DIR. Contexts in this file name clusters and users:

  context: dev
  contexts:
    dev:  { addr: "127.0.0.1:8400" }
    prod: { addr: ["10.0.0.1:8400", "10.0.0.2:8400"], as: alice }

  $ proglog status --context prod
  $ proglog copy --from prod/orders --to dev/orders
  $ proglog config show status        # the options in use, and their sources
  $ proglog config check FILE`,
  }],
  ["exit-codes", {
    summary: "0 done, 1 failed, 2 wrong usage, 3 needs attention",
    text: `
  0          done
  1          failed; stderr has the reason and what to do
  2          wrong usage: an unknown option, or an invalid value
  3          health, doctor: the cluster works, but something needs attention
  130, 143   ended by Ctrl-C or SIGTERM before the end; what was printed until
             then is done

  $ proglog health --wait --timeout 60s && ./after_the_start.sh`,
  }],
]);
