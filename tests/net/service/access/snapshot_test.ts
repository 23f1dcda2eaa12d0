/** Tests that a follower discards its cached decisions when it installs a snapshot. */
import assert from "node:assert/strict";
import { MODEL_TEMPLATE } from "../../../../certs/acl_templates.ts";
import { AccessState } from "../../../../core/cluster/access/access_state.ts";
import { Authorizer } from "../../../../net/auth/authorizer.ts";
import { AclGuard } from "../../../../net/service/access/guard.ts";
import { TopicGuard } from "../../../../net/service/access/topic_guard.ts";
import { fakeGroup } from "../../../support/fake_cluster.ts";
import { parseRule, toPuts } from "./grants.ts";

const CALLER = { subject: "al", role: "client", address: "test" } as const;

function createState(rule: string): AccessState {
  const access = new AccessState();
  access.change(toPuts(parseRule(rule)));
  return access;
}

Deno.test("AccessState.adopt() invalidates cached decisions, also at the same revision", async () => {
  const access = createState("allow al consume:a");
  const file = await Authorizer.create({ model: MODEL_TEMPLATE, policy: "" });
  const replica = { ...fakeGroup(), access };
  const guard = new TopicGuard(new AclGuard(file), replica, { nodeName: "n1" });
  const consume = (log: string) => () =>
    guard.authorize(CALLER, log, "consume");
  assert.doesNotThrow(consume("a"));
  assert.throws(consume("b"), { code: "permission_denied" });
  const { generation } = guard;

  access.adopt(createState("allow al consume:b"));
  assert.throws(consume("a"), { code: "permission_denied" });
  assert.doesNotThrow(consume("b"));
  // Open streams and fetch sessions check their access again when this changes.
  assert.ok(guard.generation > generation);
});
