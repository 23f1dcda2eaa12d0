/**
 * Decides which tests a run includes. Every test file belongs to one suite. The
 * slow suite, the mutants (deliberate bugs that the tests must detect) and the
 * earlier releases are sampled, and the sample rotates with each commit.
 */
import { spawnSync } from "node:child_process";
import { globSync } from "node:fs";
import { join } from "node:path";
import { type Release, RELEASES } from "./released.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");

/** The test files of each suite. A file belongs to the first suite that matches it. */
const SUITES = {
  /** The tests of `deno task ok`. */
  unit: "tests/{bench,certs,cli,core,net,scripts,sim}/**/*_test.ts",
  /** Tests with real processes and other programs. */
  integration: "tests/{combinations,compat,e2e,formats,interop}/**/*_test.ts",
  /** Fast tests that check that a hostile client cannot bypass security. */
  security:
    "tests/attacks/{identities,planted_cache,raft_frames,smuggled_requests,tls_resumption,weak_tls}_test.ts",
  /** Floods, fuzzers and fault campaigns. Each needs the whole machine. */
  slow: "tests/{attacks,campaign}/**/*_test.ts",
} as const;

/** The name of a group of test files. */
export type Suite = keyof typeof SUITES;

/** Lists the files of a suite, sorted and relative to the repository. */
export function listTests(suite: Suite): string[] {
  const patterns: string[] = Object.values(SUITES);
  const glob = (pattern: string) => globSync(pattern, { cwd: ROOT });
  const earlierPatterns = patterns.slice(0, patterns.indexOf(SUITES[suite]));
  const assignedFiles = new Set(earlierPatterns.flatMap(glob));
  return glob(SUITES[suite]).filter((file) => !assignedFiles.has(file)).sort();
}

/** One of `count` disjoint parts of a list. `index` starts at 0. */
export interface Shard {
  readonly index: number;
  readonly count: number;
}

/** Returns the items of a shard: every `count`-th, starting at `index`. */
export function takeShard<T>(
  items: readonly T[],
  { index, count }: Shard,
): T[] {
  return items.filter((_, position) => position % count === index);
}

/**
 * Returns the number that selects this run's samples: `TEST_ROTATION` if it is
 * set, else the number of commits, so that consecutive commits run different
 * samples. It is 0 outside a git repository.
 */
export function getTestRotation(): number {
  const text = Deno.env.get("TEST_ROTATION");
  if (text) {
    if (/^\d+$/.test(text)) return Number(text);
    throw new Error(
      `Invalid TEST_ROTATION "${text}": expected an integer of 0 or more`,
    );
  }
  const gitResult = spawnSync("git", ["rev-list", "--count", "HEAD"], {
    cwd: ROOT,
    encoding: "utf8",
  });
  return gitResult.status === 0 ? Number(gitResult.stdout) : 0;
}

/**
 * Returns the versions that one commit is tested against: the latest release,
 * and one of the earlier releases.
 */
export function sampleReleases(rotation: number): Release["version"][] {
  const earlier = RELEASES.slice(0, -1);
  return [earlier[rotation % earlier.length]!, RELEASES.at(-1)!]
    .map(({ version }) => version);
}

/**
 * Returns the versions to test against: those in the comma-separated list
 * `TEST_RELEASES` if it is set, else all releases.
 */
export function getTestReleases(): Release["version"][] {
  const versions = RELEASES.map(({ version }) => version);
  const text = Deno.env.get("TEST_RELEASES");
  if (!text) return versions;
  const selected = new Set(text.split(","));
  if (selected.isSubsetOf(new Set(versions))) {
    return versions.filter((version) => selected.has(version));
  }
  throw new Error(
    `Invalid TEST_RELEASES "${text}": expected some of ${versions.join(",")}`,
  );
}

/** One more than the largest seed. */
export const SEED_LIMIT = 2 ** 31;
const DEFAULT_SEED = 1;

/** Returns the seed of all randomized tests: `TEST_SEED` if it is set, else a constant. */
export function getTestSeed(): number {
  const text = Deno.env.get("TEST_SEED");
  if (!text) return DEFAULT_SEED;
  if (/^\d+$/.test(text) && Number(text) < SEED_LIMIT) return Number(text);
  throw new Error(
    `Invalid TEST_SEED "${text}": expected an integer from 0 to ${
      SEED_LIMIT - 1
    }`,
  );
}
