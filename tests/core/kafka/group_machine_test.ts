import assert from "node:assert/strict";
import type { Generation } from "../../../core/cluster/groups/consumer_group_types.ts";
import { GroupMachine } from "../../../core/kafka/group_machine.ts";
import type {
  Joined,
  JoinRequest,
  JoinResponse,
  MemberClaim,
  SyncResponse,
} from "../../../core/kafka/types.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const MIB = 1024 * 1024;
const SESSION_MS = 10_000;
const REBALANCE_MS = 4_000;
const OUTSIDER = { memberId: "", instanceId: undefined, generationId: -1 };

/** The response to a request, once there is one. */
interface Reply<Response> {
  response?: Response;
}

/** Drives a machine. Stores succeed at once unless `holdsStores` is set. */
class Driver {
  readonly machine: GroupMachine;
  readonly stored: Generation[] = [];
  nowMs = 0;
  freeBytes = Infinity;
  holdsStores = false;
  readonly #replies: Reply<unknown>[] = [];

  constructor(stored?: Generation) {
    const random = new SeededRandom(stored?.id ?? 0);
    this.machine = new GroupMachine({ stored, nowMs: 0, random });
  }

  get state(): string {
    return this.machine.describe().state;
  }

  get memberIds(): string[] {
    return this.machine.describe().members.map(({ id }) => id);
  }

  join(overrides: Partial<JoinRequest> = {}): Reply<JoinResponse> {
    return this.#request((context) =>
      this.machine.join({
        ...OUTSIDER,
        clientId: "client",
        clientHost: "host",
        sessionTimeoutMs: SESSION_MS,
        rebalanceTimeoutMs: REBALANCE_MS,
        protocolType: "consumer",
        protocols: protocols("range"),
        requiresMemberId: false,
        canSkipAssignment: false,
        ...overrides,
      }, context)
    );
  }

  /** Syncs. A leader gives each member its position in the group as its assignment. */
  sync(
    member: Joined,
    assign = (index: number) => Uint8Array.of(index),
  ): Reply<SyncResponse> {
    const assignments = member.members.map(({ id }, index) => ({
      memberId: id,
      assignment: assign(index),
    }));
    return this.#request((context) =>
      this.machine.sync(
        { ...member, instanceId: undefined, assignments },
        context,
      )
    );
  }

  /** Forms the first generation, and returns the responses to its joins. */
  form(...requests: Partial<JoinRequest>[]): Joined[] {
    const replies = requests.map((request) => this.join(request));
    this.advance(200);
    return replies.map(joined);
  }

  /** Like `form`, but also syncs all members. */
  settle(...requests: Partial<JoinRequest>[]): Joined[] {
    const members = this.form(...requests);
    for (const member of members) this.sync(member);
    assert.deepEqual(this.state, "Stable");
    return members;
  }

  advance(byMs: number): void {
    const endMs = this.nowMs + byMs;
    while (this.machine.deadlineMs <= endMs) {
      this.nowMs = this.machine.deadlineMs;
      this.machine.tick(this.nowMs);
      this.flush();
    }
    this.nowMs = endMs;
  }

  finishStore(result: "stored" | "failed"): void {
    this.machine.finishStore(result, this.nowMs);
    this.flush();
  }

  flush(): void {
    const { joins, syncs, store } = this.machine.takeOutput();
    for (const { ticket, response } of [...joins, ...syncs]) {
      assert.deepEqual(this.#replies[ticket]!.response, undefined);
      this.#replies[ticket]!.response = response;
    }
    if (store === undefined) return;
    this.stored.push(store);
    if (!this.holdsStores) this.finishStore("stored");
  }

  #request<Response>(
    send: (
      context: { ticket: number; nowMs: number; freeBytes: number },
    ) => void,
  ): Reply<Response> {
    const reply: Reply<Response> = {};
    const ticket = this.#replies.push(reply) - 1;
    send({ ticket, nowMs: this.nowMs, freeBytes: this.freeBytes });
    this.flush();
    return reply;
  }
}

function protocols(...names: string[]): JoinRequest["protocols"] {
  return names.map((name) => ({ name, metadata: Uint8Array.of(name.length) }));
}

function joined({ response }: Reply<JoinResponse>): Joined {
  assert.ok(
    response?.ok,
    `The join has the response ${JSON.stringify(response)}`,
  );
  return response;
}

function outcome({ response }: Reply<JoinResponse | SyncResponse>): string {
  return response === undefined
    ? "waiting"
    : response.ok
    ? "ok"
    : response.error;
}

function claim(
  { memberId, generationId }: Joined,
  instanceId?: string,
): MemberClaim {
  return { memberId, generationId, instanceId };
}

Deno.test("join() extends the initial delay for each new member, and lists the members to the leader", () => {
  const group = new Driver();
  const first = group.join();
  group.advance(199);
  const second = group.join();
  group.advance(199);
  assert.deepEqual(outcome(first), "waiting");
  group.advance(1);
  const [leader, follower] = [joined(first), joined(second)];
  assert.deepEqual(leader.members.map(({ id }) => id), [
    leader.memberId,
    follower.memberId,
  ]);
  assert.deepEqual(
    [follower.generationId, follower.leaderId, follower.members],
    [
      1,
      leader.memberId,
      [],
    ],
  );
});

Deno.test("join() issues a member ID that expires unless it is used", () => {
  const group = new Driver();
  const [used, unused] = [0, 1].map(() =>
    group.join({ requiresMemberId: true }).response!.memberId!
  );
  assert.deepEqual([group.state, group.machine.isIdle], ["Empty", false]);
  const [member] = group.settle({ memberId: used, requiresMemberId: true });
  assert.deepEqual(member!.memberId, used);
  group.advance(SESSION_MS);
  assert.deepEqual(outcome(group.join({ memberId: unused })), "unknown_member");
  assert.ok(group.machine.isIdle);
});

Deno.test("join() selects the common protocol with the most votes", () => {
  const [leader] = new Driver().form(
    { protocols: protocols("a", "bb", "ccc") },
    { protocols: protocols("dddd", "ccc", "a") },
    { protocols: protocols("bb", "ccc", "a") },
  );
  assert.deepEqual(leader!.protocolName, "ccc");
  assert.deepEqual(leader!.members.map(({ metadata }) => metadata[0]), [
    3,
    3,
    3,
  ]);
});

Deno.test("join() rejects an invalid request without disturbing the group", () => {
  const group = new Driver();
  group.settle({});
  const many = Array.from({ length: 32 }, (_, index) => `p${index}`);
  const rows: [Partial<JoinRequest>, string][] = [
    [{ sessionTimeoutMs: 999 }, "invalid_session_timeout"],
    [{ sessionTimeoutMs: 1_800_001 }, "invalid_session_timeout"],
    [{ protocolType: "connect" }, "inconsistent_protocol"],
    [{ protocols: [] }, "inconsistent_protocol"],
    [{ protocols: protocols("sticky") }, "inconsistent_protocol"],
    [{ protocols: protocols("range", ...many) }, "inconsistent_protocol"],
    [{ memberId: "nobody" }, "unknown_member"],
    [
      { protocols: [{ name: "range", metadata: new Uint8Array(4 * MIB) }] },
      "group_too_large",
    ],
  ];
  for (const [request, error] of rows) {
    assert.deepEqual(outcome(group.join(request)), error);
  }
  group.freeBytes = 0;
  assert.deepEqual(outcome(group.join()), "coordinator_full");
  assert.deepEqual([group.state, group.memberIds.length], ["Stable", 1]);
});

Deno.test("join() limits the members and the pending IDs to 1,000 each", () => {
  const group = new Driver();
  for (let count = 0; count < 1_000; count++) {
    assert.deepEqual(
      outcome(group.join({ requiresMemberId: true })),
      "member_id_required",
    );
  }
  assert.deepEqual(
    outcome(group.join({ requiresMemberId: true })),
    "group_too_large",
  );
  for (let count = 0; count < 1_000; count++) group.join();
  assert.deepEqual(outcome(group.join()), "group_too_large");
  assert.deepEqual(group.memberIds.length, 1_000);
});

Deno.test("join() and sync() copy the bytes that they keep", () => {
  const group = new Driver();
  const view = new Uint8Array(MIB).subarray(0, 2);
  const [leader] = group.form({
    protocols: [{ name: "range", metadata: view }],
  });
  group.sync(leader!, () => view);
  const { metadata, assignment } = group.machine.describe().members[0]!;
  assert.deepEqual(
    [metadata.buffer.byteLength, assignment.buffer.byteLength],
    [2, 2],
  );
});

Deno.test("join() rebalances for the leader or for new metadata, but not for a repeated join", () => {
  const rows = [
    { index: 0, names: ["range"], expected: "waiting" },
    { index: 1, names: ["range", "sticky"], expected: "waiting" },
    { index: 1, names: ["range"], expected: "ok" },
  ];
  for (const { index, names, expected } of rows) {
    const group = new Driver();
    const { memberId } = group.settle({}, {})[index]!;
    assert.deepEqual(
      outcome(group.join({ memberId, protocols: protocols(...names) })),
      expected,
    );
  }
});

Deno.test("join() replaces a static leader without a rebalance, once its new ID is stored", () => {
  for (const canSkipAssignment of [false, true]) {
    const group = new Driver();
    const [old] = group.settle({ instanceId: "a" }, {});
    group.holdsStores = true;
    const reply = group.join({ instanceId: "a", canSkipAssignment });
    assert.deepEqual(outcome(reply), "waiting");
    group.finishStore("stored");
    const member = joined(reply);
    assert.notEqual(member.memberId, old!.memberId);
    assert.deepEqual(group.stored.at(-1)!.leaderId, member.memberId);
    assert.deepEqual(
      [member.generationId, member.skipsAssignment, member.leaderId],
      [
        1,
        canSkipAssignment,
        canSkipAssignment ? member.memberId : old!.memberId,
      ],
    );
    const { response } = group.sync(member, () => Uint8Array.of(9));
    assert.deepEqual(response?.ok && response.assignment, Uint8Array.of(0));
    assert.deepEqual(
      group.machine.heartbeat(claim(old!, "a"), group.nowMs),
      "fenced_instance_id",
    );
  }
});

Deno.test("join() stores the ID of a static member that restarts while its generation is being stored", () => {
  const group = new Driver();
  group.holdsStores = true;
  const old = group.join({ instanceId: "a" });
  group.advance(200);
  const restarted = group.join({ instanceId: "a" });
  group.finishStore("stored");
  assert.deepEqual([old, restarted].map(outcome), [
    "fenced_instance_id",
    "waiting",
  ]);
  group.finishStore("stored");
  assert.deepEqual(
    group.stored.at(-1)!.members[0]!.id,
    joined(restarted).memberId,
  );
});

Deno.test("sync() responds after the store, and makes the members join again if it fails", () => {
  for (const result of ["stored", "failed"] as const) {
    const group = new Driver();
    const members = group.form({}, {});
    group.holdsStores = true;
    const replies = members.map((member) => group.sync(member));
    assert.deepEqual(replies.map(outcome), ["waiting", "waiting"]);
    group.finishStore(result);
    const expected = result === "stored" ? ["ok", "ok", "Stable"] : [
      "coordinator_not_available",
      "coordinator_not_available",
      "PreparingRebalance",
    ];
    assert.deepEqual([...replies.map(outcome), group.state], expected);
  }
});

Deno.test("sync() keeps the first assignments of a leader that repeats its request", () => {
  const group = new Driver();
  const [leader] = group.form({});
  group.holdsStores = true;
  const first = group.sync(leader!);
  const second = group.sync(leader!, () => Uint8Array.of(9));
  group.finishStore("stored");
  assert.deepEqual(outcome(first), "rebalance_in_progress");
  assert.deepEqual(
    second.response?.ok && second.response.assignment,
    Uint8Array.of(0),
  );
});

Deno.test("sync() rejects oversized assignments and another protocol", () => {
  const group = new Driver();
  const [leader] = group.form({});
  assert.deepEqual(
    outcome(group.sync(leader!, () => new Uint8Array(4 * MIB))),
    "group_too_large",
  );
  assert.deepEqual(
    outcome(group.sync({ ...leader!, protocolName: "sticky" })),
    "inconsistent_protocol",
  );
});

Deno.test("tick() removes a member that never syncs, although its session is alive", () => {
  for (const silentIndex of [0, 1]) {
    const group = new Driver();
    const members = group.form({}, {});
    const active = members[1 - silentIndex]!;
    group.sync(active);
    group.advance(REBALANCE_MS - 1);
    assert.deepEqual(group.memberIds.length, 2);
    group.advance(1);
    assert.deepEqual(
      [group.state, group.memberIds],
      ["PreparingRebalance", [
        active.memberId,
      ]],
    );
  }
});

Deno.test("tick() removes a dynamic member that misses a rebalance, but keeps a static one", () => {
  const group = new Driver();
  const [absent] = group.settle({ instanceId: "a" }, {});
  const reply = group.join();
  group.advance(REBALANCE_MS);
  const { memberId, leaderId } = joined(reply);
  assert.deepEqual(
    [leaderId, group.memberIds],
    [memberId, [
      absent!.memberId,
      memberId,
    ]],
  );
});

Deno.test("tick() repeats the failed store of an empty group", () => {
  const group = new Driver();
  group.settle({});
  group.holdsStores = true;
  group.advance(SESSION_MS);
  group.finishStore("failed");
  assert.deepEqual([group.state, group.machine.isIdle], ["Empty", false]);
  group.advance(1_000);
  group.finishStore("stored");
  const { id, members } = group.stored.at(-1)!;
  assert.deepEqual([id, members, group.machine.isIdle], [2, [], true]);
});

Deno.test("checkCommit() admits members except while assignments are pending, and others to an empty group", () => {
  const group = new Driver();
  const check = (who: MemberClaim) =>
    group.machine.checkCommit(who, group.nowMs);
  assert.deepEqual(check(OUTSIDER), undefined);
  const [member] = group.form({});
  assert.deepEqual(check(claim(member!)), "rebalance_in_progress");
  group.sync(member!);
  assert.deepEqual(check(claim(member!)), undefined);
  assert.deepEqual(check(OUTSIDER), "unknown_member");
  assert.deepEqual(
    check({ ...claim(member!), generationId: 2 }),
    "illegal_generation",
  );
  group.join();
  assert.deepEqual(
    [group.state, check(claim(member!))],
    ["PreparingRebalance", undefined],
  );
});

Deno.test("leave() removes members by member ID or instance ID", () => {
  const group = new Driver();
  const [, dynamic] = group.settle({ instanceId: "a" }, {});
  const errors = group.machine.leave([
    { memberId: "other", instanceId: "a" },
    { memberId: "", instanceId: "a" },
    claim(dynamic!),
    claim(dynamic!),
  ], group.nowMs);
  assert.deepEqual(errors, [
    "fenced_instance_id",
    undefined,
    undefined,
    "unknown_member",
  ]);
  assert.deepEqual(group.state, "Empty");
});

Deno.test("GroupMachine does not reuse the ID of a generation that its predecessor announced", () => {
  const old = new Driver();
  const [absent] = old.form({ instanceId: "a" });
  const group = new Driver(old.stored.at(-1));
  const reply = group.join();
  group.advance(REBALANCE_MS);
  group.sync(joined(reply));
  assert.deepEqual([group.state, joined(reply).generationId], ["Stable", 2]);
  assert.deepEqual(
    group.machine.checkCommit(claim(absent!, "a"), group.nowMs),
    "illegal_generation",
  );
});

Deno.test("sync() asks for a new join if the previous coordinator chose another protocol than it stored", () => {
  const old = new Driver();
  const [member] = old.form({});
  const group = new Driver({ ...old.stored.at(-1)!, protocolName: "sticky" });
  assert.deepEqual(outcome(group.sync(member!)), "rebalance_in_progress");
});

Deno.test("close() ends waiting joins and syncs", () => {
  const [joining, syncing] = [new Driver(), new Driver()];
  const replies = [joining.join(), syncing.sync(syncing.form({}, {})[1]!)];
  for (const group of [joining, syncing]) {
    group.machine.close();
    group.flush();
  }
  assert.deepEqual(replies.map(outcome), [
    "not_coordinator",
    "not_coordinator",
  ]);
});
