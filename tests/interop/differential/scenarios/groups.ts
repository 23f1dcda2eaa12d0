/** Scenarios for committed offsets and for groups of the classic protocol. */
import { encodeBatch } from "../batches.ts";
import type { Message } from "../codec.ts";
import {
  onlyOwn,
  type Scenario,
  type SendOptions,
  type Session,
} from "../session.ts";
import {
  commitRequest,
  describeFields,
  INT64_MAX,
  offsetFetchRequest,
  produceRequest,
} from "./requests.ts";

const GROUP_APIS = [
  "JoinGroup",
  "SyncGroup",
  "Heartbeat",
  "LeaveGroup",
  "DescribeGroups",
  "ListGroups",
  "DeleteGroups",
  "OffsetCommit",
  "OffsetDelete",
];

/** The scenarios for classic groups. */
export const GROUP_SCENARIOS: readonly Scenario[] = [
  { name: "offsets", apis: ["OffsetCommit", "OffsetFetch"], run: offsets },
  { name: "join validation", apis: ["JoinGroup"], run: joinValidation },
  { name: "group states", apis: GROUP_APIS, run: groupStates },
  { name: "static members", apis: GROUP_APIS, run: staticMembers },
  {
    name: "random group",
    apis: [...GROUP_APIS, "OffsetFetch"],
    run: randomGroup,
  },
];

const MEMBER_ID_REQUIRED = 79;
const groupId = "$g";
const JOIN = {
  groupId,
  sessionTimeoutMs: 300_000,
  rebalanceTimeoutMs: 300_000,
  protocolType: "x",
  protocols: { name: "p", metadata: "1" },
};

/** Joins a classic group, and returns the fields that identify the member in requests. */
export async function join(
  session: Session,
  name: string,
  fields: Message = {},
  options: SendOptions = {},
): Promise<Message> {
  const request = { ...JOIN, ...fields };
  let response = await session.check("JoinGroup", name, request, options);
  if (response.errorCode === MEMBER_ID_REQUIRED) {
    response = await session.check("JoinGroup", `${name}, with its ID`, {
      ...request,
      memberId: response.memberId,
    }, options);
  }
  const { memberId, generationId } = response;
  return {
    groupId: request.groupId,
    memberId,
    generationId,
    groupInstanceId: request.groupInstanceId,
  };
}

function sync(
  session: Session,
  name: string,
  member: Message,
): Promise<Message> {
  return session.check("SyncGroup", name, {
    protocolType: "x",
    protocolName: "p",
    assignments: { memberId: member.memberId, assignment: "a" },
    ...member,
  });
}

function leave(
  session: Session,
  name: string,
  { memberId }: Message,
): Promise<Message> {
  return session.check("LeaveGroup", name, {
    groupId,
    memberId,
    members: { memberId },
  });
}

function commit(
  session: Session,
  name: string,
  { generationId, ...member }: Message,
  partition = {},
): Promise<Message> {
  return session.check(
    "OffsetCommit",
    name,
    commitRequest(
      { ...member, generationIdOrMemberEpoch: generationId },
      partition,
    ),
  );
}

async function offsets(session: Session): Promise<void> {
  const leaderEpoch = await session.createTopic("$t", 2);
  await session.send(
    "Produce",
    produceRequest("$t", { records: encodeBatch() }),
  );
  const cases = {
    "null metadata": { committedMetadata: null },
    "UTF-8 metadata": { committedMetadata: "é" },
    "metadata of 4096 bytes": { committedMetadata: "m".repeat(4096) },
    "metadata of 4097 bytes": { committedMetadata: "m".repeat(4097) },
    "epoch 7": { committedLeaderEpoch: 7 },
    "offset -1": { committedOffset: -1, committedMetadata: "m" },
    "offset -2": { committedOffset: -2 },
    "offset 2^53 - 1": { committedOffset: Number.MAX_SAFE_INTEGER },
    "offset 2^63 - 1": { committedOffset: INT64_MAX },
    "unknown partition": { partitionIndex: 9 },
    "current epoch": { committedLeaderEpoch: leaderEpoch },
  };
  for (const [index, [name, partition]] of Object.entries(cases).entries()) {
    await commit(session, name, { groupId: `$g${index}` }, partition);
    await session.check("OffsetFetch", name, offsetFetchRequest(`$g${index}`));
  }
  const groupIds = {
    "empty": "",
    "punctuated": "$ a/b:é*",
    "long": "$" + "g".repeat(300),
    "tab in the": "$\t",
  };
  for (const [name, groupId] of Object.entries(groupIds)) {
    await commit(session, `${name} group ID`, { groupId });
    await session.check(
      "OffsetFetch",
      `${name} group ID`,
      offsetFetchRequest(groupId),
    );
  }
  await session.check("OffsetDelete", "empty group ID", {});
  await session.check(
    "OffsetCommit",
    "unknown topic",
    commitRequest({ groupId }, {}, "$no"),
  );
  if (session.version("OffsetFetch") >= 2) {
    await session.check(
      "OffsetFetch",
      "all topics",
      offsetFetchRequest("$g1", null),
    );
  }
  await session.check(
    "OffsetFetch",
    "no topics",
    offsetFetchRequest("$g1", []),
  );
  await session.check(
    "OffsetFetch",
    "unknown group and topic",
    offsetFetchRequest("$no", ["$t", "$no"]),
  );
  await session.check("DescribeGroups", "offsets only", {
    groups: "$g0",
    includeAuthorizedOperations: true,
  });
}

async function joinValidation(session: Session): Promise<void> {
  const cases = [
    { groupId: "" },
    { sessionTimeoutMs: 999 },
    { sessionTimeoutMs: 1_800_000 },
    { sessionTimeoutMs: 1_800_001 },
    { rebalanceTimeoutMs: 2 ** 31 - 1 },
    { protocolType: "" },
    { protocols: [] },
    { memberId: "unknown" },
    { groupInstanceId: "" },
  ];
  for (const [index, fields] of cases.entries()) {
    await join(session, describeFields(fields), {
      groupId: `$g${index}`,
      ...fields,
    });
  }
  await join(session, "empty protocol name", {
    groupId: "$unnamed",
    protocols: {},
  });
  await session.check("JoinGroup", "session of 5 s", {
    ...JOIN,
    sessionTimeoutMs: 5000,
    memberId: "unknown",
  });
  await sync(session, "empty group ID", { groupId: "" });
  for (const api of ["Heartbeat", "LeaveGroup"]) {
    await session.check(api, "empty group ID", {});
  }
}

/** Sends every group request, as the member and with wrong identities. */
async function probe(
  session: Session,
  state: string,
  member: Message,
): Promise<void> {
  await session.check("DescribeGroups", state, { groups: groupId });
  await session.check("ListGroups", state, {}, onlyOwn("groups", "groupId"));
  await session.check("Heartbeat", state, member);
  await commit(session, state, member);
  for (
    const change of [
      { generationId: 99 },
      { memberId: "unknown" },
      { generationId: -1 },
      { memberId: "", generationId: -1 },
    ]
  ) {
    const name = `${state}, ${describeFields(change)}`,
      sender = { ...member, ...change };
    await session.check("Heartbeat", name, sender);
    await commit(session, name, sender);
    await sync(session, name, sender);
  }
  await session.check("OffsetDelete", state, {
    groupId,
    topics: { name: "$t", partitions: [{}, { partitionIndex: 9 }] },
  });
  await session.check("DeleteGroups", state, { groupsNames: [groupId, "$no"] });
}

async function groupStates(session: Session): Promise<void> {
  await session.createTopic("$t", 2);
  await leave(session, "unknown group", { memberId: "unknown" });
  await session.check("OffsetDelete", "unknown group", {
    groupId,
    topics: { name: "$t", partitions: {} },
  });
  await probe(session, "absent", { groupId, memberId: "m", generationId: 1 });
  let leader = await join(session, "first");
  await probe(session, "completing", leader);
  await sync(session, "first", leader);
  await sync(session, "retry", leader);
  await sync(session, "another protocol", { ...leader, protocolName: "q" });
  await probe(session, "stable", leader);
  for (
    const filter of [
      { statesFilter: "stable" },
      { statesFilter: "unknown" },
      { typesFilter: "Classic" },
      { typesFilter: "consumer" },
    ]
  ) {
    await session.check(
      "ListGroups",
      describeFields(filter),
      filter,
      onlyOwn("groups", "groupId"),
    );
  }
  await join(session, "another type", { protocolType: "y" });
  await join(session, "another protocol", { protocols: { name: "q" } });
  using connection = session.connect();
  const rejoin = async () => {
    const { groups } = await session.until("DescribeGroups", {
      groups: groupId,
    }, ({ groups }) => groups[0].members.length === 2);
    for (const { memberId } of groups[0].members) {
      session.labelMember(memberId, "second");
    }
    await probe(session, "preparing", leader);
    await sync(session, "preparing", leader);
    leader = await join(session, "rejoin", { memberId: leader.memberId });
  };
  const [follower] = await Promise.all([
    join(session, "second", {}, { connection }),
    rejoin(),
  ]);
  await session.check("DescribeGroups", "completing again", {
    groups: groupId,
  });
  await sync(session, "leader", leader);
  await commit(session, "follower before its sync", follower);
  await sync(session, "follower without an assignment", follower);
  await join(session, "unchanged follower", { memberId: follower.memberId });
  await leave(session, "unknown member", { memberId: "unknown" });
  await leave(session, "follower", follower);
  await leave(session, "last member", leader);
  await probe(session, "empty", leader);
}

async function staticMembers(session: Session): Promise<void> {
  if (session.version("JoinGroup") < 5) return;
  await session.createTopic("$t", 2);
  const instance = { groupInstanceId: "i" };
  const replaced = await join(session, "static", instance);
  await sync(session, "static", replaced);
  await sync(
    session,
    "static restart",
    await join(session, "static restart", instance),
  );
  await probe(session, "replaced", replaced);
  await join(session, "replaced", { ...instance, memberId: replaced.memberId });
  await session.check("LeaveGroup", "by instance", {
    groupId,
    members: [instance, { groupInstanceId: "unknown" }],
  });
}

/** Sends random requests for a group of at most one member, so that none blocks. */
async function randomGroup(session: Session): Promise<void> {
  await session.createTopic("$t", 2);
  await commit(session, "before random steps", { groupId });
  let member = await join(session, "before random steps");
  for (let step = 0; step < 40; step++) {
    const name = `random step ${step}`;
    const sender = {
      ...member,
      ...session.pick({}, {}, {}, { generationId: 1 }, { memberId: "unknown" }),
    };
    await session.pick<() => Promise<unknown>>(
      async () =>
        member = await join(session, name, {
          memberId: member.memberId,
          protocols: { name: "p", metadata: session.pick("1", "2") },
        }),
      async () => {
        await leave(session, name, member);
        member = { groupId, memberId: "", generationId: -1 };
      },
      () => sync(session, name, sender),
      () => session.check("Heartbeat", name, sender),
      () =>
        commit(session, name, sender, {
          partitionIndex: session.pick(0, 1, 9),
          committedOffset: step,
          committedMetadata: session.pick(null, "", "m"),
        }),
      () => session.check("OffsetFetch", name, offsetFetchRequest(groupId)),
      () => session.check("DescribeGroups", name, { groups: groupId }),
    )();
  }
}
