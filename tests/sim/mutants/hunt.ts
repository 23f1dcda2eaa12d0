/**
 * Looks for a planted bug with each of its hunters, in processes of their own:
 * a bug may do anything.
 */
import { join } from "node:path";
import type { Mutant, SeedHunter, TestHunter } from "./mutant.ts";
import { plantTree, removeTree, ROOT } from "./planted_tree.ts";
import type { Found, Task } from "./seek.ts";

/** More than `seek.ts` takes for itself, also on a busy machine. */
const SEEK_MS_MAX = 600_000;
const WORDS_MAX = 160;

/** Test files and whether they pass without any bug: run once for all. */
export type CleanRuns = Map<string, Promise<boolean>>;

/** How each hunter found it, in words. Throws where one did not. */
export async function huntMutant(
  mutant: Mutant,
  cleanRuns: CleanRuns = new Map(),
): Promise<readonly string[]> {
  const tree = plantTree(mutant);
  try {
    const reports: string[] = [];
    for (const hunter of mutant.hunters) {
      const { name } = mutant;
      reports.push(
        hunter.kind === "seeds"
          ? await huntBySeeds(tree, hunter, name)
          : await huntByTest(tree, { ...hunter, cleanRuns }, name),
      );
    }
    return reports;
  } finally {
    removeTree(tree);
  }
}

async function huntBySeeds(
  tree: string,
  hunter: SeedHunter,
  name: string,
): Promise<string> {
  const { simulator, seedsMax } = hunter;
  const found = await seek(tree, { ...hunter, from: 1, to: seedsMax });
  if (found === null) {
    throw new Error(`${simulator} did not find ${name} in ${seedsMax} seeds`);
  }
  const { seed, message } = found;
  rejectBrokenMutant(name, message);
  const clean = await seek(ROOT, { ...hunter, from: seed, to: seed });
  if (clean !== null) {
    throw new Error(
      `${simulator} seed ${seed} blames ${name} for what is there without it: ${clean.message}`,
    );
  }
  return `${simulator} seed ${seed}: ${message.slice(0, WORDS_MAX)}`;
}

async function huntByTest(
  tree: string,
  { file, cleanRuns }: TestHunter & { readonly cleanRuns: CleanRuns },
  name: string,
): Promise<string> {
  const args = ["test", "-A", "--no-check", "--reporter=dot"];
  const planted = [...args, "--fail-fast", join(tree, file)];
  const { success, text } = await runDeno(tree, planted);
  rejectBrokenMutant(name, text);
  if (success) throw new Error(`${file} did not find ${name}`);
  let clean = cleanRuns.get(file);
  if (clean === undefined) {
    clean = runDeno(ROOT, [...args, join(ROOT, file)])
      .then(({ success }) => success);
    cleanRuns.set(file, clean);
  }
  const [, test = "no test finished"] =
    /^ FAILURES \n\n(.*?)(?: => |$)/m.exec(text) ?? [];
  if (await clean) return `${file}: ${test.slice(0, WORDS_MAX)}`;
  throw new Error(`${file} blames ${name} for what is there without it`);
}

/** A mutant that does not load, or uses an unknown name, fails every test. */
function rejectBrokenMutant(name: string, output: string): void {
  const [error] =
    /(Module not found|SyntaxError|ReferenceError|is not defined).*/.exec(
      output,
    ) ?? [];
  if (error !== undefined) {
    throw new Error(`${name} is not valid code: ${error}`);
  }
}

async function seek(tree: string, task: Task): Promise<Found | null> {
  const script = join(tree, "tests/sim/mutants/seek.ts");
  const args = ["run", "-A", "--no-check", script, JSON.stringify(task)];
  const { success, text } = await runDeno(tree, args);
  // A bug that ends the process, or never ends, was found as well.
  if (!success) return { seed: task.from, message: text };
  return JSON.parse(text.trimEnd().split("\n").at(-1) ?? "");
}

async function runDeno(
  tree: string,
  args: readonly string[],
): Promise<{ readonly success: boolean; readonly text: string }> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: [...args],
    cwd: tree,
    stdin: "null",
    // The default seed, so that a mutant is caught on every run or on none.
    env: { NO_COLOR: "1", TEST_SEED: "" },
    signal: AbortSignal.timeout(SEEK_MS_MAX),
  }).output();
  const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
  return { success, text: decode(stdout) + (success ? "" : decode(stderr)) };
}
