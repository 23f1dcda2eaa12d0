/** Tests the output formats, levels and recent-line buffer of the logger. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import {
  createLogger,
  type LogFormat,
  type LogLevel,
} from "../../../net/telemetry/logger.ts";

function createCapturingLogger(level: LogLevel, format: LogFormat) {
  const lines: string[] = [];
  const logger = createLogger({
    level,
    format,
    write: (line) => lines.push(line),
    wallMs: () => Date.UTC(2030, 0, 15, 10),
  });
  return { logger, lines };
}

Deno.test("createLogger() writes one JSON object per line", () => {
  const { logger, lines } = createCapturingLogger("info", "json");
  logger.info("became leader", { part: "raft", term: 3 });
  assert.deepEqual(lines.map((line) => JSON.parse(line)), [{
    level: "info",
    time: "2030-01-15T10:00:00.000Z",
    part: "raft",
    term: 3,
    message: "became leader",
  }]);
  assert.ok(lines[0]?.endsWith("}\n"));
});

Deno.test("createLogger() writes text lines with quoted and escaped values", () => {
  const { logger, lines } = createCapturingLogger("debug", "text");
  logger.warn("slow disk", {
    part: "raft",
    took_ms: 812,
    path: "/a b",
  });
  logger.debug("two\nlines", { text: "a\nb" });
  assert.deepEqual(lines, [
    '2030-01-15 10:00:00.000 warn  raft: slow disk took_ms=812 path="/a b"\n',
    '2030-01-15 10:00:00.000 debug two\\nlines text="a\\nb"\n',
  ]);
});

Deno.test("createLogger() escapes control and invisible characters in text lines", () => {
  const { logger, lines } = createCapturingLogger("info", "text");
  logger.info("a\x1b[2J\u009b\u202eb", { name: "c\u2028\u202e\u{e0041}d" });
  assert.match(lines.join(""), /^[\x20-\x7e]+\n$/);
  assert.match(lines.join(""), /\\u\{202e\}b name=.*\\u\{202e\}/);
});

Deno.test("createLogger() drops lines below the configured level", () => {
  const { logger, lines } = createCapturingLogger("warn", "json");
  logger.debug("no");
  logger.info("no");
  logger.error("yes");
  assert.equal(lines.length, 1);
  assert.equal(logger.isEnabled("info"), false);
  assert.equal(logger.isEnabled("error"), true);
});

Deno.test("createLogger() logs the code, details and cause of an error", () => {
  const { logger, lines } = createCapturingLogger("info", "json");
  const cause = new ProglogError("disk_full", "No space left");
  const error = new ProglogError("unavailable", "Cannot append", {
    details: { offset: 7 },
    cause,
  });
  logger.error("append failed", { error });
  assert.deepEqual(JSON.parse(lines[0] ?? "").error, {
    code: "unavailable",
    message: "Cannot append",
    offset: 7,
    cause: { code: "disk_full", message: "No space left" },
  });
});

Deno.test("createLogger() includes a stack trace only for unexpected errors", () => {
  const { logger, lines } = createCapturingLogger("info", "text");
  const cause = new Error("ENOENT: no such file");
  const expected = new ProglogError("not_found", "Cannot read x", { cause });
  logger.error("kept the old policy", { error: expected });
  logger.error("broken", { error: new TypeError("x is undefined") });
  const [first = "", second = ""] = lines;
  assert.match(first, / error="Cannot read x: ENOENT: no such file"\n$/);
  assert.match(second, /TypeError.*at /);
});

Deno.test("the silent level disables even errors", () => {
  const logger = createLogger({ level: "silent", format: "json" });
  assert.equal(logger.isEnabled("error"), false);
});

Deno.test("a level change applies immediately, and recent lines are kept at any level", () => {
  const lines: string[] = [];
  const logger = createLogger({
    level: "error",
    format: "text",
    write: (line) => lines.push(line),
    wallMs: () => 5,
  });
  logger.info("not written", { error: new Error("why") });
  logger.settings.level = "info";
  logger.info("written", { part: "raft", term: 3 });
  assert.equal(lines.length, 1);
  assert.match(lines[0] ?? "", /raft: written term=3/);
  const [first, second] = logger.recent;
  assert.equal(first?.message, "not written");
  assert.equal(JSON.parse(first.fields).error.message, "why");
  assert.deepEqual(second, {
    timeMs: 5,
    message: "written",
    fields: '{"part":"raft","term":3}',
  });
  for (let n = 0; n < 3_000; n++) logger.info(`${n}`);
  assert.equal(logger.recent.length, 2_000);
  assert.equal(logger.recent[0]?.message, "1000");
  assert.equal(logger.recent.at(-1)?.message, "2999");
});

Deno.test("createLogger() renames fields that have the name of one of its own keys", () => {
  const lines: string[] = [];
  const logger = createLogger({
    level: "info",
    format: "json",
    write: (line) => lines.push(line),
    wallMs: () => 0,
  });
  logger.info("pinned", {
    level: 2,
    time: "now",
    message: "hello",
    by: "root",
  });
  assert.deepEqual(lines, [
    '{"level":"info","time":"1970-01-01T00:00:00.000Z","field_level":2,"field_time":"now","field_message":"hello","by":"root","message":"pinned"}\n',
  ]);
});

Deno.test("the times of recent lines follow each step of the wall clock", () => {
  let [elapsedMs, errorMs] = [0, 0];
  const logger = createLogger({
    level: "silent",
    format: "json",
    wallMs: () => 1e9 + elapsedMs + errorMs,
    monotonicMs: () => elapsedMs,
  });
  for (errorMs of [0, -7e6, 4e9, 0]) {
    elapsedMs += 10;
    logger.info("event");
  }
  const readTimes = () => logger.recent.map(({ timeMs }) => timeMs - 1e9);
  assert.deepEqual(readTimes(), [10, 20, 30, 40]);
  errorMs = 5_000;
  assert.deepEqual(readTimes(), [5_010, 5_020, 5_030, 5_040]);
});
