/**
 * Runs a release to record what later versions must keep: `surface_VERSION.txt` and
 * the output of the programs in `programs/VERSION`. Run it once per release:
 * `deno run -A tests/compat/record_release.ts 0.2.0`.
 */
import assert from "node:assert/strict";
import { Cluster } from "../e2e/support/cluster.ts";
import { Workspace } from "../e2e/support/process.ts";
import {
  outputFile,
  PROGRAM_FILES,
  programFile,
  runProgram,
} from "./support/old_programs.ts";
import { getRelease } from "./support/released_program.ts";
import {
  collectSurface,
  formatSurface,
  surfaceFile,
} from "./support/surface.ts";

const [version] = Deno.args;
assert.ok(version !== undefined, "Missing the version, such as 0.2.0");
const { sources, program, level } = getRelease(version);

await Workspace.use(async (workspace) => {
  for (const file of PROGRAM_FILES) {
    const agent = await workspace.agent({ name: file, program });
    const path = programFile(version, file);
    const output = await runProgram(workspace, { sources, program, agent }, {
      path,
    });
    await Deno.writeTextFile(outputFile(version, file), output);
    await agent.stop("SIGTERM");
  }
  const cluster = await Cluster.start(workspace, {
    program: () => program,
    hasKafka: level >= 5,
  });
  const text = formatSurface(await collectSurface(cluster, sources));
  await Deno.writeTextFile(surfaceFile(version), text);
});
