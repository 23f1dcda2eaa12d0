/** Tests the changes that need `force` because a name brings access with it. */
import assert from "node:assert/strict";
import { GRANTS_ONLY } from "../../../../core/cluster/access/types.ts";
import { ALTER_USER_SCRAM_CREDENTIALS } from "../../../../net/protocol/kafka/messages/admin.ts";
import { Consumers } from "../../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import {
  create,
  grant,
  put,
  remove,
  token,
  user,
  withChanges,
} from "../access/changes.ts";
import { run } from "../access/operation.ts";
import { kafka, rpc } from "../access/requests.ts";

const mechanism = "SCRAM-SHA-256";

function password(subject: string, secret = "correct horse") {
  return { kind: "password", subject, mechanism, secret };
}

function needsConsent({ details }): boolean {
  return details.kind === "access_consent";
}

Deno.test("checkConsent() requires force for each credential of a name in policy.csv", () =>
  withChanges(async (change, { leader }) => {
    for (const entry of [token("bob"), password("bob"), password("bob")]) {
      const { revision } = leader.replica.access;
      await assert.rejects(change([put(entry)]), needsConsent);
      await assert.rejects(
        change([put(entry)], { dryRun: true }),
        needsConsent,
      );
      assert.equal(leader.replica.access.revision, revision);
      await change([put(entry)], { force: true });
    }
    await change([remove(token("bob"))]);
    await change([put(token("ann")), put(password("ann"))]);
  }));

Deno.test("AlterUserScramCredentials refuses a name in policy.csv", () =>
  withChanges(async (_, cluster) => {
    const [form] = kafka(ALTER_USER_SCRAM_CREDENTIALS, {
      upsertions: [{
        name: "bob",
        mechanism: 1,
        iterations: 4096,
        salt: new Uint8Array(16),
        saltedPassword: new Uint8Array(32),
      }],
    }).forms;
    const { status } = await cluster.settled(form.send(cluster.leader, "bob"));
    assert.equal(status, "UNACCEPTABLE_CREDENTIAL");
    assert.equal(cluster.leader.replica.access.count("password"), 0);
  }));

Deno.test("checkConsent() requires force for a new user that would inherit a cursor", () =>
  withChanges(async (change, cluster) => {
    const recreate = [create(user("carol"))];
    await change([...recreate, put(grant("allow carol consume:default"))]);
    await run(cluster, rpc(Consumers.method.putCursor, { name: "c" }), "carol");
    await change([remove(user("carol"))]);
    await assert.rejects(change(recreate), needsConsent);
    await change(recreate, { force: true, dryRun: true });
    await change([put(GRANTS_ONLY), ...recreate]);
  }));

Deno.test("change() rejects a password of fewer than 8 characters", () =>
  withChanges(async (change) => {
    for (const secret of ["1234567", "😀😀😀😀"]) {
      await assert.rejects(change([put(password("ann", secret))]), {
        code: "invalid_argument",
      });
    }
    await change([put(password("ann", "12345678"))]);
  }));
