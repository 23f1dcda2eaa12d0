/** Tests of `proglog repair discarded` on real files. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { allocateWindow, concatBytes } from "../../../../core/bytes/bytes.ts";
import { type LogId, logIndex, offset, term } from "../../../../core/ids.ts";
import {
  encodeEntry,
  entryLengthBytes,
  type NewEntry,
} from "../../../../core/log/entry.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import {
  DISCARDED_HEADER_BYTES,
  encodeHeaderAndNames,
} from "../../../../core/replica/stored/discarded_file.ts";
import { proglog } from "../../support/proglog.ts";

const COMMON = { term: term(2), appendTimeMs: 1_000 };
const ORDER = createDataEntry(9, { logId: 2, value: Uint8Array.of(0xff) });
const UNNAMED = createDataEntry(10, { logId: 3, value: Uint8Array.of(0x61) });
const COMMAND: NewEntry = {
  ...COMMON,
  index: logIndex(11),
  kind: "control",
  meta: Uint8Array.of(2, 1),
};
const ORDER_FIELDS = '"offset":5,"append_time_ms":1000,"value_base64":"/w=="';

function createDataEntry(
  index: number,
  { logId, value }: { logId: number; value: Uint8Array },
): NewEntry {
  return {
    ...COMMON,
    index: logIndex(index),
    kind: "data",
    logId: logId as LogId,
    baseOffset: offset(5),
    recordCount: 1,
    records: encodeRecords([{ value }]),
  };
}

function encodeFile(entries: readonly NewEntry[]): Uint8Array {
  const body = concatBytes(entries.map((entry) => {
    const window = allocateWindow(entryLengthBytes(entry));
    encodeEntry(entry, window, 0);
    return window.bytes;
  }));
  const end = DISCARDED_HEADER_BYTES + body.length;
  const { header, names } = encodeHeaderAndNames({ 2: "orders" }, end);
  return concatBytes([header, body, names]);
}

/** Calls `run` with a data directory that has two files, which overlap. */
async function withData(run: (data: string) => Promise<void>): Promise<void> {
  const data = Deno.makeTempDirSync();
  try {
    for (const name of ["log", "discarded"]) {
      Deno.mkdirSync(join(data, "groups/0", name), { recursive: true });
    }
    const write = (name: string, entries: readonly NewEntry[]) =>
      Deno.writeFileSync(savedPath(data, name), encodeFile(entries));
    write("9-11-2-2", [ORDER, UNNAMED, COMMAND]);
    write("9-9-2-1", [ORDER]);
    await run(data);
  } finally {
    Deno.removeSync(data, { recursive: true });
  }
}

function savedPath(data: string, name: string): string {
  return join(data, `groups/0/discarded/${name}.entries`);
}

Deno.test("repair discarded prints each record and command once", () =>
  withData(async (data) => {
    const { code, out } = await proglog(["repair", "discarded", data]);
    assert.equal(code, 0);
    assert.deepEqual(out.trim().split("\n"), [
      `{"log":"orders",${ORDER_FIELDS}}`,
      '{"log_id":3,"offset":5,"append_time_ms":1000,"value":"a"}',
      '{"entry":11,"append_time_ms":1000,"command":"0201"}',
    ]);
  }));

Deno.test("repair discarded --log prints the input of produce --json-input", () =>
  withData(async (data) => {
    const { out } = await proglog([
      "repair",
      "discarded",
      data,
      "--log=orders",
    ]);
    assert.equal(out, `{${ORDER_FIELDS}}\n`);
  }));

Deno.test("repair discarded prints the intact records, and then reports damage", () =>
  withData(async (data) => {
    const path = savedPath(data, "9-11-2-2");
    Deno.truncateSync(path, DISCARDED_HEADER_BYTES + 10);
    const { code, out, err } = await proglog(["repair", "discarded", data]);
    assert.equal(code, 1);
    assert.equal(out, `{"log":"orders",${ORDER_FIELDS}}\n`);
    assert.match(err, /9-11-2-2.entries: .*damaged at position 16/);
  }));

Deno.test("repair discarded --delete removes all files, and cannot select a log", () =>
  withData(async (data) => {
    const command = ["repair", "discarded", data, "--delete", "--yes"];
    assert.equal((await proglog([...command, "--log=orders"])).code, 2);
    assert.equal((await proglog(command)).out.match(/^deleted /gm)?.length, 2);
    assert.match((await proglog(command)).err, /has no discarded entries/);
  }));

Deno.test("repair discarded --delete --dry-run keeps the files that --yes deletes", () =>
  withData(async (data) => {
    const command = ["repair", "discarded", data, "--delete", "--yes"];
    const plan = (await proglog([...command, "--dry-run"])).out;
    assert.equal(plan.match(/^would delete /gm)?.length, 2);
    const { out } = await proglog([...command, "--yes"]);
    assert.equal(out, plan.replaceAll("would delete", "deleted"));
  }));

Deno.test("repair discarded rejects a path that holds no log", () =>
  withData(async (data) => {
    const path = join(data, "groups/0/typo");
    const { code, err } = await proglog([
      "repair",
      "discarded",
      path,
      "--delete",
    ]);
    assert.equal(code, 1);
    assert.match(err, /Cannot find a log/);
  }));
