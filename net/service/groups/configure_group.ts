/** Reads and changes the stored settings of groups, which need not exist. */
import {
  CREATOR_KEY,
  encodeSettingsChange,
} from "../../../core/cluster/named_settings.ts";
import { ProglogError } from "../../../core/errors.ts";
import type * as api from "../../rpc/gen/proglog/v1/groups_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import { createAccessPredicate } from "../access/ownership.ts";
import { parseCursorName } from "../../../core/text/vocabulary.ts";
import { toCursorName } from "../../group_cursor_names.ts";
import {
  readGroupConfigs,
  requireGroupKey,
  toSettingsRow,
} from "../kafka/consumer_groups/group_settings.ts";
import {
  authorizeGroup,
  toGroupResource,
} from "../kafka/consumer_groups/group_store.ts";
import type { RaftGroup } from "../raft_group.ts";
import { updateShareQueues } from "../share_groups/share_queue.ts";
import { applyConfigChanges } from "../topics/config_mapping.ts";
import type { Call } from "../types.ts";
import { executeCommand } from "../replica.ts";

/**
 * Changes the settings of a group and of its queues, on the leader. A repeated request
 * completes one that was interrupted. Throws `invalid_argument` for an invalid setting.
 */
export async function configureGroup(
  raftGroup: RaftGroup,
  call: Call,
  { name, changes, replace, dryRun }: Plain<api.ConfigureGroupRequest>,
): Promise<Fields<api.ConfigureGroupResponse>> {
  const { replica } = raftGroup;
  authorizeGroup(raftGroup, call.peer, name, "alter-configs");
  if (name === "") {
    throw new ProglogError("invalid_argument", "The group ID is empty");
  }
  const before = readGroupConfigs(replica, name);
  const base = replace ? new Map() : before;
  const after = applyConfigChanges(base, changes, requireGroupKey);
  const keys = new Set(changes.map(({ key }) => key));
  if (replace) before.forEach((_, key) => keys.add(key));
  if ([...keys].some((key) => after.get(key) !== before.get(key))) {
    const settings = new Map([[CREATOR_KEY, call.peer.subject ?? ""]]);
    for (const key of keys) settings.set(key, after.get(key) ?? "");
    const command = encodeSettingsChange({ ...toSettingsRow(name), settings });
    if (!dryRun) await executeCommand(replica, command);
  }
  if (!dryRun) await updateShareQueues(raftGroup, call, name, keys);
  return { configs: Object.fromEntries(after) };
}

/** Lists the groups that have settings which the caller may read, on this node. */
export function listConfiguredGroups(
  raftGroup: RaftGroup,
  call: Call,
): string[] {
  const { replica: { namedSettings, consumerGroups }, guard } = raftGroup;
  guard.authorizeSubject?.(call.peer);
  const mayAccess = createAccessPredicate(guard, call.peer);
  return [...namedSettings.values()].flatMap(({ logId, name }) => {
    const id = consumerGroups.findByCursorName(name)?.id ??
      parseCursorName(name);
    // A hashed name does not reveal the ID of a group that does not exist.
    if (logId !== 0 || id === undefined || toCursorName(id) !== name) return [];
    const resource = toGroupResource(raftGroup, id);
    return mayAccess(resource, "describe-configs") ? [id] : [];
  });
}
