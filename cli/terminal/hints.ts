/**
 * What to do next after a failure: by its cause where one is named (`kind` of the
 * details), else by the verb, else by its code.
 */
import type { ProglogError } from "../../core/errors.ts";

/** One imperative sentence, without a period. */
export function hintFor(error: ProglogError, verb = ""): string {
  if (verb === "produce" && error.outcome === "unknown") {
    return BY_CODE.outcome_unknown;
  }
  const { kind = "", directory = "DIR", flags = "" } = error.details;
  const hint = BY_CAUSE[`${kind} ${error.code}`] ?? BY_CAUSE[kind] ??
    BY_VERB[`${verb} ${error.code}`] ?? BY_CODE[error.code];
  return hint.replace("DIR", `${directory}`).replace("FLAGS", `${flags}`);
}

/** Under a kind alone, or a kind and a code. */
const BY_CAUSE: Readonly<Record<string, string>> = {
  advertised_host:
    "Or advertise a name that it has, with --advertise-addr NAME:PORT",
  "certificate not_found":
    "Make certificates with `proglog certs init`, name others with the --tls flags, or use --insecure for the agent and all commands",
  "certificate already_exists":
    "Use --force to replace all of them; certificates of the old authority stop working",
  "backup already_exists":
    "Choose another name, or replace the file with --force",
  backup_log: "See its logs with `proglog backup verify FILE`",
  backup: "Use another backup: this one is incomplete",
  client_certificate:
    "Copy root-client.pem and root-client-key.pem from the machine that has ca-key.pem, or create others there with `proglog certs issue NAME` and add --as NAME",
  bench:
    "Omit --log to use a temporary log, or add --yes to keep the records in this one",
  cluster_replaced:
    "If the cluster was restored, run the command again; else check --addr",
  config: "Correct the file, or name another with --config-file",
  copy:
    "`proglog logs describe` shows the positions of copies; `proglog logs set LOG --label NAME=` deletes one, and the next copy starts from the beginning",
  copy_cluster:
    "If the cluster was restored from a backup, run the command again: it resumes the copy",
  copy_diverged:
    "Copy into a new log, or add --offset with the first source offset that the target lacks",
  copy_log_gone:
    "After a rename, run the command with the new name to resume; after a deletion, it starts a new copy",
  deleted_cursor: "List them with `proglog logs` and `proglog cursors`",
  dev:
    "Stop the process that uses these ports or this directory, or choose others with --base-port and --dir",
  exec:
    "Check the path, permissions and #! line of the program in --exec, and of the programs that it runs",
  feature_label:
    "Use `proglog feature-level pin` or `proglog feature-level unpin`",
  feature_pin_range:
    "`proglog feature-level` shows the level, and what each node supports",
  feature_pinned:
    "If you no longer need to roll back, run `proglog feature-level unpin`",
  feature_unconfirmed:
    "Start these nodes, or remove them with `proglog remove NODE`",
  feature_unsupported:
    "Upgrade these nodes, or remove them with `proglog remove NODE`",
  "follow locked": "Stop the other process first",
  follow_directory: "Name one file, and run one command for each file",
  follow_pipe: "Read it without --follow: `proglog produce < FILE`",
  "input permission_denied":
    "Check the permissions of the file and its directories",
  "input too_large": "Split the file: no agent accepts a larger record",
  position:
    "Repair the file, or delete it to append the followed file again from its beginning",
  foreign_file:
    "Move that file to another directory, and try again: the log is not damaged",
  directory: "Name a file, or pass several with `cat FILE... |`",
  gossip_key:
    "Create it with `proglog certs init` or copy it from another node; --gossip-key-file none turns encryption of gossip off",
  gzip: "Use another copy of the file: this one is damaged or incomplete",
  input_file: "Check the path and its permissions",
  join:
    "Check that --join has gossip addresses, and that all nodes have the same gossip.key",
  join_certificate:
    "Copy the certificates of the cluster from its first machine: all of ~/.proglog except ca-key.pem",
  join_insecure:
    "Then start the first agent with --bind-addr, and both without --insecure",
  join_route: "Check the names in --join and the network, or set --bind-addr",
  foreign_address:
    "Use an address of this machine; behind NAT, use --bind-addr 0.0.0.0:8401 with --advertise-addr",
  second_agent:
    "To run a second agent on this machine, add --data-dir DIR --node-name NAME FLAGS",
  listen:
    "Stop the process that uses it, or choose another address with --rpc-port, --bind-addr or --http-addr",
  long_line: "Split it, or set the end of a record with --delimiter",
  log_files:
    "Keep the files, and start this node with an empty directory if the other nodes have the records",
  newer_format:
    "Start the newer version again; if none ever ran here, the file is damaged",
  older_format:
    "Convert the data with `proglog log upgrade DIR`; the old files stay",
  majority:
    "Start their agents unchanged: they are a majority, and the others join them",
  no_match: "List the logs with `proglog logs`",
  no_text:
    "To append its bytes unchanged, use --file, or add --delimiter '\\n'",
  no_leader:
    "`proglog status` shows the missing nodes; --consistency local reads what this node has",
  no_tls:
    "Check that the port is that for clients (8400 by default), not that of gossip; for agents that run with --insecure, add it here too",
  no_quorum:
    "Start them or repair their network; --consistency local reads what this node has",
  not_a_backup:
    "Name a file that `proglog backup` wrote, uncompressed or compressed with gzip",
  not_confirmed: "Answer y to do it, or add --yes",
  other_version:
    "Use the same version as the agents; `proglog --version` prints the version of this program",
  older_agent:
    "Upgrade the agents; `proglog status --json` prints their versions",
  older_leader:
    "Upgrade one node, and make it the leader with `proglog transfer-leader --to NODE`",
  output: "Free space there, or write to another place",
  own_certificate:
    "Make new certificates with `proglog certs renew`, or name others with the --tls flags",
  recover: "Name only the directories of one cluster",
  restored_log:
    "Restore it under another name, as `--log orders=orders-restored` does, or rename or delete that log first",
  restore:
    "Start a new cluster with empty data directories, and name one of its agents with --addr",
  rotation:
    "Run this command again when the agents have loaded the files: it continues where it stopped",
  silent:
    "Check that the agent runs and that no firewall blocks its port, or raise --timeout",
  spawn: "Check that sh is in PATH, and the limits on processes and open files",
  stdout_closed: "Keep the reader running, or redirect stdout to a file",
  state_missing:
    "Put the file back, or move the directory away and start with an empty one and --join",
  temporary_file:
    "Set TMPDIR to a directory with enough space, or name an uncompressed file",
  too_old: "Install that version and try again; the data is intact",
  unknown_log:
    "List all with `proglog logs`, or create it with `proglog logs create NAME`",
  upgrade:
    "Name the data directory of an older version, and with --to an empty one with enough space",
  wants_tls: "Omit --insecure",
};

/** A verb and a code: an agent is not told to start one. */
const BY_VERB: Readonly<Record<string, string>> = {
  "agent invalid_argument": "Correct it and start again",
  "agent permission_denied":
    "Check the permissions of the files and directories",
  "agent unavailable":
    "Check addresses, ports and the network, and start again",
  "gossip unavailable":
    "Run it again when all nodes answer; running it twice is safe",
  "queues conflict": "See the state of a job with `proglog queues show`",
  "recover locked": "Stop the agent of this directory first",
  "trim offset_out_of_range":
    "Write a time as 7d or 2026-01-31, or see the offsets with `proglog logs describe`",
};

const BY_CODE: Readonly<Record<ProglogError["code"], string>> = {
  already_exists: "Choose another name or remove it first",
  cancelled: "Run the command again",
  conflict: "Read the new records, and decide again",
  corrupt: "First examine the damage with `proglog log verify DIR`",
  deadline_exceeded:
    "Try again, raise --timeout, or check the cluster with `proglog status`",
  disk_full:
    "Free space on that disk or raise its quota, lower --retention-bytes, or drop old records with `proglog trim --before 7d`",
  disk_failed: "Check the disk and the permissions of the directory",
  fenced: "Start it again: it continues from the cursor",
  invalid_argument: "Correct it and run the command again",
  locked: "Stop the other process first, or use another --data-dir",
  not_found: "Check the name",
  not_leader:
    "Try again: the cluster is choosing a leader; `proglog health` says whether it can",
  offset_out_of_range:
    "Use `earliest` or `latest`, or see the range with `proglog status`",
  out_of_order: "Use a new producer id: this one skipped a sequence",
  outcome_unknown:
    "Before you send it again, check with `proglog consume --offset -10` whether the log has it",
  overloaded: "Try again with smaller requests",
  permission_denied:
    "Permit it in the agent's policy.csv, or use another certificate with --tls-cert-file",
  too_large:
    "Send smaller requests, or raise --message-bytes-max or --record-bytes-max of the agents",
  unauthenticated:
    "Use a certificate of this cluster with --tls-cert-file, --tls-key-file and --tls-ca-file",
  unavailable:
    "Start an agent with `proglog agent`, or name a running one with --addr",
  wrong_cluster:
    "Name agents of one cluster only with --addr, or the cluster with --cluster-id",
};
