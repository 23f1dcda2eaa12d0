/** Authorizes access to consumer groups, and writes their generations. */
import { utf8Bytes } from "../../../../core/bytes/bytes.ts";
import {
  type ConsumerGroupCommand,
  encodeGeneration,
  encodeGroupCommand,
} from "../../../../core/cluster/groups/consumer_group_codec.ts";
import type {
  GroupIdentity,
} from "../../../../core/cluster/groups/consumer_group_types.ts";
import {
  type GenerationChange,
  isShareGroup,
} from "../../../../core/cluster/groups/generation_changes.ts";
import { crc32 } from "../../../../core/bytes/crc32.ts";
import { ProglogError } from "../../../../core/errors.ts";
import {
  COMMAND_BYTES_MAX,
  GENERATION_BYTES_MAX,
  GROUP_ID_BYTES_MAX,
} from "../../../../core/limits.ts";
import { quoteName } from "../../../../core/names.ts";
import type { Guard } from "../../access/guard.ts";
import {
  type Access,
  authorizeResource,
  type Resource,
} from "../../access/ownership.ts";
import { executeCommand, type GroupReplica } from "../../replica.ts";
import type { Caller } from "../../types.ts";
import type { Coordinator, GenerationStore } from "./coordinator.ts";
import { toCursorName } from "../../../group_cursor_names.ts";
import { isTableGrowthError } from "../../../../core/cluster/tables.ts";
import { findGroupClaims } from "../../limits/table_claims.ts";
import { CONSUMER_GROUPS } from "../../../../core/cluster/section_tags.ts";

/** The size of the payload of a command, which leaves room for its header. */
export const PAYLOAD_BYTES_MAX = COMMAND_BYTES_MAX - 16;

/** The parts of a Raft group that this file needs. */
interface Group {
  readonly replica: GroupReplica;
  readonly guard: Guard;
  readonly coordinator: Pick<Coordinator, "ownerOf">;
  readonly offsetWriter: { pendingOwner(groupId: string): string | undefined };
}

/** A generation to store. `owner` applies only if the group is new. */
export interface NewGeneration extends GenerationChange {
  readonly groupId: string;
  readonly owner: string;
}

/** Returns the coordinator's view of a replica's generations. */
export function generationStore(replica: GroupReplica): GenerationStore {
  return {
    values: () => replica.consumerGroups.values(),
    get: (groupId) => replica.consumerGroups.get(groupId),
    save: (change) => saveGeneration({ replica }, change),
  };
}

/**
 * Replicates a generation, and creates its group if necessary. Rejects with
 * `too_large` at a limit, and otherwise like `GroupReplica.execute`.
 */
export async function saveGeneration(
  { replica }: Pick<Group, "replica">,
  { groupId: id, owner, generation, removedIds }: NewGeneration,
): Promise<void> {
  const group = { id, cursorName: toCursorName(id), owner };
  const whole = encodeGeneration({ group, generation, removedIds });
  if (whole.length > GENERATION_BYTES_MAX) {
    throw new ProglogError(
      "too_large",
      `Cannot store consumer group ${
        quoteName(id)
      }: its members have ${whole.length} bytes of metadata and assignments, and the limit is ${GENERATION_BYTES_MAX}`,
    );
  }
  try {
    const claims = findGroupClaims(replica, group);
    await replica.tables.run(claims, () => writeParts(replica, whole));
  } catch (error) {
    // A rejected group has nothing to store once its members have left.
    const isNeeded = generation.members.length > 0 ||
      isShareGroup({ generation });
    if (!isTableGrowthError(error) || isNeeded) throw error;
  }
}

/** Replicates an encoded generation in as many commands as it needs. */
async function writeParts(
  replica: GroupReplica,
  whole: Uint8Array,
): Promise<void> {
  const checksum = crc32(whole);
  // The parts are proposed in one step, so that no other generation comes between.
  const writes: Promise<unknown>[] = [];
  for (let position = 0; position < whole.length;) {
    const bytes = whole.subarray(position, position + PAYLOAD_BYTES_MAX);
    const kind = position + bytes.length < whole.length ? "part" : "save";
    writes.push(changeGroups(replica, { kind, checksum, position, bytes }));
    position += bytes.length;
  }
  await Promise.all(writes);
}

/** Executes a command of the consumer groups section, and returns its response. */
export function changeGroups(
  replica: GroupReplica,
  command: ConsumerGroupCommand,
): Promise<Uint8Array> {
  const bytes = encodeGroupCommand(command);
  return executeCommand(replica, { section: CONSUMER_GROUPS, bytes });
}

/** Returns the owner of a group, or undefined if the group does not exist. */
export function findOwner(
  raftGroup: Group,
  groupId: string,
): string | undefined {
  return raftGroup.replica.consumerGroups.get(groupId)?.owner ??
    raftGroup.coordinator.ownerOf(groupId);
}

/** Like `findOwner`, but includes a group that a commit in flight is creating. */
export function findCreator(
  raftGroup: Group,
  groupId: string,
): string | undefined {
  return findOwner(raftGroup, groupId) ??
    raftGroup.offsetWriter.pendingOwner(groupId);
}

/** Returns the identity of a group, or the one that the caller would create. */
export function identifyGroup(
  raftGroup: Group,
  caller: Caller,
  id: string,
): GroupIdentity {
  return raftGroup.replica.consumerGroups.get(id) ?? {
    id,
    cursorName: toCursorName(id),
    owner: findCreator(raftGroup, id) ?? caller.subject ?? "",
  };
}

/**
 * Throws `permission_denied` or `unauthenticated` unless the caller may access a
 * group. Even its creator needs some permission in the policy.
 * Throws `invalid_argument` for an overlong ID.
 */
export function authorizeGroup(
  raftGroup: Group,
  caller: Caller,
  groupId: string,
  access: Access = "use",
): void {
  raftGroup.guard.authorizeSubject?.(caller);
  if (utf8Bytes(groupId) > GROUP_ID_BYTES_MAX) {
    throw new ProglogError(
      "invalid_argument",
      `Invalid group ID ${
        quoteName(groupId)
      }: it is longer than ${GROUP_ID_BYTES_MAX} bytes`,
    );
  }
  const resource = toGroupResource(raftGroup, groupId);
  authorizeResource(raftGroup.guard, caller, { resource, access });
}

/** Returns a group as a resource whose access can be decided. */
export function toGroupResource(raftGroup: Group, groupId: string): Resource {
  return {
    kind: "group",
    name: groupId,
    createdBy: findCreator(raftGroup, groupId),
  };
}
