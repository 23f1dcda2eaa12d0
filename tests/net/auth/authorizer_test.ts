// Tests the parsing, validation and evaluation of ACL models and policies.

import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import {
  MODEL_TEMPLATE,
  POLICY_TEMPLATE,
} from "../../../certs/acl_templates.ts";
import type { Action } from "../../../core/actions.ts";
import {
  Authorizer,
  matchesSubjectFirst,
} from "../../../net/auth/authorizer.ts";
import { SeededRandom } from "../../sim/world/random.ts";

function withPolicy(policy: string): Promise<Authorizer> {
  return Authorizer.create({ model: MODEL_TEMPLATE, policy });
}

Deno.test("authorize() allows root everything under the default policy", async () => {
  const authorizer = await withPolicy(POLICY_TEMPLATE);
  for (const action of ["produce", "consume", "admin"] as const) {
    for (const object of ["default", "orders", "*"]) {
      assert.deepEqual(
        authorizer.authorize({ subject: "root", object, action }),
        { ok: true },
      );
    }
  }
});

Deno.test("authorize() denies the subject nobody with the reference implementation's message", async () => {
  const authorizer = await withPolicy(POLICY_TEMPLATE);
  assert.deepEqual(
    authorizer.authorize({
      subject: "nobody",
      object: "default",
      action: "produce",
    }),
    { ok: false, message: "nobody not permitted to produce to default" },
  );
  assert.deepEqual(
    authorizer.authorize({
      subject: "nobody",
      object: "default",
      action: "consume",
    }),
    { ok: false, message: "nobody not permitted to consume to default" },
  );
});

Deno.test("authorize() matches subjects, logs and actions", async () => {
  const authorizer = await withPolicy(`
    # comment
    p, alice, orders-*, produce
    p, *, public, consume
    p, writers, default, produce
    g, bob, writers
    p, carol, default, *
  `);
  const rows: [string, string, string, Action, boolean][] = [
    ["prefix", "alice", "orders-eu", "produce", true],
    ["prefix, other action", "alice", "orders-eu", "consume", false],
    ["prefix must match", "alice", "order", "produce", false],
    ["everybody", "mallory", "public", "consume", true],
    ["everybody, exact log", "mallory", "public2", "consume", false],
    ["role", "bob", "default", "produce", true],
    ["role, other log", "bob", "other", "produce", false],
    ["every action", "carol", "default", "admin", true],
    ["a star in a request is not a wildcard", "carol", "*", "produce", false],
    [
      "a subject named star does not match other subjects' rules",
      "*",
      "default",
      "produce",
      false,
    ],
    ["an empty subject matches no rule", "", "default", "produce", false],
  ];
  for (const [name, subject, object, action, ok] of rows) {
    assert.equal(
      authorizer.authorize({ subject, object, action }).ok,
      ok,
      name,
    );
  }
});

Deno.test("authorize() denies everything under an empty policy", async () => {
  const authorizer = await withPolicy("");
  const request = {
    subject: "root",
    object: "default",
    action: "consume",
  } as const;
  assert.equal(authorizer.authorize(request).ok, false);
});

Deno.test("replace() applies the new policy and increments the generation", async () => {
  const authorizer = await withPolicy("p, root, *, *");
  const request = {
    subject: "root",
    object: "default",
    action: "consume",
  } as const;
  assert.equal(authorizer.authorize(request).ok, true);
  const before = authorizer.generation;
  await authorizer.replace({ model: MODEL_TEMPLATE, policy: "" });
  assert.equal(authorizer.authorize(request).ok, false);
  assert.ok(authorizer.generation > before);
});

Deno.test("replace() keeps the old policy if the new one is invalid", async () => {
  const authorizer = await withPolicy("p, root, *, *");
  const before = authorizer.generation;
  const request = {
    subject: "root",
    object: "default",
    action: "consume",
  } as const;
  await assert.rejects(
    authorizer.replace({ model: MODEL_TEMPLATE, policy: "q, a, b, c" }),
  );
  await assert.rejects(authorizer.replace({ model: "nonsense", policy: "" }));
  assert.equal(authorizer.authorize(request).ok, true);
  assert.equal(authorizer.generation, before);
});

Deno.test("create() reports the invalid line of a policy", async () => {
  const rows: [string, string, RegExp][] = [
    [
      "kind",
      "\nallow, root, *, *",
      /line 2 .* begins with "allow"/,
    ],
    [
      "too few fields",
      "p, root, *",
      /line 1 .* "p, subject, log, action"/,
    ],
    [
      "unknown action",
      "p, root, *, read",
      /line 1 .* "read" .* produce, consume/,
    ],
    ["empty field", "p, , *, produce", /line 1 .* "" is not a valid name/],
    [
      "a quote inside a field",
      'p, ro"ot, *, produce',
      /a misplaced or unclosed quote/,
    ],
    [
      "an unclosed quote",
      'p, "root, *, produce',
      /a misplaced or unclosed quote/,
    ],
    [
      "a space in a log name",
      "p, root, my log, produce",
      /"my log" is not a valid name/,
    ],
    ["a deny rule", "p, eve, *, *, deny", /"deny" is not supported/],
    [
      "five fields",
      "p, eve, *, *, x",
      /format "p, subject, log, action"/,
    ],
    [
      "a star inside a log name",
      "p, alice, def*xyz, produce",
      /"def\*xyz" has a misplaced "\*"/,
    ],
    [
      "a subject with a star",
      "p, al*, default, produce",
      /"al\*" has a misplaced "\*"/,
    ],
    ["a wildcard role member", "g, *, writers", /"\*" has a misplaced "\*"/],
    [
      "an invisible character",
      "p, r\u202eoot, *, *",
      /"r\\u\{202e\}oot" is not/,
    ],
    [
      "an Object.prototype property as the kind",
      "constructor, a, b",
      /begins with "constructor"/,
    ],
  ];
  for (const [name, policy, message] of rows) {
    await assert.rejects(
      withPolicy(policy),
      (error) =>
        isProglogError(error, "invalid_argument") &&
        message.test(error.message),
      name,
    );
  }
});

Deno.test("create() accepts the formats in which spreadsheets and editors save a policy", async () => {
  const clean = "p, analysts, orders, consume\ng, alice, analysts\n";
  const rows = {
    clean,
    "trailing empty columns":
      "p,analysts,orders,consume\ng,alice,analysts,\n,,,\n",
    "all fields in quotes":
      '"p","analysts","orders","consume"\n"g","alice","analysts",""\n',
    "semicolons": "sep=;\nP;analysts;orders;consume\nG;alice;analysts;\n",
    "tabs": "p\tanalysts\torders\tconsume\ng\talice\tanalysts\t\n",
    "each line as one quoted field":
      '"p, analysts, orders, consume"\n"g, alice, analysts"\n',
    "a quoted comment": `"# who reads, and what",,,\n${clean}`,
    "an explicit allow effect":
      "p, analysts, orders, consume, allow\ng, alice, analysts",
  };
  for (const [name, policy] of Object.entries(rows)) {
    const authorizer = await withPolicy(policy);
    const may = (subject: string, action: Action) =>
      authorizer.authorize({ subject, object: "orders", action }).ok;
    assert.equal(may("alice", "consume"), true, name);
    assert.equal(may("alice", "produce"), false, name);
    assert.equal(may("bob", "consume"), false, name);
  }
});

Deno.test("authorize() matches personal names with spaces, punctuation and any Unicode normalization", async () => {
  const names = ["Alice Smith", "Conor O'Brien", "Smith, Alice", "Team (ops"];
  const policy = names.map((name) => `p, "${name}", default, produce`);
  const authorizer = await withPolicy(
    [
      ...policy,
      "p, Jose\u0301\u00a0Garc\u00eda, default, produce",
      "g, Zoe\u0308, Alice Smith",
    ].join("\n"),
  );
  const may = (subject: string) =>
    authorizer.authorize({ subject, object: "default", action: "produce" }).ok;
  for (const name of names.slice(1)) assert.equal(may(name), true, name);
  assert.equal(may("Jos\u00e9 Garc\u00eda"), true);
  assert.equal(may("Zo\u00eb"), true);
  assert.equal(may("Alice"), false);
});

Deno.test("create() rejects a model that would permit everything or nothing", async () => {
  const rows: [RegExp, string, RegExp][] = [
    [
      /^e = .*$/m,
      "e = !some(where (p.eft == deny))",
      /would permit everything/,
    ],
    [/^p = .*$/m, "p = sub, dom, obj, act", /has 4 fields, and a line .* 3/],
  ];
  for (const [line, other, message] of rows) {
    const model = MODEL_TEMPLATE.replace(line, other);
    await assert.rejects(Authorizer.create({ model, policy: "" }), message);
  }
  const model = MODEL_TEMPLATE.replace(/^p = .*$/m, "p = sub, obj, act, eft");
  await Authorizer.create({ model, policy: POLICY_TEMPLATE });
});

Deno.test("create() rejects a model that cannot be evaluated", async () => {
  const models = [
    "",
    MODEL_TEMPLATE.replace("keyMatch(r.obj", "noMatch(r.obj"),
  ];
  for (const model of models) {
    await assert.rejects(
      Authorizer.create({ model, policy: POLICY_TEMPLATE }),
      (error) => isProglogError(error, "invalid_argument"),
    );
  }
});

Deno.test("authorize() stays correct across more than 10,000 distinct logs", async () => {
  const authorizer = await withPolicy("p, alice, a*, produce");
  for (let i = 0; i < 10_050; i++) {
    const object = `${i % 2 === 0 ? "a" : "b"}${i}`;
    const decision = authorizer.authorize({
      subject: "alice",
      object,
      action: "produce",
    });
    assert.equal(decision.ok, i % 2 === 0);
  }
});

Deno.test("authorize() denies a subject that has the name of a role", async () => {
  const authorizer = await withPolicy(`
    p, writers, default, produce
    p, *, public, consume
    g, bob, writers
  `);
  const authorize = (subject: string, object: string, action: Action) =>
    authorizer.authorize({ subject, object, action });
  assert.equal(authorize("bob", "default", "produce").ok, true);
  for (const object of ["default", "public"]) {
    const decision = authorize("writers", object, "consume");
    assert.ok(!decision.ok);
    assert.match(decision.message, /writers is the name of a role/);
  }
});

Deno.test("literalPatterns lists the wildcards that a model compares literally", async () => {
  const model = MODEL_TEMPLATE.replace(
    /^m = .*$/m,
    "m = r.sub == p.sub && r.obj == p.obj && r.act == p.act",
  );
  const policy = "p, root, *, produce\np, root, a*, consume\n";
  const literal = await Authorizer.create({ model, policy });
  assert.deepEqual(literal.literalPatterns, [
    "* as log",
    "a log that ends in *",
  ]);
  const ours = await withPolicy(policy);
  assert.deepEqual(ours.literalPatterns, []);
  const inside = await Authorizer.create({ model, policy: "p, a*b, c*d, *" });
  assert.deepEqual(inside.literalPatterns, ["* as action"]);
});

/**
 * An equivalent model whose matcher is not recognized, so that Casbin evaluates
 * all rules.
 */
const ALL_RULES = MODEL_TEMPLATE.replace("m = (", "m = true && (");

Deno.test("authorize() returns the same decisions with and without the subject index", async () => {
  const random = new SeededRandom(7);
  const pick = <T>(from: readonly T[]) => from[random.nextU32() % from.length]!;
  const subjects = ["ann", "bob", "eve", "readers", "writers", "staff"];
  const logs = ["a", "a/b", "a/*", "b", "*"];
  const actions = ["produce", "consume", "create"] as const;
  let permitted = 0;
  for (let round = 0; round < 60; round++) {
    const lines = Array.from(
      { length: 6 },
      () =>
        random.nextU32() % 3 === 0
          ? `g, ${pick(subjects)}, ${pick(subjects.slice(3))}`
          : `p, ${pick([...subjects, "*"])}, ${pick(logs)}, ${
            pick([...actions, "*"])
          }`,
    );
    const policy = lines.join("\n");
    const indexed = await Authorizer.create({ model: MODEL_TEMPLATE, policy });
    const all = await Authorizer.create({ model: ALL_RULES, policy });
    for (const subject of subjects) {
      for (const object of ["a", "a/b", "c"]) {
        for (const action of actions) {
          const request = { subject, object, action };
          const decision = indexed.authorize(request);
          assert.deepEqual(decision, all.authorize(request), policy);
          if (decision.ok) permitted += 1;
        }
      }
    }
  }
  assert.ok(permitted > 100, `${permitted}`);
});

Deno.test("matchesSubjectFirst() recognizes the models in which other subjects' rules cannot match", () => {
  const effect = "some(where (p_eft == allow))";
  const rows: [string, boolean][] = [
    ["r_sub == p_sub && r_obj == p_obj && r_act == p_act", true],
    ['g(r_sub, p_sub) && (p_act == "*" || r_act == p_act)', true],
    ["r_sub == p_sub && r_obj == p_obj || r_act == p_act", false],
    ["r_obj == p_obj && r_sub == p_sub", false],
  ];
  for (const [matcher, expected] of rows) {
    assert.equal(matchesSubjectFirst({ matcher, effect }), expected, matcher);
  }
  const denying = "!some(where (p_eft == deny))";
  const matcher = rows[0]![0];
  assert.equal(matchesSubjectFirst({ matcher, effect: denying }), false);
});
