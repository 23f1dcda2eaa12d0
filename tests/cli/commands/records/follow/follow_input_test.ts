/**
 * Tests of how `produce --follow` handles file types, encodings and its
 * position file.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { gzipSync } from "node:zlib";
import { PRODUCER_AGE_MAX_MS } from "../../../../../core/limits.ts";
import { LINE_BYTES_MAX } from "../../../../../cli/commands/records/produce_job.ts";
import {
  NULS_WARNING,
  openInput,
} from "../../../../../cli/commands/records/text_input.ts";
import { FollowFixture } from "../../../support/follow_fixture.ts";
import { proglog } from "../../../support/proglog.ts";
import { openTranscript } from "../../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

/** Returns the records that `produce < FILE` makes of a Latin-1 string. */
async function recordsOfStdin(text: string, delimiter?: Uint8Array) {
  const input = ReadableStream.from([Buffer.from(text, "latin1")]);
  const { chunks, splitter } = await openInput(input, delimiter);
  const records: string[] = [];
  for await (const chunk of chunks) {
    for (const { bytes, start, end } of splitter.split(chunk)) {
      records.push(Buffer.from(bytes.subarray(start, end)).toString("latin1"));
    }
  }
  return records;
}

Deno.test("followFile() makes the same records as produce < FILE", async () => {
  const rows: Record<string, [string, string[], string?]> = {
    "CRLF": ["a\r\nb\r\n", ["a", "b"]],
    "a byte order mark": ["\xef\xbb\xbfa\r\nb\n", ["a", "b"]],
    "empty lines": ["\n\r\n", ["", ""]],
    "Latin-1": ["M\xfcller\n", ["M\xfcller"]],
    "binary data": ["a\0b\r\n\0c\n", ["a\0b\r", "\0c"]],
    "CR with a delimiter": ["a\rb\r", ["a", "b"], "\r"],
    "a byte order mark with a delimiter": ["\xef\xbb\xbfa\r\n", [
      "\xef\xbb\xbfa\r",
    ], "\n"],
    "UTF-16 with a delimiter": ["\xff\xfea\0\n\0", ["\xff\xfea\0"], "\n\0"],
  };
  for (const [name, [text, records, end]] of Object.entries(rows)) {
    const delimiter = end === undefined ? undefined : Buffer.from(end);
    assert.deepEqual(await recordsOfStdin(text, delimiter), records, name);
    await using fixture = new FollowFixture();
    fixture.write(text.slice(0, 1));
    await fixture.start({ delimiter, batchCountMax: 1 });
    fixture.write(text.slice(1));
    fixture.rename("app.log.1");
    fixture.write(text);
    await fixture.run();
    assert.deepEqual(fixture.records, [...records, ...records], name);
    assert.match(
      fixture.warnings.join("\n"),
      name === "binary data" ? /^the input has a NUL byte[^\n]*$/ : /^$/,
      name,
    );
  }
});

Deno.test("followFile() rejects UTF-16 and gzip as produce < FILE does, until the file is replaced", async () => {
  for (const text of ["\xff\xfea\0\n\0", gzipSync("a\n").toString("latin1")]) {
    const { message } = await recordsOfStdin(text).catch((error) => error);
    await using fixture = new FollowFixture();
    fixture.write(text);
    await assert.rejects(fixture.runOnce(), { message });
    fixture.rename("app.log.1");
    fixture.write("text\n");
    await fixture.runOnce();
    assert.deepEqual(fixture.records, ["text"]);
  }
});

Deno.test("followFile() skips a rotated file that is not text only on request", async () => {
  await using fixture = new FollowFixture();
  fixture.write("");
  await fixture.runOnce();
  fixture.write("\xff\xfea\0\n\0");
  fixture.rename("app.log.1");
  fixture.write("text\n");
  await assert.rejects(fixture.runOnce(), { code: "invalid_argument" });
  await fixture.runOnce({ skipInvalid: true });
  assert.deepEqual(fixture.records, ["text"]);
  assert.match(fixture.warnings.join(), /^skipped app.log.1: .*UTF-16/);
});

Deno.test("followFile() reports CR line ends once", async () => {
  await using fixture = new FollowFixture();
  fixture.write("a\rb\r");
  await fixture.start();
  fixture.write("c\r");
  await fixture.run();
  assertText("a file with CR line ends", fixture.warnings);
});

Deno.test("followFile() skips the hole that a writer without O_APPEND leaves", async () => {
  await using fixture = new FollowFixture();
  fixture.write("1\n");
  await fixture.start();
  fixture.copyAndTruncate("app.log.1");
  fs.truncateSync(fixture.path(), 1_000_000);
  fixture.write("2\n");
  await fixture.run();
  assert.deepEqual(fixture.records, ["1", "2"]);
  assert.deepEqual(fixture.warnings, [NULS_WARNING]);
});

Deno.test("followFile() follows a preallocated file", async () => {
  await using fixture = new FollowFixture();
  fixture.write("1\n");
  fs.truncateSync(fixture.path(), 1_000_000);
  await fixture.start();
  await fixture.run();
  fs.writeFileSync(fixture.path(), "1\n2\n", { flag: "r+" });
  fixture.touch();
  await fixture.run();
  assert.deepEqual([fixture.records, fixture.warnings], [["1", "2"], []]);
});

Deno.test("followFile() stops at a line that no agent accepts, and skips it on request", async () => {
  await using fixture = new FollowFixture();
  fixture.write("before\n");
  fixture.write(new Uint8Array(2 * LINE_BYTES_MAX + 10).fill(120));
  await assert.rejects(fixture.runOnce(), { code: "too_large" });
  await fixture.runOnce({ skipInvalid: true });
  fixture.write("end\nafter\n");
  await fixture.runOnce({ skipInvalid: true });
  assert.deepEqual(fixture.records, ["before", "after"]);
  assertText("a skipped long line", fixture.warnings);
});

Deno.test("followFile() follows a file with a name of 255 bytes", async () => {
  await using fixture = new FollowFixture(`${"ü".repeat(125)}x.log`);
  for (const line of ["1\n", "2\n"]) {
    fixture.write(line);
    await fixture.runOnce();
  }
  assert.deepEqual(fixture.records, ["1", "2"]);
});

Deno.test("produce reports why it cannot read a file", async () => {
  await using fixture = new FollowFixture();
  const [pipe, loop, large] = ["pipe", "loop", "large"].map((name) =>
    fixture.path(name)
  );
  execFileSync("mkfifo", [pipe]);
  fs.symlinkSync("loop", loop);
  fixture.write("", "large");
  fs.truncateSync(large, 3 * 1024 ** 3);
  const rows = [
    [
      "--follow",
      fixture.path("."),
      /it is a directory.*Specify a single file/s,
    ],
    ["--follow", pipe, /it is a pipe.*proglog produce .*< FILE/s],
    ["--follow", "/dev/null", /it is a pipe, socket or device/],
    ["--follow", loop, /symbolic links form a loop/],
    ["--follow", fixture.path("x".repeat(300)), /its name is too long/],
    ["--follow", `${large}/file`, /a part of its path is not a directory/],
    ["--file", large, /larger than 33554432 bytes; split it/s],
    ["--file", "/dev/zero", /larger than 33554432 bytes/],
  ] as const;
  await using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const address = ["--insecure", "--addr", `127.0.0.1:${listener.addr.port}`];
  for (const [flag, path, message] of rows) {
    const { code, err } = await proglog(["produce", flag, path, ...address]);
    assert.equal(code, 1, err);
    assert.match(err, message);
    assert.doesNotMatch(err, /\n\s+at |policy/);
  }
});

Deno.test("followFile() rejects a damaged or newer position file, and leaves it unchanged", async () => {
  await using fixture = new FollowFixture();
  fixture.write("1\n");
  await fixture.runOnce();
  const path = fixture.positionFile();
  const good = fs.readFileSync(path, "utf8");
  const changed = (fields) =>
    JSON.stringify({ ...JSON.parse(good), ...fields });
  const rows = [
    ["", /it is empty/],
    [good.slice(0, 50), /it is damaged/],
    ["null", /it is damaged/],
    [changed({ producerId: "0" }), /it is damaged/],
    [changed({ rotation: { files: [{}] } }), /it is damaged/],
    [changed({ pending: { records: "AAAA", count: 1 } }), /it is damaged/],
    [changed({ version: 3 }), /it has version 3/],
  ] as const;
  for (const [text, message] of rows) {
    fs.writeFileSync(path, text);
    await assert.rejects(fixture.runOnce(), { message });
    assert.equal(fs.readFileSync(path, "utf8"), text);
  }
  const edited = JSON.stringify(JSON.parse(good), null, 2);
  fs.writeFileSync(path, `\ufeff${edited.replaceAll("\n", "\r\n")}`);
  fixture.write("2\n");
  await fixture.runOnce();
  assert.deepEqual(fixture.records, ["1", "2"]);
});

Deno.test("followFile() resumes from a position file of version 1", async () => {
  await using fixture = new FollowFixture();
  fixture.write("1\n");
  await fixture.start();
  fixture.rename("app.log.1");
  fixture.write("2\n");
  await fixture.run();
  fixture.write("late", "app.log.1");
  await fixture.run();
  await fixture.stop();
  const path = fixture.positionFile();
  const { version, producerId, epoch } = JSON.parse(
    fs.readFileSync(path, "utf8"),
  );
  const { dev, ino, mtimeMs: modifiedMs } = fs.statSync(fixture.path());
  const file = `${dev}:${ino}`;
  assert.equal(version, 2);
  const place = { file, position: 2, before: "2\n", modifiedMs };
  fs.writeFileSync(path, JSON.stringify({ producerId, epoch, place }));
  fixture.write("3\n");
  await fixture.runOnce();
  assert.deepEqual([fixture.records, fixture.warnings], [["1", "2", "3"], []]);
});

Deno.test("followFile() repeats lines only on request if its position file is an old copy", async () => {
  await using fixture = new FollowFixture();
  fixture.write("1\n");
  await fixture.runOnce();
  const old = fs.readFileSync(fixture.positionFile());
  fixture.write("2\n3\n");
  await fixture.runOnce();
  fs.writeFileSync(fixture.positionFile(), old);
  await assert.rejects(fixture.runOnce({ batchCountMax: 1 }), {
    code: "conflict",
  });
  await fixture.runOnce({ batchCountMax: 1, allowRepeats: true });
  assert.deepEqual(fixture.records, ["1", "2", "3", "2", "3"]);
  assert.match(fixture.warnings.join(), /^lines may be repeated/);
});

Deno.test("followFile() stops if the cluster has forgotten an unconfirmed batch", async () => {
  await using fixture = new FollowFixture();
  fixture.write("1\n");
  fixture.network = "down";
  await fixture.runOnce();
  fixture.network = "up";
  const lastWeek = new Date(Date.now() - PRODUCER_AGE_MAX_MS - 60_000);
  fs.utimesSync(fixture.positionFile(), lastWeek, lastWeek);
  await assert.rejects(fixture.runOnce(), { code: "conflict" });
  await fixture.runOnce({ allowRepeats: true });
  assert.deepEqual(fixture.records, ["1"]);
});
