/**
 * Runs the tests and simulators that must kill a mutant. Each runs in a child
 * process, because a mutant may crash or hang.
 */
import { join } from "node:path";
import type { Mutant, SeedKiller, TestKiller } from "./mutant.ts";
import { createMutatedTree, removeTree, ROOT } from "./mutated_tree.ts";
import type { FailingSeed, SeedSearch } from "./seed_search.ts";

/**
 * Timeout of a child process. It exceeds the CPU limit in `seed_search.ts`,
 * even on a busy machine.
 */
const TIMEOUT_MS = 600_000;
/** Maximum length of a failure message in a report. */
const MESSAGE_LENGTH_MAX = 160;

/**
 * Whether each test file passes on the unmodified source. It is a cache, so
 * that each file runs only once.
 */
export type CleanRuns = Map<string, Promise<boolean>>;

/**
 * Checks that each of the mutant's killers fails with the mutant and passes
 * without it. Returns one line per killer that describes its failure. Throws if
 * the mutant survives.
 */
export async function runMutant(
  mutant: Mutant,
  cleanRuns: CleanRuns = new Map(),
): Promise<readonly string[]> {
  const tree = createMutatedTree(mutant);
  try {
    const reports: string[] = [];
    for (const killer of mutant.killers) {
      const { name } = mutant;
      reports.push(
        killer.kind === "seeds"
          ? await killBySeeds(tree, killer, name)
          : await killByTest(tree, { ...killer, cleanRuns }, name),
      );
    }
    return reports;
  } finally {
    removeTree(tree);
  }
}

async function killBySeeds(
  tree: string,
  killer: SeedKiller,
  name: string,
): Promise<string> {
  const { simulator, seedsMax } = killer;
  const found = await searchSeeds(tree, { ...killer, from: 1, to: seedsMax });
  if (found === null) {
    throw new Error(
      `${name} survived ${seedsMax} seeds of the ${simulator} simulator`,
    );
  }
  const { seed, message } = found;
  rejectBrokenMutant(name, message);
  const clean = await searchSeeds(ROOT, { ...killer, from: seed, to: seed });
  if (clean !== null) {
    throw new Error(
      `${simulator} seed ${seed} also fails without ${name}: ${clean.message}`,
    );
  }
  return `${simulator} seed ${seed}: ${message.slice(0, MESSAGE_LENGTH_MAX)}`;
}

async function killByTest(
  tree: string,
  { file, filter = "", cleanRuns }: TestKiller & {
    readonly cleanRuns: CleanRuns;
  },
  name: string,
): Promise<string> {
  const args = ["test", "-A", "--no-check", "--reporter=dot"];
  if (filter !== "") args.push(`--filter=${filter}`);
  const mutatedArgs = [...args, "--fail-fast", join(tree, file)];
  const { success, text } = await runDeno(tree, mutatedArgs);
  rejectBrokenMutant(name, text);
  if (success) throw new Error(`${name} survived ${file}`);
  let clean = cleanRuns.get(file + filter);
  if (clean === undefined) {
    clean = runDeno(ROOT, [...args, join(ROOT, file)])
      .then(({ success }) => success);
    cleanRuns.set(file + filter, clean);
  }
  const [, test = "no test finished"] =
    /^ FAILURES \n\n(.*?)(?: => |$)/m.exec(text) ?? [];
  if (await clean) return `${file}: ${test.slice(0, MESSAGE_LENGTH_MAX)}`;
  throw new Error(`${file} also fails without ${name}`);
}

/**
 * Throws if `output` shows that the mutant is invalid code, which would fail
 * every test.
 */
function rejectBrokenMutant(name: string, output: string): void {
  const [error] =
    /(Module not found|SyntaxError|ReferenceError|is not defined).*/.exec(
      output,
    ) ?? [];
  if (error !== undefined) {
    throw new Error(`${name} is not valid code: ${error}`);
  }
}

/**
 * Runs `seed_search.ts` in `tree` and returns the first failing seed, or null.
 */
async function searchSeeds(
  tree: string,
  search: SeedSearch,
): Promise<FailingSeed | null> {
  const script = join(tree, "tests/sim/mutants/seed_search.ts");
  const args = ["run", "-A", "--no-check", script, JSON.stringify(search)];
  const { success, text } = await runDeno(tree, args);
  // A crash or a timeout also kills the mutant.
  if (!success) return { seed: search.from, message: text };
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
    // Use the default seed, so that a mutant is killed on every run or on none.
    env: { NO_COLOR: "1", TEST_SEED: "" },
    signal: AbortSignal.timeout(TIMEOUT_MS),
  }).output();
  const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
  return { success, text: decode(stdout) + (success ? "" : decode(stderr)) };
}
