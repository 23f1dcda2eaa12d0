/**
 * Runs a random sample of generated mutants, and reports those that survive.
 *
 * Each test file first runs once without a mutant, which shows the sites that it
 * reaches. A mutant then runs only against files that reach it, until one fails.
 */
// deno-lint-ignore-file no-console
import { globSync } from "node:fs";
import { join } from "node:path";
import { createTree, removeTree, ROOT } from "../mutated_tree.ts";
import type { ProbeReport } from "./probe.ts";
import {
  describeSite,
  findSites,
  instrument,
  sampleSites,
  type Site,
} from "./sites.ts";

/** The source files that are mutated by default. */
export const DEFAULT_SOURCES: readonly string[] = [
  "core/{archive,kafka,pack}/**/*.ts",
  "core/replica/{archive,packs}/**/*.ts",
  "net/{gateway/kafka,store}/**/*.ts",
  "net/service/{consumer_groups,partitions,topics}/**/*.ts",
];

/** The in-process tests of `DEFAULT_SOURCES`. */
export const DEFAULT_TESTS: readonly string[] = [
  "tests/core/{archive,kafka,node,pack,replica/packs}/**/*_test.ts",
  "tests/core/replica/{archive,compaction,gaps,missing,pack}*_test.ts",
  "tests/net/{gateway/kafka,store}/**/*_test.ts",
  "tests/net/service/{access,admin,consumer_groups,topics}/**/*_test.ts",
  "tests/net/agent/kafka_*_test.ts",
  "tests/sim/groups/*_test.ts",
];

/** The folder whose mutants run only against its own tests; see `getPermissions`. */
const STORE_FOLDER = "net/store/";
/** Maximum number of test files that run against one mutant. */
const TEST_FILES_MAX = 6;
/** CPU time after which a test file without a mutant counts as hung. */
const CLEAN_CPU_MAX_MS = 120_000;
/** Timeout of a test file that hangs without using the CPU. */
const TIMEOUT_MS = 180_000;

/** The options of `runGeneratedMutants`. */
export interface GenerateOptions {
  readonly seed: number;
  readonly count: number;
  /** The IDs of the mutants to run instead of a sample. */
  readonly ids: readonly string[];
  /** Glob patterns of the files to mutate. */
  readonly sources: readonly string[];
  /** Glob patterns of the test files. */
  readonly tests: readonly string[];
}

/** A test file, and its run without a mutant. */
interface CleanRun extends ProbeReport {
  readonly file: string;
}

/**
 * Runs the mutants, and prints the result of each. Rejects if a test fails
 * without a mutant. Survivors are not an error, since some mutants are equivalent
 * to the source.
 */
export async function runGeneratedMutants(
  options: GenerateOptions,
): Promise<void> {
  const all = await findSites(ROOT, glob(options.sources));
  const sites = options.ids.length === 0
    ? sampleSites(all, options)
    : options.ids.map((id) => findSite(all, id));
  console.log(`Running ${sites.length} of ${all.length} possible mutants`);
  const tree = createTree(instrumentFiles(sites));
  try {
    const cleanRuns: CleanRun[] = [];
    for (const file of glob(options.tests)) {
      cleanRuns.push(await runClean(tree, file));
    }
    let killedCount = 0;
    for (const site of sites) {
      if (await isKilled(tree, site, cleanRuns)) killedCount += 1;
    }
    console.log(`${killedCount} of ${sites.length} mutants were killed`);
  } finally {
    removeTree(tree);
  }
}

function glob(patterns: readonly string[]): string[] {
  const files = globSync([...patterns], { cwd: ROOT }).sort();
  if (files.length > 0) return files;
  throw new Error(`No file matches ${patterns.join(" or ")}`);
}

function findSite(sites: readonly Site[], id: string): Site {
  const site = sites.find((site) => site.id === id);
  if (site === undefined) throw new Error(`Unknown generated mutant "${id}"`);
  return site;
}

function instrumentFiles(sites: readonly Site[]): Map<string, string> {
  return new Map(
    Map.groupBy(sites, ({ file }) => file).entries().map(([file, sites]) => [
      file,
      instrument(Deno.readTextFileSync(join(ROOT, file)), sites),
    ]),
  );
}

async function runClean(tree: string, file: string): Promise<CleanRun> {
  const { report, output } = await runTest(tree, {
    file,
    id: "",
    cpuMaxMs: CLEAN_CPU_MAX_MS,
  });
  if (report === undefined) {
    throw new Error(`${file} fails without a mutant:\n${output}`);
  }
  const seconds = (report.cpuMs / 1_000).toFixed(1);
  console.log(`${file} reaches ${report.reachedIds.length} in ${seconds} s`);
  return { ...report, file };
}

async function isKilled(
  tree: string,
  site: Site,
  cleanRuns: readonly CleanRun[],
): Promise<boolean> {
  // The tests of the site's own folder are the most likely to fail.
  const folder = site.file.split("/").at(-2)!;
  const cost = ({ file, cpuMs }: CleanRun) =>
    file.includes(`/${folder}/`) ? cpuMs / 4 : cpuMs;
  const reaching = cleanRuns
    .filter(({ reachedIds }) => reachedIds.includes(site.id))
    .filter(({ file }) =>
      !site.file.startsWith(STORE_FOLDER) ||
      file.startsWith(`tests/${STORE_FOLDER}`)
    )
    .sort((a, b) => cost(a) - cost(b));
  const selected = reaching.slice(0, TEST_FILES_MAX);
  for (const { file, cpuMs } of selected) {
    const cpuMaxMs = 3 * cpuMs + 2_000;
    const { report } = await runTest(tree, { file, id: site.id, cpuMaxMs });
    if (report !== undefined) continue;
    console.log(`killed    ${describeSite(site)} (${file})`);
    return true;
  }
  console.log(
    reaching.length === 0
      ? `UNREACHED ${describeSite(site)}`
      : `SURVIVED  ${
        describeSite(site)
      } (${selected.length} of ${reaching.length} test files)`,
  );
  return false;
}

/**
 * Runs a test file with one mutant, and returns the probe's report if it passes.
 * The process has a temporary home directory, and inherits only `PATH`.
 */
async function runTest(
  tree: string,
  { file, id, cpuMaxMs }: { file: string; id: string; cpuMaxMs: number },
): Promise<{ readonly report?: ProbeReport; readonly output: string }> {
  const home = Deno.makeTempDirSync({ prefix: "proglog-mutant-" });
  const reportPath = join(home, "report.json");
  try {
    const { success, stdout, stderr } = await new Deno.Command("/bin/sh", {
      args: [
        "-c",
        `ulimit -c 0; ulimit -t ${Math.ceil(cpuMaxMs / 1_000)}; exec "$@"`,
        "sh",
        Deno.execPath(),
        "test",
        ...["--no-check", "--fail-fast", "--reporter=dot"],
        ...getPermissions(file, home),
        "--v8-flags=--max-old-space-size=1024",
        `--preload=${join(tree, "tests/sim/mutants/generated/probe.ts")}`,
        join(tree, file),
      ],
      cwd: tree,
      stdin: "null",
      clearEnv: true,
      env: {
        DENO_DIR: getDenoDirectory(),
        DENO_NO_UPDATE_CHECK: "1",
        HOME: home,
        PATH: Deno.env.get("PATH") ?? "",
        TMPDIR: home,
        NO_COLOR: "1",
        MUTANT_ID: id,
        MUTANT_REPORT: reportPath,
      },
      signal: AbortSignal.timeout(TIMEOUT_MS),
    }).output();
    const output = [stdout, stderr]
      .map((bytes) => new TextDecoder().decode(bytes)).join("");
    if (!success) return { output };
    return { report: JSON.parse(Deno.readTextFileSync(reportPath)), output };
  } finally {
    Deno.removeSync(home, { recursive: true });
  }
}

/**
 * Returns the permission flags of a test file. The object stores choose paths and
 * hosts, and a mutant may choose wrongly, so their tests are confined to `home`
 * and to loopback. An agent cannot be confined, because it reads /proc.
 */
function getPermissions(file: string, home: string): string[] {
  if (!file.startsWith(`tests/${STORE_FOLDER}`)) return ["--allow-all"];
  return [
    ...["--allow-read", "--allow-env", "--allow-sys", "--allow-ffi"],
    `--allow-write=${home}`,
    "--allow-net=127.0.0.1,localhost,[::1]",
  ];
}

/** Returns Deno's cache directory, which a child cannot derive from its `HOME`. */
function getDenoDirectory(): string {
  const { stdout } = new Deno.Command(Deno.execPath(), {
    args: ["info", "--json"],
  }).outputSync();
  return JSON.parse(new TextDecoder().decode(stdout)).denoDir;
}
