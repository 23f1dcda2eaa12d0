/** Tests the syntax and the matching of rules for groups, cursors and queues. */
import assert from "node:assert/strict";
import { MODEL_TEMPLATE } from "../../../certs/acl_templates.ts";
import { Authorizer } from "../../../net/auth/authorizer.ts";

const GROUP = { kind: "group", name: "app:billing ü" } as const;
const CURSOR = {
  kind: "cursor",
  name: "billing",
  log: "orders/1",
  topic: "orders",
} as const;

function compile(...lines: string[]): Promise<Authorizer> {
  return Authorizer.create({ model: MODEL_TEMPLATE, policy: lines.join("\n") });
}

Deno.test("ResourceRules.grants() matches names and prefixes of the same kind", async () => {
  const cases = [
    [GROUP, true, [
      "group:*",
      "Group:app*",
      "group:app:billing ü",
      "group:app:billing u\u0308",
    ]],
    [GROUP, false, [
      "*",
      "g*",
      "group*",
      "group:app",
      "group:App*",
      "cursor:*",
    ]],
    [CURSOR, true, [
      "cursor:billing",
      "cursor:orders:*",
      "cursor:orders/1:billing",
      "cursor:or*:bi*",
    ]],
    [CURSOR, false, ["*", "cursor:orders*", "cursor:orders/2:*", "queue:*"]],
  ] as const;
  for (const [resource, expected, objects] of cases) {
    for (const object of objects) {
      const { resources } = await compile(`p, alice, ${object}, *`);
      assert.equal(
        resources.grants("alice", resource, "consume"),
        expected,
        object,
      );
    }
  }
});

Deno.test("ResourceRules.grants() follows nested roles, but not for a subject with a role's name", async () => {
  const { resources } = await compile(
    "p, shop, group:*, consume",
    "g, blue, shop",
    "g, alice, blue",
  );
  assert.deepEqual(
    ["alice", "blue", "shop", "eve"].filter((subject) =>
      resources.grants(subject, GROUP, "consume")
    ),
    ["alice"],
  );
});

Deno.test("Authorizer.hasAnyPermission() counts a grant of groups, but not one of cursors", async () => {
  const authorizer = await compile(
    "p, *, cursor:*, consume",
    "p, alice, group:a, consume",
  );
  assert.equal(authorizer.hasAnyPermission("alice"), true);
  assert.equal(authorizer.hasAnyPermission("nobody"), false);
});

Deno.test("Authorizer.ineffectiveRules explains each mistyped rule", async () => {
  const cases = [
    ["groups:a, consume", /the known prefixes are/],
    ["group:a, produce", /the actions on a group are/],
    ["transaction:a, consume", /the actions on a transaction are produce,/],
    ["transaction:, produce", /expected transaction:NAME/],
    ["group:, consume", /expected group:NAME/],
    ["cursor:a:b:c, consume", /expected cursor:NAME or cursor:TOPIC:NAME/],
    ["queue::b, consume", /expected queue:NAME/],
  ] as const;
  for (const [fields, reason] of cases) {
    const { ineffectiveRules } = await compile(
      "p, a, queue:a*:*, *",
      `p, a, ${fields}`,
    );
    assert.equal(ineffectiveRules.length, 1);
    assert.match(ineffectiveRules[0], reason);
  }
});

Deno.test("Authorizer.create() rejects a misplaced wildcard or space in a resource", async () => {
  for (
    const object of ["group:*-a", "cursor:a*b:c", "group: a", "cursor:a b"]
  ) {
    await assert.rejects(compile(`p, a, ${object}, consume`), /line 1/, object);
  }
});
