/** Tests `proglog backup restore URL` on a directory archive. */
import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { encodeAccessCommand } from "../../../../core/cluster/access/access_state.ts";
import { encodeLogCommand } from "../../../../core/cluster/logs/log_commands.ts";
import { LOGS } from "../../../../core/cluster/section_tags.ts";
import { DEFAULT_LOG_ID } from "../../../../core/ids.ts";
import { put, token } from "../../../core/cluster/access/entries.ts";
import { ArchiveWorld, CLUSTER } from "../../../core/archive/archive_world.ts";
import { proglog } from "../../support/proglog.ts";

Deno.test("restore URL lists several clusters, and restores the selected one", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(50);
  const { replica } = await cluster.leader();
  await cluster.time.settled(
    replica.execute(
      encodeAccessCommand({ revision: 0, changes: put(token("app", 1)) }),
    ),
  );
  // The virtual clock is far behind the real one, by which the restore forecasts.
  const change = { retentionMs: 3_600_000 };
  await cluster.time.settled(replica.execute({
    section: LOGS,
    bytes: encodeLogCommand({ kind: "alter", id: DEFAULT_LOG_ID, change }),
  }));
  await cluster.backUp();
  const root = Deno.makeTempDirSync();
  try {
    const write = (key: string, bytes: Uint8Array) => {
      const path = join(root, "archive", key);
      Deno.mkdirSync(dirname(path), { recursive: true });
      Deno.writeFileSync(path, bytes);
    };
    for (const [key, bytes] of cluster.bucket.objects) write(key, bytes);
    write("second/tail/stray", new Uint8Array(1));
    const data = join(root, "data");
    const args = [
      "backup",
      "restore",
      `file://${root}/archive`,
      "--data-dir",
      data,
    ];
    const ambiguous = await proglog(args);
    assert.notEqual(ambiguous.code, 0);
    assert.match(ambiguous.err, /cluster first: any time from .*--cluster ID/s);
    const plan = await proglog([...args, "--cluster", CLUSTER, "--dry-run"]);
    assert.match(
      plan.out,
      /1 user, 1 token\nenabled users: app\n.*later revocations/,
    );
    const restored = await proglog([...args, "--cluster", CLUSTER, "--json"]);
    assert.equal(restored.code, 0, restored.err);
    assert.equal(JSON.parse(restored.out).source_cluster_id, CLUSTER);
    const { risks, paused } = JSON.parse(restored.out).retention;
    assert.deepEqual(risks.map(({ log }) => log), ["default"]);
    assert.deepEqual(
      paused,
      [],
      "Only the agent decides which logs stay paused",
    );
    assert.deepEqual(JSON.parse(restored.out).access.enabled_users, ["app"]);
    const verified = await proglog(["repair", "verify", data]);
    const { records, packs } = JSON.parse(verified.out);
    assert.equal(records + packs.records, 50);
    assert.match(verified.err, /packs in the archive were not checked/);
  } finally {
    Deno.removeSync(root, { recursive: true });
  }
});
