/** Tests of `proglog repair` on real files. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { Log } from "../../../../core/log/log.ts";
import { createDisk } from "../../../../net/os/disk.ts";
import { appendNumberedEntries } from "../../../core/log/support/log_fixture.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { proglog } from "../../support/proglog.ts";

/**
 * Calls `run` with a data directory that contains three records and some
 * unrelated files.
 */
async function withData(run: (data: string) => Promise<void>): Promise<void> {
  const data = Deno.makeTempDirSync();
  try {
    const directory = join(data, "groups/0/log");
    const { log } = await Log.open({
      disk: createDisk(),
      directory,
      random: new SeededRandom(7),
    });
    appendNumberedEntries(log, 3);
    await log.sync();
    await log.close();
    Deno.writeTextFileSync(join(data, "groups/.DS_Store"), "left behind");
    Deno.writeTextFileSync(join(directory, "closed~"), "left behind");
    await run(data);
  } finally {
    Deno.removeSync(data, { recursive: true });
  }
}

Deno.test("repair verify accepts a data, group or segment directory", () =>
  withData(async (data) => {
    const directories = ["", "groups/0", "groups/0/log"];
    for (const directory of directories) {
      const path = join(data, directory);
      const { code, out, err } = await proglog(["repair", "verify", path]);
      assert.equal(code, 0, err);
      const { ok, records } = JSON.parse(out);
      assert.deepEqual({ ok, records }, { ok: true, records: 3 });
    }
  }));

Deno.test("repair dump prints lines of JSON", () =>
  withData(async (data) => {
    const { code, out } = await proglog(["repair", "dump", data]);
    assert.equal(code, 0);
    const lines = out.trim().split("\n").map((line) => JSON.parse(line));
    const records = lines.filter(({ kind }) => kind === "record");
    assert.deepEqual(records.map(({ value }) => value), ["v1", "v2", "v3"]);
  }));

Deno.test("repair verify exits 1 with a hint if a byte is corrupted", () =>
  withData(async (data) => {
    const directory = join(data, "groups/0/log");
    const [segment] = [...Deno.readDirSync(directory)].filter(({ name }) =>
      name.endsWith(".segment")
    );
    const path = join(directory, segment?.name ?? "");
    const bytes = Deno.readFileSync(path);
    bytes[100] = (bytes[100] ?? 0) ^ 0x55;
    Deno.writeFileSync(path, bytes);
    const { code, out, err } = await proglog(["repair", "verify", data]);
    assert.equal(code, 1);
    assert.equal(JSON.parse(out).ok, false);
    assert.match(
      err,
      /^proglog: Found damage in .*groups\/0\/log\. Keep the files/,
    );
  }));

Deno.test("repair verify reports a missing directory", async () => {
  const { code, err } = await proglog(["repair", "verify", "/nonexistent"]);
  assert.equal(code, 1);
  assert.match(err, /^proglog: Cannot .*\/nonexistent/);
});
