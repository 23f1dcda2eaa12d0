/** Runs the acceptance scenario of the archive at a small scale, with S3. */
import { MINIO, startMinio } from "../support/minio.ts";
import { testWith } from "../support/requirements.ts";
import { IS_FULL_SIZE, scale } from "../support/scale.ts";
import { runArchiveScenario, stepsOf } from "./support/archive_scenario.ts";
import { Workspace } from "./support/process.ts";
import { minioArchive } from "./support/storage.ts";

const MIB = 1024 * 1024;

testWith(
  MINIO,
  "a cluster with an S3 archive exceeds --local-bytes, survives faults, and is restored",
  (test) =>
    Workspace.use(async (workspace) => {
      await using minio = await startMinio();
      await runArchiveScenario(workspace, {
        archive: minioArchive(minio),
        totalBytes: scale({ small: 6, full: 12 }) * MIB,
        diskBytes: 4 * MIB,
        limit: "flag",
        freezeMs: 1_000,
        hasExtraPhases: IS_FULL_SIZE,
        step: stepsOf(test),
      });
    }),
);
