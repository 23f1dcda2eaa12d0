/** Runs the acceptance scenario of the archive at a small scale. */
import assert from "node:assert/strict";
import { MINIO, startMinio } from "../support/minio.ts";
import { testWith } from "../support/requirements.ts";
import { runArchiveScenario } from "./support/archive_scenario.ts";
import { Workspace } from "./support/process.ts";
import { directoryArchive, minioArchive } from "./support/storage.ts";

const MIB = 1024 * 1024;

testWith(
  MINIO,
  "a cluster with an S3 archive exceeds --local-bytes, survives faults, and is restored",
  (test) =>
    Workspace.use(async (workspace) => {
      await using minio = await startMinio();
      await runArchiveScenario(workspace, {
        archive: minioArchive(minio),
        totalBytes: 12 * MIB,
        diskBytes: 4 * MIB,
        limit: "flag",
        freezeMs: 1_000,
        step: stepsOf(test),
      });
    }),
);

Deno.test("a cluster with a directory archive exceeds --local-bytes, survives faults, and is restored", (test) =>
  Workspace.use((workspace) =>
    runArchiveScenario(workspace, {
      archive: directoryArchive(workspace),
      totalBytes: 12 * MIB,
      diskBytes: 4 * MIB,
      limit: "flag",
      freezeMs: 0,
      step: stepsOf(test),
    })
  ));

function stepsOf(test: Deno.TestContext) {
  return async (name: string, run: () => Promise<void>) =>
    assert.ok(await test.step(name, run), `step "${name}" failed`);
}
