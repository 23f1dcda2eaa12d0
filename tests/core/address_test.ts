/** Tests parsing and formatting of `host:port` addresses. */

import assert from "node:assert/strict";
import {
  formatEndpoint,
  isDialable,
  parseEndpoint,
  requireEndpoint,
} from "../../core/address.ts";

Deno.test("parseEndpoint() and formatEndpoint() round-trip", () => {
  for (
    const text of [
      "127.0.0.1:8400",
      "log.example.net:1",
      "localhost:0",
      "[::1]:8400",
      "[fe80::1%eth0]:65535",
    ]
  ) {
    const endpoint = parseEndpoint(text);
    assert.ok(endpoint !== undefined, text);
    assert.equal(formatEndpoint(endpoint), text);
    assert.equal(isDialable(text), endpoint.port > 0);
  }
});

for (
  const text of [
    "",
    "a",
    "a:b",
    "a:",
    ":1",
    "a:70000",
    "::1",
    "::1:80",
    "a b:1",
  ]
) {
  Deno.test(`parseEndpoint() returns undefined for "${text}"`, () => {
    assert.equal(parseEndpoint(text), undefined);
    assert.equal(isDialable(text), false);
    assert.throws(() => requireEndpoint(text), { code: "invalid_argument" });
  });
}

Deno.test("requireEndpoint() applies the default port", () => {
  assert.deepEqual(requireEndpoint("a", 1), { host: "a", port: 1 });
  assert.deepEqual(requireEndpoint("[::1]", 1), { host: "::1", port: 1 });
  assert.deepEqual(requireEndpoint("[::1]:80", 1), { host: "::1", port: 80 });
});

for (const text of ["", "a:b", "a:70000", "::1", "a:1:2"]) {
  Deno.test(`requireEndpoint() rejects "${text}" even with a default port`, () => {
    assert.throws(() => requireEndpoint(text, 1), { code: "invalid_argument" });
  });
}
