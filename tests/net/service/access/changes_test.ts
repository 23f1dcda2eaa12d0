/** Tests the operations of the service Access on three replicas. */
import assert from "node:assert/strict";
import { MODEL_TEMPLATE } from "../../../../certs/acl_templates.ts";
import { Authorizer } from "../../../../net/auth/authorizer.ts";
import { AccessState } from "../../../../core/cluster/access/access_state.ts";
import { listRecoveryChanges } from "../../../../net/service/access_admin/recovery.ts";
import { resolveChanges } from "../../../../net/service/access_admin/resolve.ts";
import { createTestCall } from "../../../support/test_service.ts";
import {
  callAs,
  create,
  grant,
  member,
  put,
  remove,
  role,
  token,
  user,
  withChanges,
} from "./changes.ts";

const outcomes = ({ results }) => results.map(({ outcome }) => outcome);
const rule = (text: string) => put(grant(text));
const NODE = { subject: "peer", role: "peer", address: "test" };

Deno.test("change() stores nothing for an empty, unchanged, previewed or rejected change", () =>
  withChanges(async (change, cluster) => {
    await change([]);
    assert.deepEqual(outcomes(await change([remove(role("r"))])), [
      "unchanged",
    ]);
    assert.deepEqual(
      outcomes(await change([put(role("r"))], { dryRun: true })),
      ["created"],
    );
    await assert.rejects(
      change([put(user("u")), put(member("u", "r"))]),
      ({ code, details }) =>
        code === "not_found" && Number(details.change) === 1,
    );
    assert.equal(cluster.leader.replica.access.revision, 0);
  }));

Deno.test("change() reports each result, and checks the expected revision", () =>
  withChanges(async (change) => {
    const changes = [
      create(user("u")),
      put(token("u")),
      put(token("u")),
      put(user("u", "disabled")),
    ];
    const first = await change(changes, { expectRevision: 0 });
    assert.deepEqual(outcomes(first), [
      "created",
      "created",
      "unchanged",
      "updated",
    ]);
    await assert.rejects(change([], { expectRevision: 0 }), {
      code: "conflict",
    });
    await assert.rejects(change([{ operation: "update", entry: user("v") }]), {
      code: "not_found",
    });
    const twin = {
      ...token("u"),
      hash: first.results[1].entry.id.padEnd(64, "0"),
    };
    await assert.rejects(change([put(twin)]), /same ID/);
    const revocation = remove({ kind: "token", id: first.results[1].entry.id });
    assert.deepEqual(outcomes(await change([revocation, put(token("u"))])), [
      "removed",
      "unchanged",
    ]);
  }));

Deno.test("change() does not apply a retry again, even on another leader", () =>
  withChanges(async (change, cluster) => {
    const changes = [create(user("u")), rule("allow u consume:a")];
    await change(changes, { requestId: "1" });
    await change([remove(user("u"))], { requestId: "1" });
    await cluster.withDeposedLeader(() => Promise.resolve());
    const { duplicate, revision } = await change(changes, { requestId: "1" });
    assert.deepEqual([duplicate, revision], [true, 1]);
    assert.equal(cluster.leader.replica.access.findUser("u").state, "deleted");
  }));

Deno.test("change() serializes concurrent callers, and authorizes each in its turn", () =>
  withChanges(async (_, cluster) => {
    const { service, replica } = cluster.leader;
    const send = (as, change) =>
      service.access.change(callAs(as), { changes: [change] });
    await cluster.settled(
      Promise.all(
        Array.from(
          { length: 50 },
          (_, n) => send("bob", create(user(`u${n}`))),
        ),
      ),
    );
    assert.equal(replica.access.count("user"), 50);
    const [first, second] = await cluster.settled(Promise.allSettled([
      send("bob", rule("deny alice alter:cluster")),
      send("alice", put(role("late"))),
    ]));
    assert.deepEqual(
      [first.status, second.reason?.code],
      ["fulfilled", "permission_denied"],
    );
  }));

Deno.test("change() limits a manager to its own access and users", () =>
  withChanges(async (change, cluster) => {
    await change([
      rule("allow m alter:cluster"),
      rule("allow m consume:a*"),
      rule("deny m consume:ax"),
      put(role("ops")),
      put(member("bob", "ops")),
      put(role("wide")),
      rule("allow role:wide consume:*"),
      put(user("other")),
      put(user("gone", "deleted")),
      rule("allow named consume:ab"),
    ]);
    const as = "m";
    await change([
      put(token("app")),
      rule("allow app consume:ab*"),
      put(user("promoted")),
    ], { as });
    await change([rule("allow promoted produce:b")]);
    for (
      const [refused, reason] of [
        [rule("allow app produce:ab"), /does not have produce:ab/],
        [rule("allow app consume:a*"), /does not have consume:a\*/],
        [rule("allow m admin:cluster"), /affects an administrator/],
        [remove(grant("deny m consume:ax")), /does not have/],
        [put(member("app", "wide")), /does not have/],
        [put(token("promoted")), /does not have produce:b/],
        [put(token("bob")), /affects an administrator/],
        [rule("deny role:ops consume:ab"), /affects an administrator/],
        [rule("deny * consume:ab"), /affects an administrator/],
        [remove(role("ops")), /affects an administrator/],
        [put(token("other")), /creator/],
        [create(user("gone")), /deleted user/],
        [create(user("named")), /already has rules/],
        [
          remove({
            kind: "certificate",
            subject: "app",
            keyId: "0".repeat(64),
          }),
          /revoke a certificate/,
        ],
        [remove(token("app", "of a file")), /does not store/],
        [
          put({ kind: "quota", subject: "app", resource: "logs", max: 9 }),
          /not permitted/,
        ],
      ]
    ) {
      await assert.rejects(change([refused], { as, force: true }), {
        code: "permission_denied",
        message: reason,
      });
    }
    const { issued } = await change([put(user("m", "deleted"))]);
    assert.deepEqual(issued.map(({ subject }) => subject), ["app"]);
    await cluster.world.time.run(10);
    await change([create(user("m")), rule("allow m alter:cluster")]);
    await assert.rejects(change([remove(user("app"))], { as }), /creator/);
  }));

Deno.test("change() refuses the name of a role of the file or of the nodes", () =>
  withChanges(async (change, cluster) => {
    const policy = "p, ops, *, *\ng, bob, ops";
    cluster.setPolicy({
      authorizer: await Authorizer.create({ model: MODEL_TEMPLATE, policy }),
    });
    await assert.rejects(change([put(token("ops"))]), /has a role/);
    await assert.rejects(
      change([create(user("peer"))]),
      /certificates of nodes/,
    );
  }));

Deno.test("change() needs force for what its caller cannot undo", () =>
  withChanges(async (change) => {
    for (
      const lockout of [
        put(user("bob", "disabled")),
        rule("deny * alter:cluster"),
        rule("deny bob consume:a"),
      ]
    ) {
      await assert.rejects(change([lockout]), /--force/);
    }
    await change([rule("deny * consume:a")]);
    await change([remove(grant("deny * consume:a"))]);
    await change([put(user("bob", "disabled"))], { force: true });
    await assert.rejects(change([]), /bob/);
  }));

Deno.test("recover() restores an administrator, but not for a forwarded call", () =>
  withChanges(async (change, cluster) => {
    await change([
      put(role("r")),
      put(member("bob", "r")),
      rule("deny role:r all:*"),
      rule("deny bob all:cluster"),
      rule("deny * all:cluster"),
      rule("deny * consume:a"),
      put(user("bob", "disabled")),
    ], { force: true });
    const recover = (peer) =>
      cluster.settled(
        cluster.leader.service.access.recover(createTestCall({ peer }), {
          subject: "bob",
          credential: token("bob"),
        }),
      );
    await assert.rejects(recover({ ...NODE, isForwarded: true }), {
      code: "permission_denied",
    });
    await recover(NODE);
    assert.deepEqual(
      outcomes(await change([remove(grant("deny * consume:a"))])),
      ["removed"],
    );
  }));

Deno.test("list() pages through every selection", () =>
  withChanges(async (change, cluster) => {
    const list = async (filter) => {
      const entries = [];
      let page = "";
      do {
        const response = await cluster.settled(
          cluster.follower.service.access.list(callAs("bob"), {
            ...filter,
            page,
          }),
        );
        assert.ok(response.entries.length <= (filter.limit ?? 1_000));
        entries.push(...response.entries);
        page = response.nextPage;
      } while (page !== "");
      return entries;
    };
    await change([
      put(role("u")),
      rule("allow role:u consume:a"),
      ...["u", "u2"].flatMap((name) => [
        put(token(name)),
        put(token(name, `${name}!`)),
        put(member(name, "u")),
        rule(`allow ${name} consume:a`),
        rule(`deny ${name} consume:b`),
      ]),
    ]);
    for (
      const [filter, count] of [
        [{}, 14],
        [{ subject: "u" }, 6],
        [{ role: "u" }, 4],
        [{ kinds: ["token"] }, 4],
      ]
    ) {
      const entries = await list({ ...filter, limit: 1 });
      assert.equal(entries.length, count);
      assert.deepEqual(entries, await list(filter));
    }
    const grants = (length, batch = 0) =>
      Array.from({ length }, (_, n) => rule(`allow big consume:${batch}-${n}`));
    await assert.rejects(change(grants(1_001)), /at most 1000/);
    const batchCount = 2;
    for (let batch = 0; batch < batchCount; batch++) {
      await change(grants(1_000, batch));
    }
    assert.equal((await list({ subject: "big" })).length, batchCount * 1_000);
  }));

Deno.test("change() disables a user while every disk is full", () =>
  withChanges(async (change, { world }) => {
    await world.time.run(3_000);
    for (const { disk } of world.nodes.values()) disk.setFreeBytes(0);
    const produce = async () =>
      world.produce(await world.leader(), ["x".repeat(2_000)]);
    // The first append is already in the Raft log when its write fails.
    await Promise.allSettled([produce()]);
    await assert.rejects(produce(), { code: "disk_full" });
    assert.deepEqual(outcomes(await change([put(user("alice", "disabled"))])), [
      "created",
    ]);
  }, { reserveBytes: 1024 * 1024 }));

Deno.test("the changes of a recovery apply to a full state", async () => {
  const view = new AccessState({ bytesMax: 0 });
  const context = { view, fileTokens: new Map(), subject: "peer", nowMs: 0 };
  const request = { subject: "root", credential: token("root") };
  view.change(
    await resolveChanges(listRecoveryChanges(view, request), context),
  );
  assert.equal(view.count("token"), 1);
  assert.throws(() => view.change([put(role("r"))]), { code: "too_large" });
});

Deno.test("a manager cannot make an administrator by lifting a denial", () =>
  withChanges(async (change) => {
    const denial = grant("deny carol alter:cluster");
    const membership = member("dave", "suspended");
    await change([
      rule("allow manager alter:cluster"),
      rule("allow carol admin:cluster"),
      put(denial),
      rule("allow dave admin:cluster"),
      put(role("suspended")),
      rule("deny role:suspended describe:cluster"),
      put(membership),
    ]);
    for (const entry of [denial, membership, role("suspended")]) {
      await assert.rejects(
        change([remove(entry)], { as: "manager" }),
        /affects an administrator/,
      );
    }
    await change([remove(denial), remove(membership)]);
  }));

Deno.test("change() refuses a denial that would have no effect", () =>
  withChanges(async (change) => {
    for (
      const permission of [
        "produce:cluster",
        "consume:cluster",
        "produce:group:g",
        "produce:queue:orders:q",
        "consume:transaction:t",
        "idempotent-write:orders",
      ]
    ) {
      await assert.rejects(change([rule(`deny carol ${permission}`)]), {
        code: "invalid_argument",
        message: /would have no effect/,
      });
    }
    await change([
      rule("deny carol produce:transaction:t"),
      rule("deny carol consume:queue:orders:q"),
      rule("deny carol idempotent-write:cluster"),
    ]);
  }));
