/** Tests parsing, editing and reloading the token file. */
import assert from "node:assert/strict";
import { join } from "node:path";
import {
  issueToken,
  readTokens,
  revokeTokens,
  type TokenReloadResult,
  TokenStore,
} from "../../../net/auth/tokens.ts";
import { ManualScheduler } from "../../support/manual_scheduler.ts";
import { hashToken } from "../../../net/token_hash.ts";

const UNTIL_MS = Date.UTC(2030, 0, 15);
const MINUTE_MS = 60_000;

async function withFile(run: (path: string) => Promise<void> | void) {
  const directory = Deno.makeTempDirSync();
  try {
    await run(join(directory, "tokens"));
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

Deno.test("readTokens() accepts the formats in which spreadsheets and editors save a file", () =>
  withFile((path) => {
    const hashes = ["a", "b"].map((digit) => digit.repeat(64));
    const clean = `${hashes[0]}, alice, 2030-01-15T00:00:00.000Z\n` +
      `${hashes[1]}, Zo\u00eb Smith, 2030-01-15T00:00:00.000Z\n`;
    const rows = {
      clean,
      "a byte order mark": `\ufeff${clean}`,
      "CRLF line endings": clean.replaceAll("\n", "\r\n"),
      "trailing whitespace": clean.replaceAll("\n", " \u00a0\n"),
      "quotes and empty columns": clean.replace(/[^,\n]+/g, '"$&"')
        .replaceAll("\n", ",,\n"),
      "semicolons": clean.replaceAll(", ", ";"),
      "uppercase hex digits": clean.replaceAll(
        /[ab]{64}/g,
        (hash) => hash.toUpperCase(),
      ),
      "another time zone": clean.replaceAll("00:00:00.000Z", "01:00:00+01:00"),
      "decomposed letters": clean.normalize("NFD"),
    };
    for (const [name, text] of Object.entries(rows)) {
      Deno.writeTextFileSync(path, text);
      assert.deepEqual(readTokens(path), [
        { hash: hashes[0], subject: "alice", untilMs: UNTIL_MS },
        { hash: hashes[1], subject: "Zo\u00eb Smith", untilMs: UNTIL_MS },
      ], name);
    }
    Deno.writeTextFileSync(path, `${clean}x\n\n${hashes[0]}, eve, tomorrow\n`);
    assert.throws(
      () => readTokens(path),
      /Cannot read lines 3, 5 of .*tokens:/,
    );
  }));

Deno.test("issueToken() and revokeTokens() preserve comments and other lines", () =>
  withFile((path) => {
    Deno.writeTextFileSync(path, "# nightly jobs\n");
    for (const subject of ["jobs", "Smith, Alice", "bob"]) {
      issueToken(path, { subject, untilMs: UNTIL_MS });
    }
    const lines = () => Deno.readTextFileSync(path).split("\n");
    const [comment, jobs, , bob] = lines();
    assert.equal(comment, "# nightly jobs");
    const revoked = revokeTokens(path, "Smith, Alice");
    assert.deepEqual(revoked.map(({ subject }) => subject), ["Smith, Alice"]);
    assert.deepEqual(lines(), [comment, jobs, bob, ""]);
  }));

/** Returns a store that watches its file, with a manual clock and scheduler. */
function watchedStore(path: string) {
  const scheduler = new ManualScheduler();
  const clock = { nowMs: UNTIL_MS - 60 * MINUTE_MS };
  const store = new TokenStore(path, { wallMs: () => clock.nowMs });
  const changes: TokenReloadResult["kind"][] = [];
  const { stop } = store.watch({
    path,
    scheduler,
    onReload: ({ kind }) => changes.push(kind),
  });
  const poll = async (times = 3) => {
    for (let n = 0; n < times; n++) await scheduler.fire();
  };
  return { store, clock, changes, poll, stop };
}

Deno.test("TokenStore rejects a revoked token even if another line is invalid", () =>
  withFile(async (path) => {
    const [alice = "", bob = "", eve = ""] = ["alice", "bob", "eve"].map(
      (subject) => issueToken(path, { subject, untilMs: UNTIL_MS }),
    );
    const { store, changes, poll } = watchedStore(path);
    const lines = Deno.readTextFileSync(path).split("\n");
    const generation = store.generation;
    Deno.writeTextFileSync(path, `${lines[0]}\n${lines[1]?.slice(1)}\n`);
    await poll();
    assert.deepEqual(
      [alice, bob, eve].map((token) =>
        store.findSubjectByHash(hashToken(token))
      ),
      ["alice", undefined, undefined],
    );
    assert.ok(store.generation > generation);
    assert.deepEqual(changes, ["partly_loaded"]);
    await poll(150);
    assert.deepEqual(
      changes,
      ["partly_loaded", "partly_loaded"],
      "the error is reported again",
    );
    Deno.writeTextFileSync(path, lines.join("\n"));
    await poll();
    assert.equal(store.findSubjectByHash(hashToken(bob)), "bob");
    await poll(400);
    assert.equal(changes.at(-1), "loaded");
    assert.equal(changes.length, 3);
  }));

Deno.test("TokenStore rejects all tokens once the file has been unreadable for five minutes", () =>
  withFile(async (path) => {
    const token = issueToken(path, { subject: "alice", untilMs: UNTIL_MS });
    const { store, clock, changes, poll } = watchedStore(path);
    const text = Deno.readTextFileSync(path);
    for (const other of [undefined, "\0\0"]) {
      if (other === undefined) Deno.removeSync(path);
      else Deno.writeTextFileSync(path, other);
      await poll();
      const generation = store.generation;
      clock.nowMs += 4 * MINUTE_MS;
      await poll(150);
      assert.equal(store.findSubjectByHash(hashToken(token)), "alice");
      clock.nowMs += 2 * MINUTE_MS;
      assert.equal(store.findSubjectByHash(hashToken(token)), undefined);
      assert.ok(store.generation > generation);
      Deno.writeTextFileSync(path, text);
      await poll();
      assert.equal(store.findSubjectByHash(hashToken(token)), "alice");
    }
    const expected = ["unreadable", "unreadable", "loaded"] as const;
    assert.deepEqual(changes, [...expected, ...expected]);
  }));

Deno.test("readTokens() rejects an expiry date that does not exist", () =>
  withFile((path) => {
    Deno.writeTextFileSync(
      path,
      `${"a".repeat(64)}, alice, 2030-02-30T00:00:00Z\n`,
    );
    assert.throws(() => readTokens(path), /line 1 .*no such date: 2030-02-30/);
  }));

Deno.test("readTokens() names the field that is invalid", () =>
  withFile((path) => {
    const [hash, time] = ["a".repeat(64), "2030-01-15T00:00:00Z"];
    const rows = [
      [`1.2E+63, alice, ${time}`, /the hash has 64 hexadecimal digits$/],
      [`${hash}, , ${time}`, /"" is not a valid user name$/],
      [
        `${hash}, alice, 1/15/2030 0:00`,
        /a time such as 2030-01-31T08:30:00Z$/,
      ],
    ];
    for (const [line, message] of rows) {
      Deno.writeTextFileSync(path, line);
      assert.throws(() => readTokens(path), { message });
    }
  }));
