/** Tests which expiring credentials a node reports. Times are in days. */
import assert from "node:assert/strict";
import { finishSteps } from "../../../../core/timing/steps.ts";
import { CredentialUsage } from "../../../../net/service/access/credential_usage.ts";

const DAY_MS = 86_400_000;
const HOUR = 1 / 24;
const toMs = (day: number) => Math.round((1_000 + day) * DAY_MS);

function createNode({ userCreatedDay = -500 } = {}) {
  const stored = new Map();
  const file = new Map();
  const revokedKeys = new Set();
  const user = { state: "enabled", createdMs: toMs(userCreatedDay) };
  const usage = new CredentialUsage({
    replica: {
      access: {
        findUser: () => user,
        findToken: (hash) => stored.get(hash),
        listOf: () => stored.values(),
        isKeyRevoked: (id) => revokedKeys.has(id),
        find: () => undefined,
      },
    },
    tokens: {
      list: () => file.values(),
      findExpiryMs: (hash) => file.get(hash)?.untilMs,
    },
  });
  /** Issues a credential, and returns a function that uses it on a day. */
  const issue = (id, { kind = "token", from = 0, until, subject = "shop" }) => {
    const untilMs = toMs(until);
    if (kind !== "certificate") {
      (kind === "token" ? stored : file).set(id, {
        hash: id,
        subject,
        untilMs,
      });
    }
    return (day: number) =>
      usage.record({
        kind,
        id,
        subject,
        fromMs: toMs(kind === "certificate" ? from : day),
        untilMs,
        firstUsedMs: toMs(day),
        lastUsedMs: toMs(day),
      }, toMs(day));
  };
  /** Returns the reported IDs. "!" marks an urgent one. */
  const report = (day: number) =>
    finishSteps(usage.listExpiring(toMs(day)))
      .map(({ id, isUrgent }) => isUrgent ? `${id}!` : id).join(" ");
  return { usage, stored, file, revokedKeys, user, issue, report };
}

for (
  const [kind, until, firstDay] of [
    ["token", 30, 24],
    ["file-token", 30, 24],
    ["certificate", 365, 352],
  ] as const
) {
  Deno.test(`listExpiring() reports a ${kind} from day ${firstDay} of ${until}, until a successor is used`, () => {
    const { issue, report } = createNode();
    const use = issue("old", { kind, until });
    for (let day = 0; day <= firstDay; day++) {
      use(day);
      assert.equal(report(day), day < firstDay ? "" : "old!");
    }
    issue("new", { kind, from: firstDay, until: 2 * until })(firstDay + HOUR);
    assert.equal(report(firstDay + HOUR), "");
  });
}

Deno.test("listExpiring() reports a token again if its successor is not deployed within a day", () => {
  const { issue, report } = createNode();
  const useOld = issue("old", { until: 30 });
  [0, 24].forEach(useOld);
  const useNew = issue("new", { until: 54 });
  assert.equal(report(24), "");
  useOld(26);
  assert.equal(report(26), "old!");
  useNew(26);
  assert.equal(report(26), "");
});

Deno.test("listExpiring() accepts no successor that is revoked or expires soon itself", () => {
  const { issue, report, stored } = createNode();
  [0, 24].forEach(issue("old", { until: 30 }));
  issue("spare", { until: 30 + HOUR });
  assert.equal(report(24), "old!");
  issue("new", { until: 54 });
  assert.equal(report(24), "");
  stored.get("new").isRevoked = true;
  assert.equal(report(24), "old!");
});

Deno.test("listExpiring() reports the tokens of two clients that share a subject", () => {
  const { issue, report } = createNode();
  [0, 24].forEach(issue("a", { until: 30 }));
  [1, 24].forEach(issue("b", { until: 60 }));
  assert.equal(report(24), "a!");
});

for (
  const [event, change] of Object.entries({
    "is revoked": ({ stored }) => stored.get("t").isRevoked = true,
    "is extended": ({ stored }) => stored.get("t").untilMs = toMs(90),
    "belongs to a disabled user": ({ user }) => user.state = "disabled",
  })
) {
  Deno.test(`listExpiring() omits a token that ${event}`, () => {
    const node = createNode();
    [0, 24].forEach(node.issue("t", { until: 30 }));
    assert.equal(node.report(24), "t!");
    change(node);
    assert.equal(node.report(24), "");
  });
}

Deno.test("listExpiring() omits a revoked certificate and a token that has left the file", () => {
  const { issue, report, file, revokedKeys } = createNode();
  [0, 24].forEach(issue("t", { kind: "file-token", until: 30 }));
  issue("c", { kind: "certificate", until: 29 })(24);
  assert.equal(report(24), "c! t!");
  file.clear();
  revokedKeys.add("c");
  assert.equal(report(24), "");
});

Deno.test("listExpiring() reports an expired token for three days after its last use", () => {
  const { issue, report } = createNode();
  [0, 29.9].forEach(issue("t", { until: 30 }));
  assert.deepEqual([32, 33].map(report), ["t!", ""]);
});

Deno.test("listExpiring() never finds a short-lived token urgent", () => {
  const { issue, report } = createNode();
  issue("t", { until: 2 * HOUR })(0);
  assert.deepEqual([0, 1.9 * HOUR, 2 * HOUR].map(report), ["t", "t", ""]);
});

for (const kind of ["token", "certificate"]) {
  Deno.test(`listExpiring() reports a ${kind} that is renewed routinely only when a renewal is late`, () => {
    const { issue, report } = createNode();
    let use;
    for (let day = 0; day <= 104; day++) {
      // Each lasts six days, and is replaced after five.
      if (day % 5 === 0) {
        use = issue(`${day}`, { kind, from: day, until: day + 6 });
      }
      use(day);
      if (day >= 5) assert.deepEqual([day, day + 0.9].map(report), ["", ""]);
    }
    use(105.6);
    assert.equal(report(105.6), "100!");
  });
}

Deno.test("listExpiring() knows the age of a user's first token after a restart", () => {
  const { issue, report } = createNode({ userCreatedDay: 0 });
  issue("t", { until: 30 })(29);
  assert.equal(report(29), "t!");
});

Deno.test("record() bounds the table, and evicts expired credentials first", () => {
  const { issue, usage } = createNode();
  const kind = "certificate";
  issue("lasting", { kind, until: 365 })(0);
  for (let day = 1; day < 99; day++) {
    issue(`${day}`, { kind, until: day + 1 })(day);
  }
  assert.equal(usage.listOf("shop").length, 16);
  assert.ok(usage.listOf("shop").some(({ id }) => id === "lasting"));
  for (let n = 0; n < 20_000; n++) {
    issue("c", { kind, until: 365, subject: `${n}` })(99);
  }
  assert.deepEqual(["shop", "0"].map((it) => usage.listOf(it).length), [0, 1]);
});
