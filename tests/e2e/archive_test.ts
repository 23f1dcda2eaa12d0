/** Runs the acceptance scenario of the archive at a small scale, with a directory. */
import { runArchiveScenario, stepsOf } from "./support/archive_scenario.ts";
import { Workspace } from "./support/process.ts";
import { directoryArchive } from "./support/storage.ts";

const MIB = 1024 * 1024;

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
