// Tests of timestamp parsing.

import assert from "node:assert/strict";
import {
  parseFrom,
  parseSince,
} from "../../../cli/commands/records/consume.ts";
import { localTime, parseMoment } from "../../../cli/text/times.ts";
import { parseBefore } from "../../../cli/commands/logs/trim.ts";

const NOW = new Date(2026, 0, 31, 12, 30).getTime();

function moment(text: string): number {
  const parsed = parseMoment(text, NOW);
  assert.ok(parsed.ok, text);
  return parsed.value;
}

Deno.test("parseMoment() uses local time unless the text has a zone", () => {
  assert.equal(moment("1h30m"), NOW - 5_400_000);
  assert.equal(moment("08:00"), new Date(2026, 0, 31, 8).getTime());
  assert.equal(moment("2026-01-30"), new Date(2026, 0, 30).getTime());
  assert.equal(moment("2026-01-30 08:15"), moment("2026-01-30T08:15"));
  assert.equal(moment("2026-01-30T08:00:00Z"), Date.UTC(2026, 0, 30, 8));
  assert.equal(moment(localTime(NOW)), NOW);
});

Deno.test("parseMoment() accepts common log file formats", () => {
  const written = Date.UTC(2026, 0, 30, 8, 30);
  assert.equal(moment("2026-01-30 08:30:00 UTC"), written);
  assert.equal(moment("2026-01-30 08:30:00,123 UTC"), written + 123);
  assert.equal(moment("2026-01-30 09:30:00 +0100"), written);
  assert.equal(moment("2026-01-30T09:30:00.123+0100"), written + 123);
  assert.equal(
    moment("08:30:00,123"),
    new Date(2026, 0, 31, 8, 30).getTime() + 123,
  );
  assert.equal(
    moment("2026-01-30 08:30:00,123"),
    moment("2026-01-30T08:30:00.123"),
  );
});

Deno.test("parseMoment() rejects invalid text and gives an example", () => {
  for (
    const text of ["yesterday", "25", "2026-13-01", "2026-01-30T99:00", ""]
  ) {
    const parsed = parseMoment(text, NOW);
    assert.ok(!parsed.ok && parsed.message.includes("08:30"), text);
  }
});

Deno.test("parseSince() and parseFrom() reject a time in the future", () => {
  const midnight = new Date(2026, 0, 31, 0, 30).getTime();
  const evening = parseSince("23:30", midnight);
  assert.ok(!evening.ok && evening.message.includes("is in the future"));
  // A small clock skew is tolerated.
  assert.ok(parseSince(localTime(midnight + 1_000), midnight).ok);
  const at = parseFrom(`@${localTime(Date.now() + 3_600_000)}`);
  assert.ok(!at.ok && at.message.includes("is in the future"));
});

Deno.test("every time parser rejects dates that do not exist", () => {
  const parsers = [parseMoment, parseSince, parseBefore, parseFrom];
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
  assert.equal(moment("2024-02-29"), new Date(2024, 1, 29).getTime());
  assert.equal(moment("2025-12-31T24:00:00Z"), Date.UTC(2026, 0, 1));
});

Deno.test("parseMoment() rejects a local time that daylight saving time skips", async () => {
  const times = new URL("../../../cli/text/times.ts", import.meta.url);
  const texts = [
    "2025-09-07 00:30",
    "2025-09-07 01:30",
    "2025-09-07T00:30:00Z",
    "2025-09-07",
  ];
  const code = `import { parseMoment } from "${times}";
    console.log(${
    JSON.stringify(texts)
  }.map((text) => parseMoment(text, 0).ok).join());`;
  // Clocks in Chile went from 00:00 to 01:00 on that day.
  const env = { TZ: "America/Santiago" };
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", code],
    env,
  }).output();
  assert.equal(new TextDecoder().decode(stdout), "false,true,true,true\n");
});
