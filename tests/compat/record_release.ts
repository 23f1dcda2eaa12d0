/**
 * Runs the last release to record what later versions must keep: `surface_VERSION.txt` and
 * the output of the programs in `programs/VERSION`. Run it once per release:
 * `deno run -A tests/compat/record_release.ts`.
 */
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
  SURFACE_CLUSTER,
  surfaceFile,
} from "./support/surface.ts";

const { version, sources, program } = getRelease();

await Workspace.use(async (workspace) => {
  for (const file of PROGRAM_FILES) {
    const agent = await workspace.agent({ name: file, program });
    const path = programFile(version, file);
    const output = await runProgram(
      workspace,
      { sources, program, agent },
      { path },
    );
    await Deno.writeTextFile(outputFile(version, file), output);
    await agent.stop("SIGTERM");
  }
  const cluster = await Cluster.start(workspace, {
    ...SURFACE_CLUSTER,
    program: () => program,
  });
  const text = formatSurface(
    await collectSurface(cluster, { sources, program }),
  );
  await Deno.writeTextFile(surfaceFile(version), text);
});
