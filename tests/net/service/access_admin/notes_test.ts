/** Tests the warnings about changes of access, and the listing of who has access. */
import assert from "node:assert/strict";
import { MODEL_TEMPLATE } from "../../../../certs/acl_templates.ts";
import { parseResource } from "../../../../core/cluster/access/notation.ts";
import { GRANTS_ONLY } from "../../../../core/cluster/access/types.ts";
import { Authorizer } from "../../../../net/auth/authorizer.ts";
import { hashToken } from "../../../../net/token_hash.ts";
import {
  callAs,
  grant,
  member,
  put,
  remove,
  role,
  token,
} from "../access/changes.ts";
import { startCluster, withGroups, withQueues } from "../access/operation.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const LINE_2 = 'line 2 of policy.csv: "p, readers, orders, consume"';

/** Runs a test on a cluster in which "alice" owns the group and the queue "own". */
async function withCluster(test) {
  const cluster = await startCluster(async (cluster) => {
    await withGroups(cluster);
    await withQueues(cluster);
  });
  const policy = "p, bob, *, *\np, readers, orders, consume\ng, alice, readers";
  cluster.setPolicy({
    authorizer: await Authorizer.create({ model: MODEL_TEMPLATE, policy }),
  });
  const call = (method, request, subject = "bob") =>
    cluster.settled(
      cluster.follower.service.access[method](callAs(subject), request),
    );
  const change = async (...changes) =>
    (await call("change", { changes })).notes.map((note) =>
      note.replace(/ on node \S+(?=:)/, "")
    );
  try {
    await test({ call, change, cluster });
  } finally {
    await cluster.stop();
  }
}

Deno.test("every removal reports the access that remains", () =>
  withCluster(async ({ call, change }) => {
    const setUp = [
      role("staff"),
      member("alice", "staff"),
      member("carol", "staff"),
      grant("allow role:staff consume:ord*"),
    ].map(put);
    const remaining = [`alice still has consume:orders: ${LINE_2}`];
    for (
      const entry of [
        member("alice", "staff"),
        role("staff"),
        grant("allow role:staff consume:ord*"),
      ]
    ) {
      await change(...setUp);
      assert.deepEqual(await change(remove(entry)), remaining, entry.kind);
    }
    await change(...setUp);
    assert.deepEqual(await change(remove(member("carol", "staff"))), []);
    assert.deepEqual(
      await change(remove(grant("allow alice consume:group:o*"))),
      [
        "alice still has consume:group:own: alice created it",
      ],
    );
    await call("change", {
      changes: ["first", "second"].map((text) => put(token("alice", text))),
      force: true,
    });
    assert.deepEqual(await change(remove(token("alice", "first"))), [
      `alice can still authenticate with the token ${
        hashToken("second").slice(0, 12)
      }`,
    ]);

    // A manager learns nothing about resources to which it has no access.
    await change(put(grant("allow manager alter:cluster")));
    const changes = [remove(grant("allow bob consume:*"))];
    assert.deepEqual((await call("change", { changes }, "manager")).notes, []);
  }));

Deno.test("a note says if its resource does not exist", () =>
  withCluster(async ({ change }) => {
    await change(put(grant("allow sam consume:*")));
    assertText(
      "the loss of a future name",
      await change(put(grant("deny sam consume:hr-*"))),
    );
  }));

Deno.test("every denial reports what it breaks", () =>
  withCluster(async ({ change }) => {
    await change(
      ...["allow backup admin:cluster", "allow backup consume:*"].map(grant)
        .map(put),
    );
    const denial = grant("deny * all:orders");
    assertText(
      "the losses of a denial for everyone",
      await change(put(denial)),
    );
    await change(
      remove(denial),
      put(role("outside")),
      put(grant("deny role:outside consume:o*")),
    );
    assert.deepEqual(await change(put(member("alice", "outside"))), [
      "alice loses consume:orders",
    ]);
    assert.deepEqual(await change(put(grant("deny alice produce:orders"))), []);
  }));

Deno.test("a change with a prefix names several resources, and says if there are more", () =>
  withCluster(async ({ change, cluster }) => {
    await change(put(grant("allow carol produce:t*")));
    const denial = grant("deny carol produce:t*");
    const listLosses = async (names: string[]) => {
      for (const name of names) {
        await cluster.settled(
          cluster.leader.service.logs.create(callAs("bob"), {
            name,
            settings: { labels: {} },
          }),
        );
      }
      const notes = await change(put(denial));
      await change(remove(denial));
      return notes;
    };
    assert.deepEqual(await listLosses(["t1", "t1/1", "t2"]), [
      "carol loses produce:t1",
      "carol loses produce:t2",
    ]);
    const notes = await listLosses(["t3", "t4", "t5", "t6", "t7"]);
    assert.equal(notes.length, 6);
    assertText("further losses", notes[5]);
  }));

Deno.test("a grant and the state name the owner of a granted name, and imported lines", () =>
  withCluster(async ({ call, change }) => {
    const check = async () =>
      (await call("list", { includeNotes: true })).notes;
    const broad = [
      "allow carol all:group:*",
      "allow carol describe:group:o*",
      "allow carol consume:group:foreign",
    ];
    assert.deepEqual(await change(...broad.map(grant).map(put)), []);
    assert.deepEqual(await check(), []);
    const notes = await change(put(grant("allow carol consume:group:o*")));
    assertText("a granted name that has another owner", notes.join("\n"));
    assert.deepEqual(await check(), notes);
    await change(
      put(GRANTS_ONLY),
      put(role("readers")),
      put(member("alice", "readers")),
      put(grant("allow role:readers consume:orders")),
    );
    assert.match(
      (await check()).join("\n"),
      /^policy.csv .* remove lines 2, 3$/,
    );
    await assert.rejects(
      call("list", { subject: "alice", includeNotes: true }, "alice"),
      { code: "permission_denied" },
    );
  }));

Deno.test("explain() lists everyone who has access to a resource", () =>
  withCluster(async ({ call, change }) => {
    const list = async (text, subject = "bob") => {
      const request = {
        resource: parseResource(text).value,
        action: "all",
        listHolders: true,
      };
      return (await call("explain", request, subject)).holders.map((
        { subject, isAllowed, actions, reason },
      ) =>
        `${subject} ${isAllowed ? "" : "not "}${actions}: ${
          reason.replace(/ on node \S+(?=:)/, "")
        }`
      );
    };
    const root = 'line 1 of policy.csv: "p, bob, *, *"';
    const rules = [
      "allow role:staff consume:o*",
      "allow * produce:orders",
      "deny erin produce:*",
      "allow dave consume:other",
    ];
    await change(
      put(role("staff")),
      put(member("carol", "staff")),
      ...rules.map(grant).map(put),
    );
    assert.deepEqual(await list("orders"), [
      '* produce: the rule "allow * produce:orders"',
      `alice consume,describe-configs: ${LINE_2}`,
      `bob consume,create,admin: ${root}`,
      'carol consume: the rule "allow role:staff consume:o*"',
      'erin not produce: the rule "deny erin produce:*"',
    ]);
    assertText(
      "the access to a queue with an owner",
      await list("queue:orders:own"),
    );
    await assert.rejects(list("orders", "alice"), {
      code: "permission_denied",
    });
  }));
