/**
 * The `prepare` script of package.json. npm runs it in a temporary clone when it
 * installs this repository from a git URL. It writes the program to `dist/npm` and
 * the client to `dist/npm/client`, which are the files that npm then installs.
 *
 * package.json passes `--global=false` to npx, which would otherwise inherit `--global`
 * and fail on a machine that has not cached Deno.
 */
import { existsSync, lstatSync, realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import { writeClient } from "./pack_client.ts";
import { getRuntimePath, writeProgram } from "./pack_program.ts";

const ROOT = realpathSync(join(import.meta.dirname ?? ".", "..", ".."));
const OUTPUT = join(ROOT, "dist", "npm");

await writeProgram(OUTPUT);
await writeClient(join(OUTPUT, "client"));
await repairGlobalInstall();

/**
 * Works around a bug in `npm install --global git+URL`. npm first runs a nested
 * `npm install` in the clone, which inherits `--global`. That replaces the target
 * directory, including the runtime already unpacked there, with a link to the clone.
 * npm then runs this script a second time, extracts the package through the link,
 * and deletes the clone. So the second run restores the directory and the runtime.
 */
async function repairGlobalInstall(): Promise<void> {
  const prefix = Deno.env.get("npm_config_global_prefix");
  const isNestedInstall = Deno.env.has("_PACOTE_NO_PREPARE_");
  // A link to a clone outside npm's cache is intentional: it comes from `npm
  // link` or `npm install -g .`.
  const isTemporaryClone = /\/_cacache\/tmp\/git-clone[^/]*$/.test(ROOT);
  if (prefix === undefined || isNestedInstall || !isTemporaryClone) return;
  const target = join(prefix, "lib", "node_modules", "proglog");
  const isLinkToClone = existsSync(target) &&
    lstatSync(target).isSymbolicLink() && realpathSync(target) === ROOT;
  if (!isLinkToClone) return;
  await Deno.remove(target);
  const runtime = getRuntimePath(target);
  await Deno.mkdir(dirname(runtime), { recursive: true });
  await Deno.copyFile(Deno.execPath(), runtime);
}
