/** Mutants that skip a check of a permission or of a log, or serve on a deposed leader. */
import type { Edit, Mutant } from "./mutant.ts";

export const ACCESS_MUTANTS: readonly Mutant[] = [
  {
    name: "let_owners_ignore_denials",
    edits: [{
      file: "net/service/access/ownership.ts",
      find: "denial !== undefined",
      replace: "false",
    }],
    killers: [{
      kind: "test",
      file: "tests/net/service/access/operations_test.ts",
      filter: "Kafka JoinGroup",
    }],
  },
  {
    name: "grant_the_dead_letters_of_a_denied_partition",
    edits: [{
      file: "net/service/access/rules/holds.ts",
      find: "overlapsLogs(denied, source)",
      replace: "overlaps(denied, source)",
    }],
    killers: [{
      kind: "test",
      file: "tests/net/service/access/decisions_test.ts",
      filter: "holds()",
    }],
  },
  {
    name: "grant_a_shortened_dead_letter_log_by_prefix",
    edits: [{
      file: "net/service/access/rules/holds.ts",
      find: "completeShortenedName(given)",
      replace: "given.name",
    }],
    killers: [{
      kind: "test",
      file: "tests/net/service/access/decisions_test.ts",
      filter: "holds()",
    }],
  },
  {
    name: "give_a_recreated_user_the_file",
    edits: [{
      file: "net/service/access/rules/access_rules.ts",
      find: "!user?.isRecreated",
      replace: "true",
    }],
    killers: [{
      kind: "test",
      file: "tests/net/service/access/decisions_test.ts",
      filter: "recreated",
    }],
  },
  {
    name: "read_the_dead_letters_of_a_denied_log",
    edits: [{
      file: "net/service/access/rules/access_rules.ts",
      find: 'action !== "consume"',
      replace: "true",
    }],
    killers: [{
      kind: "test",
      file: "tests/net/service/access/decisions_test.ts",
      filter: "decides as",
    }],
  },
  {
    name: "keep_admin_despite_a_denied_part",
    edits: [{
      file: "net/service/access/rules/action_rules.ts",
      find: 'wanted === "admin" &&',
      replace: "false &&",
    }],
    killers: [{
      kind: "test",
      file: "tests/net/service/access/decisions_test.ts",
      filter: "decides as",
    }],
  },
  {
    name: "rename_a_log_out_of_a_denial",
    edits: [{
      file: "net/service/access/rules/indirect_access.ts",
      find: "lost === undefined",
      replace: "true",
    }],
    killers: [{
      kind: "test",
      file: "tests/net/service/access/indirect_access_test.ts",
      filter: "a rename",
    }],
  },
  {
    name: "back_up_a_denied_log",
    edits: [{
      file: "net/service/admin/backup_operations.ts",
      find: "authorizeExport(node.guard, call.peer, name, raftGroup.replica);",
      replace: "",
    }],
    killers: [{
      kind: "test",
      file: "tests/net/service/access/indirect_access_test.ts",
      filter: "a backup",
    }],
  },
  killedByRow("delete_records_with_the_permission_produce", "DeleteRecords", {
    file: "net/service/kafka/partitions/partition_offsets.ts",
    find: '{ action: "delete", names }',
    replace: '{ action: "produce", names }',
  }),
  killedByRow("fetch_offsets_without_a_barrier", "OffsetFetch", {
    file: "net/service/kafka/consumer_groups/group_access.ts",
    find: "[leaderBarrier(raftGroup, call), ...writes]",
    replace: "writes",
  }),
  killedByRow("read_a_cached_answer_without_permission", "GET /v1/stream", {
    file: "net/gateway/streams/log_streams.ts",
    find: 'if (purpose !== "inspect") this.#calls.authorize(name, "consume");',
    replace: "",
  }),
  killedByRow("create_a_stream_for_a_denied_body", "PUT /v1/stream", {
    file: "net/gateway/streams/log_streams.ts",
    find: 'this.#calls.authorize(name, "produce");',
    replace: "",
  }),
  killedByRow(
    "commit_to_the_cursor_of_another_subject",
    "Consumers/Commit of another",
    {
      file: "net/service/cursors/cursor_changes.ts",
      find: 'authorizeCursor(raftGroup, call.peer, { cursor, access: "use" });',
      replace: "",
    },
  ),
  killedByRow(
    "delete_a_group_with_the_grant_consume",
    "DeleteGroups in the foreign",
    {
      file: "net/service/access/ownership.ts",
      find: "isUse && byFile",
      replace: "byFile",
    },
  ),
  killedByOwnershipTest("ignore_reserved_names", "reserved queues", {
    file: "net/service/access/ownership.ts",
    find: "if (!rules.isReserved(resource)) return open;",
    replace: "return open;",
  }),
  killedByOwnershipTest(
    "create_partitions_in_the_names_of_another_team",
    "keeps partitions out",
    {
      file: "net/auth/resource_rules.ts",
      find: "return isExcluded;",
      replace: "return false;",
    },
  ),
  killedByOwnershipTest(
    "race_for_the_creation_of_a_shared_group",
    "concurrent first commits",
    {
      file: "net/service/kafka/consumer_groups/group_store.ts",
      find: "raftGroup.offsetWriter.pendingOwner(groupId)",
      replace: "undefined",
    },
  ),
  killedByRevocationTest(
    "deliver_a_forwarded_response_after_a_revocation",
    "withholds a job",
    {
      file: "net/service/requests/forward.ts",
      find: "  try {\n    authorize();",
      replace: "  try {",
    },
  ),
  killedByRevocationTest(
    "keep_an_idle_stream_after_a_revocation",
    "an idle ConsumeStream",
    {
      file: "net/service/access/access_watcher.ts",
      find: "watch.onDenied(error);",
      replace: "",
    },
  ),
  {
    name: "trust_a_provisional_permission_on_a_partition",
    edits: [{
      file: "net/service/logs/log_lookup.ts",
      find:
        "if (hasPartitionName(name)) guard.authorize(caller, name, action);",
      replace: "",
    }],
    killers: [{
      kind: "test",
      file: "tests/net/service/access/topic_guard_test.ts",
      filter: "outside the topic",
    }],
  },
  {
    name: "append_to_an_expired_log",
    edits: [{
      file: "net/service/records/admit_append.ts",
      find: " || isLogExpired(replica, logId)",
      replace: "",
    }],
    killers: [{
      kind: "test",
      file: "tests/net/service/logs/log_states_test.ts",
      filter: "admitAppend()",
    }],
  },
];

/** Returns a mutant that the rows of one operation must kill. */
function killedByRow(name: string, filter: string, edit: Edit): Mutant {
  const file = "tests/net/service/access/operations_test.ts";
  return { name, edits: [edit], killers: [{ kind: "test", file, filter }] };
}

function killedByOwnershipTest(
  name: string,
  filter: string,
  edit: Edit,
): Mutant {
  const file = "tests/net/service/access/ownership_test.ts";
  return { name, edits: [edit], killers: [{ kind: "test", file, filter }] };
}

function killedByRevocationTest(
  name: string,
  filter: string,
  edit: Edit,
): Mutant {
  const file = "tests/net/service/access/revocation_test.ts";
  return { name, edits: [edit], killers: [{ kind: "test", file, filter }] };
}
