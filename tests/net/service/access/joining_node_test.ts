/** Tests that a node without its cluster's grants does not deny a request. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { AccessAge } from "../../../../net/service/access/access_age.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

Deno.test("toClientError() turns a denial into unavailable until the node has joined", () => {
  const time = new VirtualTime();
  let isJoining = true;
  const age = new AccessAge({
    clock: time,
    scheduler: time,
    replica: { access: { revision: 0 }, isSkippingCommands: false },
    readBarrier: () => Promise.resolve(),
    expectsAccess: () => false,
    isJoining: () => isJoining,
    ageMaxMs: 60_000,
  });
  const denial = new ProglogError("permission_denied", "ops not permitted");
  assert.equal(age.toClientError(denial).code, "unavailable");
  assert.match(age.toClientError(denial).message, /has not joined its cluster/);
  isJoining = false;
  assert.equal(age.toClientError(denial), denial);
});
