/** Tests the authentication of requests to the console. */
import assert from "node:assert/strict";
import { Entrance, type Place } from "../../../cli/console/entrance.ts";

const LOCAL: Place = { host: "127.0.0.1", port: 8500, isReadOnly: false };
const REMOTE: Place = { host: "10.0.0.1", port: 8500, isReadOnly: true };

/** Authenticates a request that has the given query string and headers. */
function enter(
  entrance: Entrance,
  { query = "", host = "127.0.0.1:8500", ...others }: Record<string, string>,
) {
  return entrance.check({
    method: "GET",
    path: "/",
    query,
    headers: [[":authority", host], ...Object.entries(others)],
  } as never);
}

function cookieOf(entrance: Entrance, host: string): string {
  const entry = enter(entrance, { query: `token=${entrance.token}`, host });
  assert.ok(entry.kind === "enters");
  assert.match(entry.cookie, /; HttpOnly; SameSite=Strict; Path=\/$/);
  return entry.cookie.split(";")[0]!;
}

Deno.test("Entrance on loopback accepts the link once and rejects other hosts and origins", () => {
  const entrance = new Entrance(LOCAL);
  assert.equal(enter(entrance, {}).kind, "refused");
  assert.equal(enter(entrance, { query: "token=x" }).kind, "refused");
  const cookie = cookieOf(entrance, "127.0.0.1:8500");
  assert.equal(enter(entrance, { cookie }).kind, "inside");
  const link = { query: `token=${entrance.token}` };
  assert.equal(enter(entrance, link).kind, "refused");
  const renamed = { cookie, host: "stranger.example:8500" };
  assert.equal(enter(entrance, renamed).kind, "refused");
  const asked = { cookie, origin: "http://stranger.example" };
  assert.equal(enter(entrance, asked).kind, "refused");
});

Deno.test("Entrance on a network address accepts the link repeatedly, under any host name", () => {
  const entrance = new Entrance(REMOTE);
  const host = "console.example:8500";
  assert.equal(enter(entrance, { host }).kind, "refused");
  const cookies = [cookieOf(entrance, host), cookieOf(entrance, host)];
  for (const cookie of cookies) {
    const origin = `https://${host}`;
    assert.equal(enter(entrance, { cookie, host, origin }).kind, "inside");
    const asked = { cookie, host, origin: "http://stranger.example" };
    assert.equal(enter(entrance, asked).kind, "refused");
  }
  const forged = { host, cookie: `${cookies[0]}x` };
  assert.equal(enter(entrance, forged).kind, "refused");
});
