/** The operations on share groups and their offsets. They run only on the leader. */
import { FEATURES } from "../../../core/cluster/features/feature_levels.ts";
import type { HeartbeatResponse } from "../../../core/kafka/consumer/types.ts";
import type { Dispatcher, UnaryOperation } from "../requests/dispatcher.ts";
import { onCoordinator } from "../kafka/consumer_groups/membership_operations.ts";
import type { ClientHeartbeat } from "../kafka/consumer_groups/subscriptions.ts";
import { shareHeartbeat } from "./share_group.ts";
import * as offsets from "./share_offsets.ts";

/** An operation on the offsets of a share group. */
export type ShareOffsetsOperation = UnaryOperation<
  offsets.ShareOffsetsRequest,
  offsets.ShareTopic[]
>;

/** The operations that only share groups have, except for those on records. */
export interface ShareGroupOperations {
  readonly heartbeat: UnaryOperation<ClientHeartbeat, HeartbeatResponse>;
  readonly describeOffsets: ShareOffsetsOperation;
  readonly alterOffsets: ShareOffsetsOperation;
  readonly deleteOffsets: ShareOffsetsOperation;
  /** Reports whether the pin and the versions of the nodes allow share groups. */
  isAllowed(): boolean;
}

/** Returns the operations on share groups. */
export function shareGroupOperations(
  dispatcher: Dispatcher,
): ShareGroupOperations {
  const raftGroup = () => dispatcher.node.raftGroup;
  const serve = (
    execute: typeof offsets.alterShareOffsets,
    access: "describe" | "use" | "delete",
  ): ShareOffsetsOperation =>
    onCoordinator(
      dispatcher,
      (_, call, request) => execute(raftGroup(), call, request),
      access,
    );
  return {
    describeOffsets: serve(offsets.describeShareOffsets, "describe"),
    alterOffsets: dispatcher.audited(
      "ShareGroups.AlterOffsets",
      serve(offsets.alterShareOffsets, "use"),
    ),
    deleteOffsets: dispatcher.audited(
      "ShareGroups.DeleteOffsets",
      serve(offsets.deleteShareOffsets, "delete"),
    ),
    heartbeat: onCoordinator(
      dispatcher,
      (_, call, request) => shareHeartbeat(raftGroup(), call, request),
    ),
    isAllowed: () =>
      raftGroup().replica.featureGate.allows(FEATURES.shareGroups),
  };
}
