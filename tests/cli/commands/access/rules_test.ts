/** Tests the file of `access apply`, and the order of its changes. */
import assert from "node:assert/strict";
import {
  diffRules,
  toBatches,
} from "../../../../cli/commands/access/apply_plan.ts";
import {
  formatRule,
  formatRules,
  parseRules,
  ruleKey,
} from "../../../../cli/commands/access/rules_file.ts";
import { readCodeBlocks } from "../../../support/code_blocks.ts";
import { fc } from "../../../support/property.ts";

const toFile = (lines: string[]) =>
  `proglog-access 1\n${lines.join("\n")}\nend`;
const parse = (text: string) => parseRules({ text, path: "f" });

Deno.test("parseRules() reads the example of docs/reference/access.md", async () => {
  const { code } = (await readCodeBlocks("docs/reference/access.md")).find((
    { name },
  ) => name === "rules");
  assert.equal(parse(code).length, 7);
});

Deno.test("parseRules() reads every grant that formatRules() writes", async () => {
  const name = fc.array(
    fc.constantFrom(..."a:*% #,\"é'\u2028😀", "%41", "cluster", "role:"),
    { minLength: 1, maxLength: 4 },
  ).map((parts) => parts.join(""));
  const pattern = fc.tuple(name, fc.boolean()).map(([name, isPrefix]) => ({
    name,
    isPrefix,
  }));
  await fc.assert(
    fc.property(
      fc.constantFrom("log", "group", "cursor"),
      pattern,
      pattern,
      fc.constantFrom("role:a", "CN=a, O=b", "#1"),
      (kind, own, log, user) => {
        const rules = [{
          kind: "grant",
          effect: "deny",
          action: "all",
          principal: { kind: "user", name: user },
          resource: { kind, ...own, ...(kind === "cursor" && { log }) },
        }];
        assert.deepEqual(parse(formatRules(rules)), rules);
      },
    ),
  );
});

Deno.test("parseRules() keeps the quotas that only the API can set", () => {
  for (const max of [0, 0.5, 1e21, Infinity]) {
    const rules = [{ kind: "quota", subject: "*", resource: "bytes", max }];
    assert.deepEqual(parse(formatRules(rules)), rules);
  }
});

Deno.test("parseRules() rejects every truncation of a file", () => {
  const text = toFile([
    "user end",
    "allow end consume:*",
    "deny end consume:end",
  ]);
  assert.equal(parse(text).length, 3);
  for (let length = 0; length < text.length; length++) {
    assert.throws(
      () => parse(text.slice(0, length)),
      /empty|does not start|truncated/,
    );
  }
});

Deno.test("parseRules() names the line of a mistake", () => {
  for (
    const line of [
      "<<<<<<< HEAD",
      "user a disabled",
      "user b off",
      'deny "a" all:*',
      "member missing a",
      "allow a read:x",
      "allow a consume:",
      "deny a consume:x,y",
      "deny a consume:x y",
      "deny a consume:*x",
      "deny a consume:grup:x",
      "quota a byte=1",
    ]
  ) {
    assert.throws(() => parse(toFile(["user a", line])), /line 3 of f/, line);
  }
  assert.throws(() => parse(`${toFile([])}\ndeny a all:*`), /follows the line/);
});

Deno.test("toBatches() never allows what both ends deny, or uses a third quota", async () => {
  const grants = ["allow", "deny"].flatMap((effect) =>
    ["u", "role:a", "role:b"].flatMap((who) =>
      ["x", "*"].map((log) => `${effect} ${who} consume:${log}`)
    )
  );
  const state = (n: number) =>
    fc.tuple(
      fc.shuffledSubarray(grants, { maxLength: 4 }),
      fc.shuffledSubarray([
        "member a u",
        "member b u",
        `quota u logs=${n}`,
        `quota * logs=${n + 1}`,
      ]),
    ).map((lines) => parse(toFile(["role a", "role b", ...lines.flat()])));
  const evaluate = (rules) => {
    const lines = rules.map(formatRule);
    const principals = [
      "u",
      ...["a", "b"].filter((role) => lines.includes(`member ${role} u`)).map((
        role,
      ) => `role:${role}`),
    ];
    const find = (start: string) =>
      lines.find((line) => line.startsWith(start));
    const has = (effect: string) =>
      principals.some((who) => find(`${effect} ${who} `));
    return {
      isAllowed: has("allow") && !has("deny"),
      quota: find("quota u") ?? find("quota *"),
    };
  };
  await fc.assert(
    fc.property(state(1), state(3), (current, wanted) => {
      const ends = [current, wanted].map(evaluate);
      const stored = new Map(current.map((rule) => [ruleKey(rule), rule]));
      for (
        const batch of toBatches(diffRules({ current, wanted }).changes, 2)
      ) {
        assert.ok(batch.length <= 2);
        for (const { operation, entry } of batch) {
          if (operation === "remove") stored.delete(ruleKey(entry));
          else stored.set(ruleKey(entry), entry);
        }
        const { isAllowed, quota } = evaluate([...stored.values()]);
        assert.ok(!isAllowed || ends.some((end) => end.isAllowed));
        assert.ok(ends.some((end) => end.quota === quota));
      }
      assert.equal(formatRules([...stored.values()]), formatRules(wanted));
    }),
    { numRuns: 1_000 },
  );
});

Deno.test("toBatches() keeps a name reserved while it moves to another user", () => {
  const split = (...files: string[][]) => {
    const [current, wanted] = files.map((lines) =>
      parse(toFile(["role r", ...lines]))
    );
    return toBatches(diffRules({ current, wanted }).changes, 1).map((
      [{ operation }],
    ) => operation);
  };
  assert.deepEqual(
    split(["allow a create:group:g"], ["allow b create:group:g"]),
    ["create", "remove"],
  );
  assert.throws(
    () => split(["member r a"], ["allow role:r create:group:g"]),
    /depend on each other/,
  );
});
