/** The operations of the service Groups, with which operators manage consumer groups. */
import * as api from "../../rpc/gen/proglog/v1/groups_pb.ts";
import type { Fields } from "../../rpc/types.ts";
import {
  type ApiOperation,
  type Dispatcher,
  type UnaryOperation,
  unlessDryRun,
} from "../requests/dispatcher.ts";
import { ANY_LOG } from "../node.ts";
import type { Call } from "../types.ts";
import { deleteGroups } from "../kafka/consumer_groups/deletions.ts";
import { readGroupConfigs } from "../kafka/consumer_groups/group_settings.ts";
import { checkNotDenied } from "../access/rules/indirect_access.ts";
import { configureGroup, listConfiguredGroups } from "./configure_group.ts";
import { inspectGroup, listGroupPage } from "./group_listing.ts";
import { importOffsets } from "./import_offsets.ts";
import { resetGroup, shiftGroup } from "./reset_group.ts";

/** The operations that manage consumer groups. A follower forwards them to the leader. */
export interface GroupAdminOperations {
  readonly list: ApiOperation<api.ListGroupsRequest, api.ListGroupsResponse>;
  readonly describe: ApiOperation<api.DescribeGroupRequest, api.GroupInfo>;
  readonly reset: ApiOperation<api.ResetGroupRequest, api.ResetGroupResponse>;
  readonly shift: ApiOperation<api.ShiftGroupRequest, api.ResetGroupResponse>;
  readonly delete: ApiOperation<
    api.DeleteGroupsRequest,
    api.DeleteGroupsResponse
  >;
  readonly importOffsets: ApiOperation<
    api.ImportOffsetsRequest,
    api.ImportOffsetsResponse
  >;
  readonly configure: ApiOperation<
    api.ConfigureGroupRequest,
    api.ConfigureGroupResponse
  >;
  /** Returns the settings that are set for a group ID, as this node knows them. */
  readonly findConfigs: UnaryOperation<string, ReadonlyMap<string, string>>;
  /** Lists the IDs of the groups that have settings, as this node knows them. */
  readonly listConfigured: UnaryOperation<void, string[]>;
}

/** Returns the operations that manage consumer groups. */
export function groupAdminOperations(
  dispatcher: Dispatcher,
): GroupAdminOperations {
  const { method } = api.Groups;
  // Only the leader knows the owners of all groups, so each operation checks them there.
  const authorize = (call: Call): string => {
    dispatcher.node.guard.authorizeSubject?.(call.peer);
    return ANY_LOG;
  };
  const read = { authorize, isRepeatable: "yes" } as const;
  const change = { authorize, isAudited: unlessDryRun };
  return {
    list: dispatcher.onLeader(
      { ...read, method: method.list, execute: listGroupPage },
    ),
    describe: dispatcher.onLeader(
      { ...read, method: method.describe, execute: inspectGroup },
    ),
    reset: dispatcher.onLeader(
      {
        ...change,
        method: method.reset,
        execute: resetGroup,
        toAuditResult: auditMoves,
      },
    ),
    shift: dispatcher.onLeader(
      {
        ...change,
        method: method.shift,
        execute: shiftGroup,
        toAuditResult: auditMoves,
      },
    ),
    delete: dispatcher.onLeader(
      {
        ...change,
        method: method.delete,
        execute: deleteGroups,
        // The filter does not say which groups it has selected.
        toAuditResult: ({ deleted, deletedCount }) => ({
          deleted,
          deletedCount,
        }),
      },
    ),
    importOffsets: dispatcher.onLeader(
      { authorize, method: method.importOffsets, execute: importOffsets },
    ),
    configure: dispatcher.onLeader(
      { ...change, method: method.configure, execute: configureGroup },
    ),
    findConfigs: dispatcher.onRaftGroup((raftGroup, call, groupId) => {
      // Reading them needs no grant, but a denial applies.
      const group = { kind: "group", name: groupId } as const;
      checkNotDenied(raftGroup.guard, call.peer, group, "describe-configs");
      return readGroupConfigs(raftGroup.replica, groupId);
    }),
    listConfigured: dispatcher.onRaftGroup(listConfiguredGroups),
  };
}

/** Returns the audit field that says whether a reset has stored any new offset. */
function auditMoves({ moves = [] }: Fields<api.ResetGroupResponse>) {
  return {
    moved: moves.some(({ fromOffset, toOffset }) => fromOffset !== toOffset),
  };
}
