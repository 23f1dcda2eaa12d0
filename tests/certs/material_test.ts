/** Tests the checks that an agent applies to its own certificates before it loads them. */
import assert from "node:assert/strict";
import { findPeerProblem, findServerProblem } from "../../certs/material.ts";
import { issueRestricted } from "../net/transport/tls/endpoints.ts";

Deno.test("findServerProblem() and findPeerProblem() apply the restrictions of an intermediate CA", () => {
  const nowMs = Date.now();
  const asServer = (restriction, host = "localhost") =>
    findServerProblem(issueRestricted(restriction), { nowMs, host });
  const asPeer = (restriction) =>
    findPeerProblem(issueRestricted(restriction), nowMs);
  assert.equal(asServer("servers"), undefined);
  assert.match(asServer("clients"), /lacks the purpose serverAuth/);
  assert.match(asServer("names"), /may not issue certificates for this host/);
  assert.equal(asServer("names", "log.example.net"), undefined);
  assert.equal(asPeer("clients"), undefined);
  assert.match(asPeer("servers"), /lacks the purpose clientAuth/);
});
