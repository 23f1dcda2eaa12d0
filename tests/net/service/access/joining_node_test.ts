/** Tests that a node without its cluster's grants does not deny a request. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { AccessAge } from "../../../../net/service/access/access_age.ts";
import { Authenticator } from "../../../../net/service/access/authenticator.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

/** Returns the parts of a node without access rules, which is joining. */
function createNode() {
  const time = new VirtualTime();
  const state = { isJoining: true };
  const access = { revision: 0, count: () => 0, findToken: () => undefined };
  const parts = {
    clock: time,
    scheduler: time,
    replica: { access, isSkippingCommands: false },
  };
  const age = new AccessAge({
    ...parts,
    readBarrier: () => Promise.resolve(),
    expectsAccess: () => false,
    isJoining: () => state.isJoining,
    ageMaxMs: 60_000,
  });
  return { state, age, authenticator: new Authenticator({ ...parts, age }) };
}

Deno.test("toClientError() turns a denial into unavailable until the node has joined", () => {
  const { state, age } = createNode();
  const denial = new ProglogError("permission_denied", "ops not permitted");
  assert.equal(age.toClientError(denial).code, "unavailable");
  assert.match(age.toClientError(denial).message, /has not joined its cluster/);
  state.isJoining = false;
  assert.equal(age.toClientError(denial), denial);
});

Deno.test("a client with a token gets a retriable error until the node has joined", () => {
  const { state, authenticator } = createNode();
  const admit = () => authenticator.admitToken({}, "token", "current");
  assert.ok(authenticator.admitsAnonymous);
  assert.throws(admit, { code: "unavailable", message: /has not joined/ });
  state.isJoining = false;
  assert.ok(!authenticator.admitsAnonymous);
  assert.throws(admit, { code: "unauthenticated" });
});

Deno.test("tryRefresh() makes a failed login retriable until the node has joined", async () => {
  const { state, authenticator } = createNode();
  assert.match((await authenticator.tryRefresh()).message, /has not joined/);
  state.isJoining = false;
  assert.equal(await authenticator.tryRefresh(), undefined);
});
