/**
 * The hints that follow error messages and suggest what to do next. A hint is
 * selected by the error's `details.kind`, then by the command and error code,
 * then by the error code alone.
 */
import { TABLE_NAMES } from "../../core/cluster/tables.ts";
import type { ErrorCode, ProglogError } from "../../core/errors.ts";
import type { ErrorKind } from "../../core/error_kinds.ts";
import {
  HOST_REMEDY,
  LOST_KEY_REMEDY,
  RENEWAL_REMEDY,
  SETUP_REMEDY,
} from "./certificate_remedies.ts";
import { ARCHIVE_REMEDIES } from "./archive_remedies.ts";

const MISSING_TOPIC_HINT =
  "List the topics with `proglog topics`, or create it with `proglog topics create NAME`, unless it was deleted by mistake and needs `proglog backup restore`";
const MISSING_CONFIG_HINT =
  "Correct --config-file. A new or reinstalled machine gets the file from an invitation: run `proglog invite node HOST` on the machine that has ca-key.pem";
const MISSING_ACL_HINT =
  "With your own CA, run `proglog certs init` with an empty CONFIG_DIR, and copy its model.conf and policy.csv. All nodes also need the same gossip.key";
const RESEND_HINT =
  "Before resending, check with `proglog consume --topic TOPIC --offset -10` whether the records were appended. With job IDs or an idempotency key, just repeat the command. `proglog doctor` names what blocks a topic";
/** The command that drops the JSON records without a key. */
const KEY_FILTER = "jq -c 'select(.key or .key_base64)'";
const KEYLESS_COPY_HINT =
  `Copy to a topic that is not compacted, or leave out the records without a key: \`proglog consume --topic SOURCE --json | ${KEY_FILTER} | proglog produce --topic TARGET --json-input\`. Leave out any that were already copied, too`;

/** The first step after a restore has met damage, because the other remedies give up records. */
const ARCHIVE_REPAIR_HINT =
  "If the cluster of this archive still runs, run `proglog backup verify --deep`, after which its leader repairs what it can, and repeat this command";

const CHANGED_JOBS_HINT =
  "Check which jobs have changed with `proglog queues jobs`, and repeat the command for the rest";

/**
 * Returns the hint for an error: an imperative sentence without a final period.
 * It is empty if there is nothing to add to the error's message. `commandName` is
 * the path of the failed command, such as "topics list".
 */
export function findHint(error: ProglogError, commandName = ""): string {
  const isOutcomeUnknown = error.outcome === "unknown" ||
    error.code === "outcome_unknown";
  if (["produce", "transact"].includes(commandName) && isOutcomeUnknown) {
    return RESEND_HINT;
  }
  const changesJobs = ["queues retry", "queues discard"].includes(commandName);
  if (changesJobs && isOutcomeUnknown) return CHANGED_JOBS_HINT;
  if ("possible_change" in error.details) {
    return "The change may have been made: check before you repeat the command. `proglog status` shows the state of the nodes";
  }
  if ("transfer_target" in error.details) {
    return "`proglog status` shows the leader and the state of each node";
  }
  if ("addresses" in error.details) {
    return "Start the agents on these machines, or check the network between them and this one";
  }
  if ("unreachable_node" in error.details) {
    return "Run `proglog doctor` for its state and the remedy";
  }
  if (commandName === "copy" && error.details.kind === "missing_key") {
    return KEYLESS_COPY_HINT;
  }
  if (commandName === "doctor" && error.details.kind === "access_unconfirmed") {
    return "Start the other nodes, so that they elect a leader. Until then, point --addr at a node that has kept its data";
  }
  const isTopicMissing = error.details.kind === "unknown_topic" ||
    error.details.kind === "unknown_log";
  if (commandName === "topics delete" && isTopicMissing) {
    return "List the topics with `proglog topics`, or add --if-exists to skip a missing one";
  }
  const isAclMissing = error.code === "not_found" &&
    error.details.kind === "acl";
  if (commandName === "agent" && isAclMissing) return MISSING_ACL_HINT;
  const isConfigMissing = error.code === "not_found" &&
    error.details.kind === "config";
  if (commandName === "agent" && isConfigMissing) return MISSING_CONFIG_HINT;
  if (error.code === "corrupt" && "pack" in error.details) {
    return "`proglog backup status` shows the damaged packs, and what to do";
  }
  if (commandName === "users password set" && "grant" in error.details) {
    return "Only an administrator or the user's creator can set a password, even your own";
  }
  if (
    error.code === "permission_denied" &&
    error.details.kind !== "schema_registry"
  ) {
    const hint = findAccessHint(error);
    if (hint !== undefined) return hint;
  }
  if (error.code === "unauthenticated" && isTokenLiveLocally(error.message)) {
    return "By this machine's clock, the token is still valid. `proglog status` shows whether the node's clock is wrong";
  }
  const { kind = "", directory = "DIR", flags = "" } = error.details;
  // Only some tables have holders and quotas. The message has the remedy of the others.
  const hasQuotas = TABLE_NAMES.some((name) => name === error.details["table"]);
  if (kind === "table_limit" && !hasQuotas) return "";
  const hint = HINTS_BY_KIND[`${kind} ${error.code}`] ?? HINTS_BY_KIND[kind] ??
    findArchiveHint(error) ?? findCommandHint(commandName, error.code) ??
    HINTS_BY_CODE[error.code];
  // A node whose access rules have expired rejects a read with another kind of error.
  if (
    ["consume", "get"].includes(commandName) &&
    ["no_leader", "no_quorum"].includes(`${kind}`)
  ) {
    return `${hint}; --consistency local reads from one node, unless its access rules have expired`;
  }
  return hint.replace("DIR", `${directory}`).replace("FLAGS", `${flags}`);
}

/** Reports whether a node has rejected a token that has not expired by the local clock. */
function isTokenLiveLocally(message: string): boolean {
  const [, until = ""] = /was valid until (\S+),/.exec(message) ?? [];
  return Date.parse(until) > Date.now();
}

/** Returns the hint for an archive that this command has failed to reach by itself. */
function findArchiveHint({ code, details }: ProglogError): string | undefined {
  const codes = ["unavailable", "permission_denied", "unauthenticated"];
  return codes.includes(code) && "archive" in details
    ? "Check the archive's address, server and permissions, and the AWS_* and proxy variables"
    : undefined;
}

/** Returns the hint of a command, or else of the nearest group that has one. */
function findCommandHint(path: string, code: ErrorCode): string | undefined {
  if (path === "") return undefined;
  return HINTS_BY_COMMAND[`${path} ${code}`] ??
    findCommandHint(path.replace(/ ?\S+$/, ""), code);
}

/** Returns the hint for a denial whose details name the rule or the missing grant. */
function findAccessHint(
  { message, details }: ProglogError,
): string | undefined {
  const { rule, grant } = details;
  if (rule !== undefined) {
    return "A denial overrides all grants. An administrator can remove it with `proglog access revoke --denial`";
  }
  if (grant === undefined) return undefined;
  const command = `\`proglog access grant ${grant}\``;
  if (message.includes(command)) return "";
  return `As an administrator, run ${command}`;
}

/**
 * Hints keyed by "KIND" or "KIND CODE". DIR and FLAGS are replaced with values
 * from the error's details.
 */
const HINTS_BY_KIND: Readonly<Record<string, string>> = {
  access_unconfirmed:
    "Use another node, or run `proglog doctor` for the cause and the remedy",
  access_change: "Ask an administrator who has this access to make the change",
  access_consent: "Nothing was changed",
  access_lockout:
    "Nothing was changed. After a forced change, `proglog access recover` restores access",
  access_recovery:
    "Run it on a node or on the machine of the CA; the keys must be beside --tls-ca-file",
  advertised_host:
    "Or advertise a name that is in the certificate, with --advertise-addr NAME:PORT",
  archive:
    "Check the archive with `proglog backup status`, and repeat the command when it is available",
  ...ARCHIVE_REMEDIES,
  archive_probe:
    "Nothing was changed. Check the address, and the credentials or the mount on these nodes",
  withheld:
    "Try again when the transaction has ended; `proglog cluster transactions` lists and aborts open ones",
  key_lost: "`proglog consume` still prints the older records",
  "key_lost unavailable": "",
  records_lost:
    "Read on from that offset with --offset, or move a cursor there with `proglog groups reset`",
  backup_lost: "`proglog copy` can save the records before the lost ones",
  restore_ambiguous: "Select one of these entries with --to-entry",
  restore_cluster: "Select one with --cluster ID; the newest is listed last",
  restore_directory: "Use an empty directory",
  restore_incomplete: "Run the same `proglog backup restore` command again",
  restore_nothing:
    "Check the URL; `proglog backup status` shows the archive of a running cluster",
  "restore_nothing corrupt":
    `${ARCHIVE_REPAIR_HINT}. Otherwise, put the objects back`,
  restore_packs:
    `${ARCHIVE_REPAIR_HINT}. Otherwise, put the packs back, or add --allow-missing-packs to restore all other records`,
  "restore_time corrupt":
    `${ARCHIVE_REPAIR_HINT}. Otherwise, select one of these times with --to`,
  restore_time: "Select one of these times with --to",
  "certificate not_found":
    `${SETUP_REMEDY}. You can also select other files with the --tls flags, or use --insecure for the agent and all commands`,
  ca_key: "Check that file and its permissions on this machine",
  "ca_key not_found":
    `This machine cannot issue certificates. ${RENEWAL_REMEDY}. ${LOST_KEY_REMEDY}`,
  "ca_key already_exists":
    `This machine already belongs to a cluster. For new certificates, run \`proglog invite\` on the machine that has ca-key.pem. ${LOST_KEY_REMEDY}`,
  "certificate already_exists":
    "Use --force to replace all of them; certificates signed by the old CA will stop working. To add a host instead, run `proglog certs renew --host HOST` on this machine; to add a node, run `proglog invite node HOST` here",
  certificate_host:
    `${HOST_REMEDY}. Or connect with a name that is in the node's certificate`,
  "backup already_exists":
    "Choose another name, or replace the file with --force",
  backup_log: "List the topics in the backup with `proglog backup verify FILE`",
  backup: "Use another backup: this one is incomplete",
  client_certificate:
    "Run this command on the machine that has ca-key.pem. To run commands here, run `proglog invite client NAME --grant PERMISSION` there, and `proglog invite accept NAME.invite` on this machine",
  bench:
    "Omit --topic to use a temporary topic, or add --yes to keep the records in this one",
  cluster_replaced:
    "If the cluster was restored, run the command again; otherwise check --addr",
  config: "Correct the file, or select another with --config-file",
  copy:
    "`proglog topics describe` shows the positions of copies, for each --partition; `proglog topics set TOPIC --label NAME=` deletes one, and the next copy starts from the beginning",
  copy_cluster:
    "If the cluster was restored from a backup, run the command again: it resumes the copy",
  copy_diverged:
    "Copy into a new topic, or add --offset with the first source offset that the target lacks",
  copy_log_gone:
    "After a rename, run the command with the new name to resume; after a deletion, it starts a new copy",
  copy_missed_deletion:
    "Copy into a new topic. To survive longer pauses, raise the source's --tombstone-age",
  missed_deletion:
    "Start at `earliest`, or add --allow-missed-deletions if the reader keeps no state",
  copy_partitions:
    "Copy into a new topic, or add the partitions with `proglog topics grow`",
  topic_queues:
    "Delete unused queues with `proglog groups delete`, or use a topic with fewer partitions",
  deleted_cursor: "Check with `proglog topics` and `proglog groups`",
  deleted_topic:
    "`proglog doctor history` shows who deleted it. If that was a mistake, restore it with `proglog backup restore`",
  dev:
    "Stop the process that uses these ports or this directory, or choose others with --base-port and --dir",
  erasure_blocked:
    "Fix the cause, and run the command again to wait for the erasure",
  exec:
    "Check the path, permissions and #! line of the program in --exec, and of the programs that it runs",
  exec_output: "Make the command print less, or lower --exec-batch",
  translate: "Fix the command of --translate, or inspect the record without it",
  feature_label:
    "Use `proglog cluster feature-level pin` or `proglog cluster feature-level unpin`",
  feature_pin_flag:
    "Restart these agents without the flag, its variable and its config key",
  feature_pin_range:
    "`proglog cluster feature-level` shows the level, and what each node supports",
  "follow locked": "Stop the other process first",
  follow_directory: "Specify a single file, and run one command per file",
  follow_pipe: "Read it without --follow: `proglog produce < FILE`",
  "input permission_denied":
    "Check the permissions of the file and its directories",
  position:
    "Repair the file, or delete it to append the followed file again from its beginning",
  foreign_file:
    "Move that file to another directory, and try again: the log is not damaged",
  discarded_file:
    "Keep the file: only the records before the damage were printed",
  diverged: "`proglog repair dump` prints the entries of a data directory",
  overruled_commit:
    "Start the agent again: it saves its entries, rejoins, and reports them in `proglog doctor`. If it stops again, move the data directory away and start with an empty one and --join; `proglog repair dump` prints the old entries",
  unsaved_entries:
    "Copy and delete earlier saved entries with `proglog repair discarded`, or move the data directory away and start with an empty one and --join; `proglog repair dump` prints the old entries",
  directory: "Specify a file, or pass several with `cat FILE... |`",
  gossip_key:
    "Copy it to this machine from another node, or run `proglog invite node HOST` on the machine that has ca-key.pem; --gossip-key-file none disables gossip encryption",
  gzip: "Use another copy of the file: this one is damaged or incomplete",
  input_file: "Check the path and its permissions",
  invitation:
    "Copy the original file to this machine, or run `proglog invite` again on the machine that has ca-key.pem",
  join:
    "Check that --join lists gossip addresses, and that all nodes have the same gossip.key",
  join_certificate:
    "On the machine that has ca-key.pem, run `proglog invite node HOST` with this machine's name or address, and follow its steps",
  join_insecure: "That command prints the remaining steps for both machines",
  join_route: "Check the names in --join and the network, or set --bind-addr",
  kafka_source: "",
  "kafka_source unavailable": "Check the brokers, and their address in --from",
  schema_refusal: "",
  schema_undecodable:
    "Check the registry's URL and data. `proglog consume --json` without a cursor shows the record, and with --schema-registry none, a command uses the stored bytes",
  "schema_registry conflict":
    "Restore the registry with its former IDs, which the stored records need, and run the command again",
  "schema_registry not_found":
    "Check the subject, version or ID, and the URL of the registry",
  schema_registry:
    "Check the registry, its login and its CA; with --schema-registry none, the command uses the stored bytes",
  console_address:
    "Choose another address with --console-addr or PROGLOG_CONSOLE_ADDR",
  foreign_address:
    "Use an address of this machine; behind NAT, listen on 0.0.0.0, and name the outer address in --advertise-addr, --advertise-kafka-addr or KAFKA_ADVERTISED_LISTENERS",
  second_agent:
    "To run a second agent on this machine, add --data-dir DIR --node-name NAME FLAGS",
  listen:
    "Stop the process that uses it, or choose another address with --rpc-port, --bind-addr, --http-addr or --kafka-addr",
  listen_name:
    "The host name does not resolve. Use a name or an address of this machine, or 0.0.0.0 for all of its addresses",
  lost_denial:
    "Nothing was changed. Choose a name that the denial covers, or repeat it for the new name with `proglog access deny`",
  long_line: "Split the line, or set another record delimiter with --delimiter",
  log_files:
    "Keep the files, and start this node with an empty directory if the other nodes have the records",
  newer_format:
    "Run the newer version again; if no newer version has run here, the file is damaged",
  older_format:
    "Convert the data with `proglog repair upgrade DIR`; the old files are kept",
  majority:
    "Start their agents as usual: they form a majority, and other nodes can join them",
  memory_budget:
    "An operator can see the tables and pools with `proglog cluster usage`",
  missing_key:
    `Give every record a key, with --key or --key-separator. In JSON input, which needs --json-input, add the field "key", or leave out the records without one by piping it through \`${KEY_FILTER}\``,
  not_compacted:
    "Enable compaction with `proglog topics set NAME --compact`, or scan the topic with `proglog consume --key KEY`",
  no_archive:
    "Enable one with `proglog backup enable`; nodes check their local packs in the background",
  no_match: "List the topics with `proglog topics`",
  no_text:
    "To append its bytes unchanged, use --file, or add --delimiter '\\n'",
  no_leader: "`proglog status` shows the missing nodes",
  forwarding: "`proglog doctor` checks the nodes and their certificates",
  handshake_closed:
    "The agent logs why it rejects a connection. If it is not restarting, check --tls-cert-file and --tls-key-file, or the token",
  handshake_failure:
    "Give the server a certificate with an RSA, P-256, P-384 or Ed25519 key, or check that it needs no client certificate",
  no_tls:
    "Check that this is the client port (8400 by default), not the gossip port; if the agent runs with --insecure, add that flag here too",
  no_quorum: "Start them or repair their network",
  not_a_backup:
    "Specify a file written by `proglog backup take`, uncompressed or compressed with gzip",
  confirmation_required: "Check the plan, and repeat the command with --yes",
  not_confirmed: "Enter y to confirm, or add --yes",
  other_version:
    "Use the same version as the nodes; `proglog --version` prints the version of this program",
  older_agent:
    "Upgrade the nodes; `proglog status --json` prints their versions",
  output: "Free some disk space, or write to another destination",
  own_certificate: `${RENEWAL_REMEDY}. Or select others with the --tls flags`,
  recover: "Specify only directories that belong to the same cluster",
  restore_concurrent:
    "Wait for that run to end, and check the result with `proglog topics`",
  restore_disturbed: "",
  restore_topic: "If `proglog backup restore` was interrupted, run it again",
  restored_log:
    "Restore it under another name, with --topic NAME=NEW-NAME. If an application has created the topic again, stop that application, move its topic aside with `proglog topics rename` if it has one partition, and repeat this command. The moved topic keeps the newer records and jobs, so read or run those there",
  restore:
    "Start a new cluster with empty data directories, and point --addr at one of its nodes",
  rotation:
    "Run this command again when the nodes have loaded the files: it continues where it stopped",
  server_certificate:
    "Check the server's certificate, this machine's CA file (`proglog certs show`) and this machine's clock",
  server_untrusted:
    "Select the CA of this cluster with --tls-ca-file. If the server's certificate has intermediate CAs, append them to its certificate file",
  silent:
    "Check that the agent is running and that no firewall blocks its port, or raise --timeout",
  spawn: "Check that sh is in PATH, and the limits on processes and open files",
  stdout_closed: "Keep the reader running, or redirect stdout to a file",
  state_missing:
    "Put the file back, or move the directory away and start with an empty one and --join",
  table_limit:
    "An operator can see who holds what with `proglog cluster usage`, and set quotas with `proglog access quotas set`",
  temporary_file:
    "Set TMPDIR to a directory with enough space, or use an uncompressed file",
  too_old: "Install that version and try again; the data is intact",
  open_job: "Repeat the command, or raise --wait",
  unknown_job: "",
  unknown_key:
    "`proglog consume --topic NAME --key KEY` prints the remaining records of a key",
  unknown_log: MISSING_TOPIC_HINT,
  unknown_topic: `${MISSING_TOPIC_HINT}; --partition selects a partition`,
  upgrade:
    "Specify the data directory of an older version; --to must be an empty directory with enough space",
  upgrade_pending:
    "Try again; if the error persists, `proglog status` shows what delays the upgrade",
  verifying: "Wait until that check has finished",
  wants_tls: "Omit --insecure",
} satisfies Partial<Record<ErrorKind | `${ErrorKind} ${ErrorCode}`, string>>;

/**
 * Hints keyed by "COMMAND CODE", for commands where the generic hint would be
 * misleading.
 */
const HINTS_BY_COMMAND: Readonly<Record<string, string>> = {
  "agent permission_denied":
    "Check the permissions of the files and directories",
  "agent unavailable":
    "Check addresses, ports and the network, and start again",
  "cluster gossip unavailable":
    "Run the command again when all nodes are reachable; it is safe to repeat",
  "certs conflict":
    "Correct the clock that is wrong, and run this command again",
  "groups conflict": "See its members with `proglog groups describe NAME`",
  "groups not_found":
    "List the groups with `proglog groups`, and the topics with `proglog topics`",
  "queues conflict": "See the state of a job with `proglog queues show`",
  "queues not_found":
    "List the queues with `proglog queues`, and their jobs with `proglog queues jobs`",
  "queues schedule not_found":
    "List the schedules with `proglog queues schedule TOPIC`, and the topics with `proglog topics`",
  "repair recover locked": "Stop the agent of this directory first",
  "backup restore corrupt":
    `${ARCHIVE_REPAIR_HINT}. Otherwise, put the objects back, or choose an earlier state with --to`,
  "backup enable conflict":
    'To move to another archive, see "Move an archive" in docs/reference/disaster_recovery.md',
  "topics not_found": "List the topics with `proglog topics`",
  // The existing topic may be the one that is renamed.
  "topics rename already_exists": "Choose another name",
  "work fenced":
    "If the queue was deleted, a new worker creates it again and repeats all jobs in the topic, also finished and canceled ones. `proglog doctor history` shows the deletion, and the runbook says how to restore a queue",
  "transact fenced":
    "Check who holds it with `proglog groups` or `proglog queues jobs`",
  "cluster transactions not_found":
    "List the open transactions with `proglog cluster transactions`",
  "topics trim offset_out_of_range":
    "Use a time such as 7d or 2026-01-31, or check the offsets with `proglog topics describe`",
};

/** The fallback hint for each error code. */
const HINTS_BY_CODE: Readonly<Record<ProglogError["code"], string>> = {
  already_exists: "Choose another name or remove it first",
  cancelled: "Run the command again",
  conflict: "Check the current state, then try again",
  corrupt: "First examine the damage with `proglog repair verify DIR`",
  deadline_exceeded:
    "Try again, raise --timeout, or check the cluster with `proglog status`",
  disk_full:
    "Free space on that disk, or raise its quota. For a node's disk, `proglog doctor` names the node, and says whether `proglog topics trim` helps",
  disk_failed: "Check the disk and the permissions of the directory",
  fenced:
    "Run the command again: it resumes from the cursor, unless the cursor was deleted",
  invalid_argument: "",
  locked: "Stop the other process first, or use another --data-dir",
  not_found: "Check the name",
  not_leader:
    "Try again: the cluster is electing a leader; `proglog status` shows whether it has a quorum",
  offset_out_of_range:
    "Use `earliest` or `latest`, or see the range with `proglog topics describe`",
  out_of_order: "Use a new producer ID: this one skipped a sequence number",
  outcome_unknown: "Check whether the command took effect before you repeat it",
  overloaded: "Try again later",
  permission_denied:
    "Ask an administrator for the permission (`proglog access grant`), or use another certificate with --tls-cert-file",
  // Only the code that enforces a limit knows its remedy.
  too_large: "",
  unauthenticated:
    "Use a certificate of this cluster with --tls-cert-file, --tls-key-file and --tls-ca-file, or a valid token with --token-file or PROGLOG_AUTH_TOKEN",
  unavailable:
    "Start an agent with `proglog agent`, or point --addr at a running one",
  wrong_cluster:
    "Make sure that all --addr values belong to one cluster, or select the cluster with --cluster-id",
};
