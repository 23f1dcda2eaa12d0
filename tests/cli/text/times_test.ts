// Tests of timestamp parsing.

import assert from "node:assert/strict";
import {
  parseSince,
  parseStartPosition,
} from "../../../cli/commands/records/consume.ts";
import {
  formatAge,
  formatLocalTime,
  formatPastTime,
  parseTime,
} from "../../../cli/text/times.ts";
import { parseBefore } from "../../../cli/commands/topics/topic_trim.ts";

const NOW = new Date(2026, 0, 31, 12, 30).getTime();

function parseValidTime(text: string): number {
  const parsed = parseTime(text, NOW);
  assert.ok(parsed.ok, text);
  return parsed.value;
}

Deno.test("parseTime() uses local time unless the text has a zone", () => {
  assert.equal(parseValidTime("1h30m"), NOW - 5_400_000);
  assert.equal(parseValidTime("08:00"), new Date(2026, 0, 31, 8).getTime());
  assert.equal(parseValidTime("2026-01-30"), new Date(2026, 0, 30).getTime());
  assert.equal(
    parseValidTime("2026-01-30 08:15"),
    parseValidTime("2026-01-30T08:15"),
  );
  assert.equal(
    parseValidTime("2026-01-30T08:00:00Z"),
    Date.UTC(2026, 0, 30, 8),
  );
  assert.equal(parseValidTime(formatLocalTime(NOW)), NOW);
});

Deno.test("parseTime() accepts common log file formats", () => {
  const written = Date.UTC(2026, 0, 30, 8, 30);
  assert.equal(parseValidTime("2026-01-30 08:30:00 UTC"), written);
  assert.equal(parseValidTime("2026-01-30 08:30:00,123 UTC"), written + 123);
  assert.equal(parseValidTime("2026-01-30 09:30:00 +0100"), written);
  assert.equal(parseValidTime("2026-01-30T09:30:00.123+0100"), written + 123);
  assert.equal(
    parseValidTime("08:30:00,123"),
    new Date(2026, 0, 31, 8, 30).getTime() + 123,
  );
  assert.equal(
    parseValidTime("2026-01-30 08:30:00,123"),
    parseValidTime("2026-01-30T08:30:00.123"),
  );
});

Deno.test("parseTime() rejects invalid text and gives an example", () => {
  for (
    const text of ["yesterday", "25", "2026-13-01", "2026-01-30T99:00", ""]
  ) {
    const parsed = parseTime(text, NOW);
    assert.ok(!parsed.ok && parsed.message.includes("08:30"), text);
  }
});

Deno.test("parseSince() and parseStartPosition() reject a time in the future", () => {
  const midnight = new Date(2026, 0, 31, 0, 30).getTime();
  const evening = parseSince("23:30", midnight);
  assert.ok(!evening.ok && evening.message.includes("is in the future"));
  // A small clock skew is tolerated.
  assert.ok(parseSince(formatLocalTime(midnight + 1_000), midnight).ok);
  const at = parseStartPosition(`@${formatLocalTime(Date.now() + 3_600_000)}`);
  assert.ok(!at.ok && at.message.includes("is in the future"));
});

Deno.test("every time parser rejects dates that do not exist", () => {
  const parsers = [parseTime, parseSince, parseBefore, parseStartPosition];
  const dates = [
    "2025-02-30",
    "2025-02-29 08:00",
    "2025-04-31T08:00:00Z",
    "2100-02-29",
  ];
  for (const parse of parsers) {
    for (const text of dates) {
      assert.match(
        parse(text, NOW).message ?? "accepted",
        /no such date/,
        `${parse.name} ${text}`,
      );
    }
  }
  assert.equal(parseValidTime("2024-02-29"), new Date(2024, 1, 29).getTime());
  assert.equal(parseValidTime("2025-12-31T24:00:00Z"), Date.UTC(2026, 0, 1));
});

Deno.test("parseTime() rejects a local time that daylight saving time skips", async () => {
  const times = new URL("../../../cli/text/times.ts", import.meta.url);
  const texts = [
    "2025-09-07 00:30",
    "2025-09-07 01:30",
    "2025-09-07T00:30:00Z",
    "2025-09-07",
  ];
  const code = `import { parseTime } from "${times}";
    console.log(${
      JSON.stringify(texts)
    }.map((text) => parseTime(text, 0).ok).join());`;
  // Clocks in Chile went from 00:00 to 01:00 on that day.
  const env = { TZ: "America/Santiago" };
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", code],
    env,
  }).output();
  assert.equal(new TextDecoder().decode(stdout), "false,true,true,true\n");
});

Deno.test("formatAge() does not report a time far in the future as recent", () => {
  const ages = [-34_000, 2_000, 45 * 86_400_000].map((ms) => formatAge(ms, 0));
  assert.deepEqual(ages, ["34 s ago", "0 s ago", "45 d ahead: wrong clock"]);
});

Deno.test("formatPastTime() attributes a time in the future to a wrong clock", () => {
  assert.match(formatPastTime(2_000, 0), / \(0 s ago\)$/);
  assert.match(
    formatPastTime(45 * 86_400_000, 0),
    /\(45 d ahead: wrong clock\)$/,
  );
});
