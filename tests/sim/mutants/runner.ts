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
 * Checks that each of the mutant's killers fails with the mutant and passes
 * without it. Returns one line per killer that describes its failure. Throws if
 * the mutant survives.
 */
export async function runMutant(mutant: Mutant): Promise<readonly string[]> {
  const tree = createMutatedTree(mutant);
  try {
    const reports: string[] = [];
    for (const killer of mutant.killers) {
      const { name } = mutant;
      reports.push(
        killer.kind === "seeds"
          ? await killBySeeds(tree, killer, name)
          : await killByTest(tree, killer, name),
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
      `${name} survived the ${simulator} simulator until its limit of ${seedsMax} seeds or of CPU time`,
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
  { file, filter }: TestKiller,
  name: string,
): Promise<string> {
  const { success, text } = await runTests(tree, { file, filter });
  rejectBrokenMutant(name, text);
  if (success) throw new Error(`${name} survived ${file}`);
  // The name of a step follows that of its test, after an ellipsis.
  const [, test] = /^ FAILURES \n\n(.*?)(?: \.\.\. .*)? => /m.exec(text) ?? [];
  const clean = await runTests(ROOT, { file, filter: test ?? filter });
  if (!clean.success || !/^ok \| [1-9]/m.test(clean.text)) {
    throw new Error(`${file} does not pass without ${name}`);
  }
  return `${file}: ${test?.slice(0, MESSAGE_LENGTH_MAX) ?? "no test finished"}`;
}

/** Runs the tests of a file whose names contain `filter`, until one fails. */
function runTests(
  tree: string,
  { file, filter }: { file: string; filter: string | undefined },
): ReturnType<typeof runDeno> {
  const flags = ["-A", "--no-check", "--reporter=dot", "--fail-fast"];
  if (filter !== undefined) flags.push(`--filter=${filter}`);
  return runDeno(tree, ["test", ...flags, join(tree, file)]);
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
