/** Stores the offsets that consumer groups have in another cluster, on the leader. */
import { FEATURES } from "../../../core/cluster/features/feature_levels.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type * as api from "../../rpc/gen/proglog/v1/groups_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import * as commits from "../kafka/consumer_groups/commit_offsets.ts";
import * as access from "../kafka/consumer_groups/group_access.ts";
import * as store from "../kafka/consumer_groups/group_store.ts";
import type { RaftGroup } from "../raft_group.ts";
import { raiseForRequest } from "../requests/level_raise.ts";
import type { Call } from "../types.ts";

/** Maximum number of groups in a request. */
const GROUPS_MAX = 100;

/** Stores the offsets that differ, in the groups that are unused. */
export async function importOffsets(
  raftGroup: RaftGroup,
  call: Call,
  { groups, dryRun }: Plain<api.ImportOffsetsRequest>,
): Promise<Fields<api.ImportOffsetsResponse>> {
  if (groups.length > GROUPS_MAX) {
    const message = `Cannot import more than ${GROUPS_MAX} groups at once`;
    throw new ProglogError("too_large", message);
  }
  await access.groupBarrier(raftGroup, call);
  for (const { name, offsets } of groups) {
    store.authorizeGroup(raftGroup, call.peer, name);
    // A group without an owner escapes the quotas of subjects, so "consume" is not enough.
    for (const topic of new Set(offsets.map(({ topic }) => topic))) {
      raftGroup.guard.authorize(call.peer, topic, "admin");
    }
  }
  const results = groups.map((group) =>
    importGroup(raftGroup, call, { ...group, dryRun })
  );
  return { results: await Promise.all(results) };
}

async function importGroup(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<api.ImportOffsetsRequest_Group> & { dryRun: boolean },
): Promise<Fields<api.ImportOffsetsResponse_Result>> {
  const { replica, leaderTerm, offsetWriter } = raftGroup;
  const { name: groupId, dryRun } = request;
  const resolver = new access.PartitionResolver(raftGroup, call.peer, "admin");
  let failure: commits.CommitFailure;
  let wasBehind = false;
  const offsets = request.offsets.flatMap((offset) => {
    const next = commits.checkOffset(raftGroup, resolver, offset);
    if ("failure" in next) {
      // A dry run precedes the creation of the topics.
      if (!dryRun || next.failure !== resolver.notFound) failure = next.failure;
      return [];
    }
    const old = replica.consumerGroups.getOffset(groupId, next.logId);
    wasBehind ||= old !== undefined && old.offset < next.offset;
    const isSame = old?.offset === next.offset &&
      old.metadata === next.metadata;
    return isSame ? [] : [next];
  });
  // The command checks this again, because a consumer may come first.
  const isUsed = () => replica.consumerGroups.isUsed(groupId);
  if (offsets.length > 0 && !dryRun && !isUsed()) {
    await raiseForRequest({ replica, call }, FEATURES.importedOffsets);
    const term = leaderTerm.confirmed ?? await leaderTerm.confirm();
    const nobody = { ...call.peer, subject: "" };
    const group = store.identifyGroup(raftGroup, nobody, groupId);
    const results = await offsetWriter.write(
      { group, offsets },
      term,
      "import",
    );
    const result = results.find((result) => result !== "done") ?? "done";
    if (!isUsed()) failure ??= commits.toFailure(result, { groupId, resolver });
  }
  const error = isProglogError(failure) ? failure.message : failure ?? "";
  return { isUsed: isUsed(), wasBehind, error };
}
