// Tests of the parsers for durations, sizes, addresses and integers.

import assert from "node:assert/strict";
import { formatEndpoint } from "../../../core/address.ts";
import { parseAgentEndpoint } from "../../../cli/options/options.ts";
import {
  formatInteger,
  parseDurationMs,
  parseHostPort,
  parseSizeBytes,
  parseWholeNumber,
} from "../../../cli/text/units.ts";
import { fc } from "../../support/property.ts";

function unwrap<T>(
  parsed: { ok: true; value: T } | { ok: false; message: string },
): T | string {
  return parsed.ok ? parsed.value : "invalid";
}

Deno.test("formatInteger() agrees with Intl.NumberFormat", async () => {
  const format = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
  const fractions = fc.nat().map((value) => value / 8);
  await fc.assert(fc.property(
    fc.oneof(fc.maxSafeInteger(), fc.bigInt(), fractions),
    (value) => assert.equal(formatInteger(value), format.format(value)),
  ));
});

Deno.test("parseDurationMs() parses single and combined units", () => {
  const rows: [string, number | "invalid"][] = [
    ["250ms", 250],
    ["5s", 5000],
    ["1.5s", 1500],
    ["1h30m", 5_400_000],
    ["7d", 604_800_000],
    ["0", 0],
    ["5", "invalid"],
    ["-5s", "invalid"],
    ["5 s", 5000],
    ["7D", 604_800_000],
    ["6M", "invalid"],
    ["5s ", "invalid"],
    ["s", "invalid"],
    ["", "invalid"],
    ["2w", 1_209_600_000],
    ["5y", "invalid"],
    ["1e3s", "invalid"],
    ["99999999999999999d", "invalid"],
  ];
  for (const [text, expected] of rows) {
    assert.equal(unwrap(parseDurationMs(text)), expected, text);
  }
});

Deno.test("parseSizeBytes() distinguishes decimal and binary units", () => {
  const rows: [string, number | "invalid"][] = [
    ["1024", 1024],
    ["64KiB", 65_536],
    ["64 KiB", 65_536],
    ["1kb", 1000],
    ["1.5GiB", 1_610_612_736],
    ["10Gi", 10_737_418_240],
    ["10GB", 1e10],
    ["10G", 1e10],
    ["0", 0],
    ["", "invalid"],
    ["MiB", "invalid"],
    ["-1", "invalid"],
    ["1XB", "invalid"],
    ["1constructor", "invalid"],
    ["9e15", "invalid"],
    ["9999999TiB", "invalid"],
  ];
  for (const [text, expected] of rows) {
    assert.equal(unwrap(parseSizeBytes(text)), expected, text);
  }
});

Deno.test("parseHostPort() parses host names, IPv4 and bracketed IPv6 addresses", () => {
  const rows: [string, string][] = [
    ["127.0.0.1:8400", "127.0.0.1:8400"],
    ["log.example.net:1", "log.example.net:1"],
    ["[::1]:8400", "[::1]:8400"],
    [":8400", "127.0.0.1:8400"],
    ["localhost:0", "localhost:0"],
    ["localhost", "invalid"],
    ["localhost:", "invalid"],
    ["localhost:65536", "invalid"],
    ["::1:8400", "invalid"],
    ["http://localhost:1", "invalid"],
    ["a b:1", "invalid"],
  ];
  for (const [text, expected] of rows) {
    const parsed = parseHostPort(text);
    assert.equal(
      parsed.ok ? formatEndpoint(parsed.value) : "invalid",
      expected,
      text,
    );
  }
});

Deno.test("parseAgentEndpoint() accepts a bare host, or a URL with a port", () => {
  const rows: [string, string][] = [
    ["log1", "log1:8400"],
    ["log1:9400", "log1:9400"],
    ["https://log1:8400", "log1:8400"],
    ["http://[::1]:8400/", "[::1]:8400"],
    ["https://log1", "invalid"],
    ["https://log1:8400/x", "invalid"],
  ];
  for (const [text, expected] of rows) {
    const parsed = parseAgentEndpoint(text);
    const address = parsed.ok ? formatEndpoint(parsed.value) : "invalid";
    assert.equal(address, expected, text);
  }
});

Deno.test("parseWholeNumber() enforces its range", () => {
  const range = { min: 1, max: 10 };
  const rows: [string, number | "invalid"][] = [
    ["1", 1],
    ["10", 10],
    ["0", "invalid"],
    ["11", "invalid"],
    ["1.5", "invalid"],
    ["1e0", "invalid"],
    ["", "invalid"],
  ];
  for (const [text, expected] of rows) {
    assert.equal(unwrap(parseWholeNumber(text, range)), expected, text);
  }
});

Deno.test("the parsers never throw, and quote invalid input in their message", async () => {
  await fc.assert(fc.property(fc.string(), (text) => {
    for (const parse of [parseDurationMs, parseSizeBytes, parseHostPort]) {
      const parsed = parse(text);
      if (!parsed.ok) assert.ok(parsed.message.includes(text));
    }
  }));
});
