/** Tests what the console learns from the headers of common proxies. */
import assert from "node:assert/strict";
import {
  findVisitorAddress,
  lacksTls,
} from "../../../cli/console/proxy_headers.ts";

const url = new URL("https://tools.test/");
const peer = { address: "10.0.0.9:50000" };

Deno.test("findVisitorAddress() takes the first address that a proxy has appended", () => {
  // The values of X-Forwarded-For, the number of hops, and the result.
  const rows = {
    "a bare address": [["192.0.2.1, 203.0.113.9"], 1, "203.0.113.9"],
    "a port": [["192.0.2.1, 203.0.113.9:4711"], 1, "203.0.113.9"],
    "IPv6": [["2001:db8::1"], 1, "2001:db8::1"],
    "IPv6 with a port": [["[2001:db8::1]:4711"], 1, "2001:db8::1"],
    "a balancer": [["192.0.2.1,203.0.113.9,192.0.2.200"], 2, "203.0.113.9"],
    "a line for each hop": [["203.0.113.9", "192.0.2.200"], 2, "203.0.113.9"],
    "too few items": [["203.0.113.9"], 2, "10.0.0.9"],
    "no address": [["unknown"], 1, "10.0.0.9"],
    "no header": [[], 1, "10.0.0.9"],
  };
  for (const [name, [values, hopCount, expected]] of Object.entries(rows)) {
    const headers = values.map((value) => ["x-forwarded-for", value]);
    const { host, source } = findVisitorAddress(
      { headers, peer },
      { url, hopCount },
    );
    assert.equal(host, expected, name);
    assert.match(source, /X-Forwarded-For/, name);
  }
});

Deno.test("findVisitorAddress() trusts no header without a proxy", () => {
  const headers = [["x-forwarded-for", "203.0.113.9"]];
  assert.equal(
    findVisitorAddress({ headers, peer }, undefined).host,
    "10.0.0.9",
  );
});

Deno.test("lacksTls() believes the browser rather than an inner proxy", () => {
  const plain = ["x-forwarded-proto", "http"];
  assert.equal(lacksTls({ headers: [plain] }), true);
  assert.equal(
    lacksTls({ headers: [plain, ["sec-fetch-site", "none"]] }),
    false,
  );
  assert.equal(lacksTls({ headers: [["x-forwarded-proto", "https"]] }), false);
});
