/** Tests the decisions of the authorizer without a cluster. */
import assert from "node:assert/strict";
import { MODEL_TEMPLATE } from "../../../../certs/acl_templates.ts";
import { AccessState } from "../../../../core/cluster/access/access_state.ts";
import { formatGrant } from "../../../../core/cluster/access/notation.ts";
import { deadLetterLogName } from "../../../../core/cluster/queues/dead_letter_log.ts";
import {
  loadSection,
  toSectionBytes,
} from "../../../../core/cluster/section_codec.ts";
import { SHORT_NAME_BYTES_MAX } from "../../../../core/names.ts";
import { Authorizer } from "../../../../net/auth/authorizer.ts";
import { convertPolicy } from "../../../../net/auth/policy_import.ts";
import { AclGuard } from "../../../../net/service/access/guard.ts";
import { decideAccess } from "../../../../net/service/access/ownership.ts";
import { explain } from "../../../../net/service/access_admin/explain.ts";
import { AccessRules } from "../../../../net/service/access/rules/access_rules.ts";
import { holds } from "../../../../net/service/access/rules/holds.ts";
import { TopicGuard } from "../../../../net/service/access/topic_guard.ts";
import { fakeGroup } from "../../../support/fake_cluster.ts";
import { parseRule, toPuts } from "./grants.ts";

const ALL = "p, al, *, *";
const LONG = "x".repeat(SHORT_NAME_BYTES_MAX);
const CUSTOM_MODEL = `${MODEL_TEMPLATE.trimEnd()} && r.obj != "secret"`;

/** Builds an authorizer from lines of the file and grants. "al" has the role "team". */
async function build(lines: readonly string[], model = MODEL_TEMPLATE) {
  const isInFile = (line: string) => line[1] === ",";
  const policy = lines.filter(isInFile).join("\n");
  const access = new AccessState();
  access.change(toPuts([
    { kind: "role", name: "team" },
    { kind: "membership", subject: "al", role: "team" },
    ...lines.filter((line) => !isInFile(line)).flatMap(parseRule),
  ]));
  const replica = { ...fakeGroup(), access };
  const file = new AclGuard(await Authorizer.create({ model, policy }));
  const guard = new TopicGuard(file, replica, { nodeName: "n1" });
  const ask = (permission: string) => {
    const [{ resource, action }] = parseRule(`allow al ${permission}`);
    return explain(
      { guard, replica },
      {
        subject: "al",
        action,
        resource: { ...resource, log: resource.log?.name },
      },
    );
  };
  return { access, guard, rules: guard.rules, ask };
}

/** Returns a function that picks items reproducibly. */
function createPicker(seed: number) {
  return <T>(items: readonly T[]): T => {
    seed = (Math.imul(seed, 1_664_525) + 1_013_904_223) >>> 0;
    return items[(seed >>> 12) % items.length];
  };
}

Deno.test("explain() decides as the access model defines", async () => {
  const cases = [
    [
      ["allow al consume:foobar* consume:fooa* produce:f*"],
      "produce:foobar consume:foobar",
      "consume:foob",
    ],
    [["allow al all:%2A* all:b"], "delete:b", "describe:a"],
    [
      ["allow al all:*"],
      "admin:a consume:a/1",
      "describe:cluster create:cluster",
    ],
    [["allow al all:cluster"], "create:a alter:cluster", "describe:a"],
    [["allow al create:cluster", "deny * create:a"], "create:b", "create:a"],
    [
      ["allow al consume:a"],
      "describe:a",
      "describe-configs:a consume:ab consume:A",
    ],
    [
      ["allow al describe,alter-configs:a"],
      "describe-configs:a",
      "consume:a delete:a admin:a",
    ],
    [[ALL, "deny role:team delete:a"], "alter:a", "delete:a admin:a all:a"],
    [[ALL, "deny al describe:a"], "consume:a", "describe:a"],
    [
      ["allow al consume:a/1", "deny al consume:a"],
      "describe:a/1",
      "consume:a/1",
    ],
    [
      [ALL, "deny al consume:a"],
      "produce:a.dead",
      "consume:a.dead consume:a/1.dead consume:a.dead.dead",
    ],
    [
      [ALL, `deny al consume:${LONG}`],
      "consume:x.dead",
      `consume:${deadLetterLogName(LONG)}`,
    ],
    [
      ["p, team, a, *", "allow team all:a", "allow role:team all:b"],
      "all:b",
      "describe:a",
    ],
    [["p, al, *, consume"], "describe-configs:a", "describe:cluster"],
    [
      [ALL, "deny al all:transaction:a%2A"],
      "produce:transaction:ab",
      "produce:transaction:a%2A",
    ],
    [
      ["allow bo create:transaction:*", "allow al produce:transaction:a"],
      "create:transaction:a",
      "produce:transaction:b",
    ],
    [
      ["allow al consume:*", "deny * consume:queue:a*:q"],
      "consume:queue:b:q",
      "consume:queue:ab:q",
    ],
  ] as const;
  for (const [lines, allowed, denied] of cases) {
    const { ask } = await build(lines);
    const actual = `${allowed} ${denied}`.split(" ").filter((text) =>
      ask(text).isAllowed
    );
    assert.equal(actual.join(" "), allowed, `${lines}`);
  }
});

Deno.test("explain() and denials name the rule or the missing grant", async () => {
  const { ask, guard } = await build([
    "g, al, r",
    "p, r, a*, consume",
    "deny role:team all:ab",
  ]);
  assert.equal(
    ask("describe:a/1").reason,
    'line 2 of policy.csv on node n1: "p, r, a*, consume"',
  );
  assert.equal(ask("produce:transaction:t").source, "ownership");
  const read = (log: string) => () =>
    guard.authorize({ subject: "al" }, log, "consume");
  assert.throws(read("ab"), /the rule "deny role:team all:ab"/);
  assert.throws(read("b"), /proglog access grant al consume:b/);
});

Deno.test("a recreated user, and a subject with only denials, have no permission", async () => {
  const { access, rules, ask } = await build([
    ALL,
    "p, al, transaction:*, *",
    "deny bo all:a",
  ]);
  assert.ok(ask("consume:a").isAllowed);
  const entry = {
    kind: "user",
    subject: "al",
    state: "enabled",
    isRecreated: false,
    createdBy: "root",
    createdMs: 0,
  };
  for (const operation of ["create", "remove", "create"]) {
    access.change([{ operation, entry }]);
  }
  assert.ok(!ask("consume:a").isAllowed);
  const foreign = { kind: "transaction", name: "t", createdBy: "bo" };
  assert.ok(!decideAccess(rules, "al", foreign, "use").isAllowed);
  assert.ok(!rules.hasAnyPermission("al") && !rules.hasAnyPermission("bo"));
});

Deno.test("holds() requires the whole selector, without an overlapping denial", async () => {
  const cases = [
    [[ALL], "all:* all:cluster all:group:* all:queue:*:*", ""],
    [
      ["p, al, a, consume", "p, al, b*, consume"],
      "consume:a describe:bc*",
      "consume:a* consume:* consume:group:g",
    ],
    [
      ["allow role:team admin:a* consume:b"],
      "delete:ab* admin:cursor:a:*",
      "all:a consume:b* admin:cursor:*:c",
    ],
    [
      [ALL, "deny al consume:a"],
      "consume:ab* produce:*",
      "consume:* all:a consume:a/1 consume:a.d* consume:a/2.dead admin:cluster",
    ],
    [[ALL, "deny al delete:a/1"], "alter:a", "admin:a"],
    [[ALL], "consume:a", "consume:s* consume:secret", CUSTOM_MODEL],
  ] as const;
  for (const [lines, held, lacking, model] of cases) {
    const { rules } = await build(lines, model);
    const actual = `${held} ${lacking}`.trim().split(" ").filter((text) => {
      const [{ resource, action }] = parseRule(`allow al ${text}`);
      return holds(rules, "al", resource, action);
    });
    assert.equal(actual.join(" "), held, `${lines}`);
  }
});

Deno.test("holds() refuses exactly the selectors that reach a denied log", async () => {
  const shortened = deadLetterLogName(LONG);
  // Each row has a denial, the selectors that reach it, and some that do not.
  const cases = [
    [
      "a",
      "a a* a/* a/2 a/1* a.* a.de* a.dead a.dead.dead a/2.dead a/2.*",
      "ab* a/x* a.d a.x* a.deadly a.dead/1 a/1/2 b.dead",
    ],
    [
      "a/1",
      "a a/* a/1 a/1.dead a.* a.dead a.dead* a.dead.dead",
      "a/2 a/2.dead a/10 a/10* a.deadly",
    ],
    ["a/*", "a a/2 a/x a.dead a/2.dead", "ab a.x"],
    ["a.dead/1", "a.* a.dead a.dead.dead", "a a/1"],
    [
      LONG,
      [1, 5, 6, 13, 14, 15].map((cut) => `${shortened.slice(0, -cut)}*`)
        .concat(shortened).join(" "),
      `${shortened.slice(0, -13)}z* ${shortened.slice(0, -5)}`,
    ],
  ];
  for (const [denied, reaching, others] of cases) {
    const { rules } = await build([ALL, `deny al consume:${denied}`]);
    const held = `${reaching} ${others}`.split(" ").filter((selector) => {
      const [{ resource, action }] = parseRule(`allow al consume:${selector}`);
      return holds(rules, "al", resource, action);
    });
    assert.deepEqual(held, others.split(" "), `deny ${denied}`);
  }
});

Deno.test("holds() accepts no selector of a log on which decide() denies the action", async () => {
  const extend = (names: string[]) =>
    names.flatMap((name) => ["/1", "/2", ".dead"].map((end) => name + end));
  const names = ["a", ...extend(["a"]), ...extend(extend(["a"]))];
  // Every name, and every prefix of a name.
  const selectors = new Set(names.flatMap((name) => [
    name,
    ...Array.from(name, (_, at) => `${name.slice(0, at + 1)}*`),
  ]));
  // The logs "a" and "a.dead" are topics with three partitions.
  const topics = {
    find: (name: string) =>
      ["a", "a.dead"].includes(name) ? { logIds: [1, 2, 3] } : undefined,
  };
  const logs = { findId: () => undefined };
  const escalations: string[] = [];
  for (const action of ["consume", "produce"] as const) {
    for (const denied of selectors) {
      const built = await build([ALL, `deny al ${action}:${denied}`]);
      const { access, rules: { policy } } = built;
      const rules = new AccessRules(policy, { logs, topics, access });
      for (const selector of selectors) {
        const [{ resource }] = parseRule(`allow al ${action}:${selector}`);
        const reached = names.find((name) =>
          (resource.isPrefix
            ? name.startsWith(resource.name)
            : name === resource.name) &&
          !rules.decide("al", name, action).isAllowed
        );
        if (reached && holds(rules, "al", resource, action)) {
          escalations.push(`${action}: ${denied}, ${selector}, ${reached}`);
        }
      }
    }
  }
  assert.deepEqual(escalations, []);
});

Deno.test("GrantIndex finds the same grants as a scan, also after a snapshot", () => {
  const pick = createPicker(1);
  const name = () =>
    Array.from({ length: pick([1, 2, 3, 4]) }, () => pick([..."ab-"])).join("");
  const pattern = () => pick([name(), `${name().slice(1)}*`]);
  const selects = ({ name, isPrefix }, text: string) =>
    isPrefix ? text.startsWith(name) : text === name;
  const access = new AccessState();
  for (let step = 0; step < 600; step++) {
    const effect = pick(["allow", "deny"]);
    const [entry] = parseRule(
      `${effect} al all:${pick(["", `queue:${pattern()}:`])}${pattern()}`,
    );
    access.change([{
      operation: access.find(entry) ? "remove" : "put",
      entry,
    }]);
    if (step % 100 === 0) loadSection(access, toSectionBytes(access));
    const query = {
      kind: entry.resource.kind,
      name: name(),
      log: entry.resource.log && name(),
    };
    const found: string[] = [];
    access.grantIndex.get(entry.principal)?.[effect].find(
      query,
      (grant) => !found.push(formatGrant(grant)),
    );
    const expected = access.listGrants(entry.principal).filter((grant) => {
      const { kind, log } = grant.resource;
      return grant.effect === effect && kind === query.kind &&
        selects(grant.resource, query.name) &&
        (!log || selects(log, query.log));
    });
    assert.deepEqual(
      found.sort(),
      expected.map(formatGrant).sort(),
      `step ${step}`,
    );
  }
});

/** Returns all decisions about a small set of subjects and names. */
function listDecisions({ rules }: TopicGuard): string[] {
  const actions = [
    "create",
    "admin",
    "describe",
    "delete",
    "alter",
    "describe-configs",
    "alter-configs",
  ];
  const resources = ["x", "xy", "z"].flatMap((name) => [
    ...["group", "transaction"].map((kind) => ({ kind, name })),
    ...["cursor", "queue", "group"].map((kind) => ({
      kind,
      name,
      log: "a/1",
      topic: "a",
    })),
  ]);
  return ["u", "v"].flatMap((subject) => {
    const describe = (resource, access) =>
      `${JSON.stringify([subject, access, resource])} ${
        decideAccess(rules, subject, resource, access).isAllowed
      }`;
    return [
      `${subject} ${rules.hasAnyPermission(subject)}`,
      describe({ kind: "partition", name: "a/1", topic: "a" }, "use"),
      ...["*", "a", "a/1", "ab", "b"].flatMap((log) =>
        [...actions, ...log === "*" ? [] : ["produce", "consume"]].map((
          action,
        ) =>
          `${subject} ${action} ${log} ${
            rules.decide(subject, log, action).isAllowed
          }`
        )
      ),
      ...resources.flatMap((resource) => [
        describe(resource, "use"),
        ...["describe", "use", "manage", "delete"].map((access) =>
          describe({ ...resource, createdBy: "u" }, access)
        ),
      ]),
    ];
  });
}

Deno.test("convertPolicy() preserves the decisions of random policies", async () => {
  const objects =
    "* a a* a/* a/1 group:x group:x* transaction:x* transaction:* cursor:a:x cursor:x* queue:a*:*"
      .split(" ");
  let convertedCount = 0;
  for (let seed = 1; seed <= 60; seed++) {
    const pick = createPicker(seed);
    const lines = ["g, u, r", `g, ${pick(["r", "v"])}, s`];
    while (lines.length < 8) {
      const object = pick(objects);
      const uses = !object.includes(":")
        ? ["produce", "consume"]
        : [object.startsWith("t") ? "produce" : "consume"];
      lines.push(
        `p, ${pick([..."uvrsw*"])}, ${object}, ${
          pick([...uses, "create", "admin", "*"])
        }`,
      );
    }
    const { entries, problems } = await convertPolicy({
      model: MODEL_TEMPLATE,
      policy: lines.join("\n"),
    });
    if (problems.length > 0) continue;
    convertedCount += 1;
    const imported = await build([]);
    imported.access.change(toPuts(entries));
    const expected = listDecisions((await build(lines)).guard);
    const changed = listDecisions(imported.guard).filter((text, n) =>
      text !== expected[n]
    );
    assert.deepEqual({ seed, lines, changed }, { seed, lines, changed: [] });
  }
  assert.ok(convertedCount >= 40, `${convertedCount}`);
});

Deno.test("convertPolicy() refuses what grants cannot express", async () => {
  const chain = Array.from({ length: 11 }, (_, n) => `g, r${n}, r${n + 1}`);
  const cases = [
    [ALL, /not the default model/, CUSTOM_MODEL],
    [
      "p, u, group:*, create\n\np, v, group:x, consume",
      /line 3.*reserved group/,
    ],
    ["p, u, topic:a, consume", /known prefixes/],
    [chain.join("\n"), /nested/],
  ] as const;
  for (const [policy, problem, model = MODEL_TEMPLATE] of cases) {
    const { entries, problems } = await convertPolicy({ model, policy });
    assert.match(`${problems}`, problem);
    assert.deepEqual(entries, []);
  }
});
