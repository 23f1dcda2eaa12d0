/**
 * Writes `surface_VERSION.txt` by running that release. Run it once per release:
 * `deno run -A tests/compat/write_surface.ts 0.2.0`.
 */
import assert from "node:assert/strict";
import { Cluster } from "../e2e/support/cluster.ts";
import { Workspace } from "../e2e/support/process.ts";
import { getRelease } from "./support/released_program.ts";
import { surfaceFile, surfaceOf, surfaceText } from "./support/surface.ts";

const [version] = Deno.args;
assert.ok(version !== undefined, "Name the version, such as 0.2.0");
const { sources, program } = getRelease(version);

await Workspace.use(async (workspace) => {
  const cluster = await Cluster.start(workspace, { program: () => program });
  const text = surfaceText(await surfaceOf(cluster, sources));
  await Deno.writeTextFile(surfaceFile(version), text);
});
