/**
 * Finds the files that a change touches, and the unit tests that it can affect.
 *
 * Most tests start a whole agent, and so import most of the source. A quick check
 * therefore runs only the affected tests that are nearest to each changed file.
 */
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { findImports } from "./source_text.ts";

/** The number of tests that run for each changed file. */
const NEAREST_TESTS_MAX = 6;
/** The files on which every check or every test depends. */
const CONFIG_FILES = ["deno.json", "deno.lock", "scripts/check/lint_rules.ts"];
/** The tests that read every page of the manual. */
const PAGE_TESTS =
  /^tests\/scripts\/(code_blocks|commands_in_pages|guides|pages|reference)_test\.ts$/;

/** The changed files of a repository, and their tests. */
export interface Change {
  readonly paths: readonly string[];
  /** The changed paths that no longer exist. */
  readonly deleted: readonly string[];
  /** The affected unit tests that are nearest to the changed files. */
  readonly tests: readonly string[];
  /** The number of other unit tests that the change can affect. */
  readonly omittedTestCount: number;
}

/** The text of each module of a repository, by path. */
type Modules = ReadonlyMap<string, string>;

/**
 * Returns the current change of the repository at `root`, with its tests among
 * `unitTests`. Returns undefined if it affects everything.
 */
export function findChange(
  root: string,
  unitTests: readonly string[],
): Change | undefined {
  const paths = listChangedFiles(root);
  if (paths.some((path) => CONFIG_FILES.includes(path))) return undefined;
  const modules = readModules(root);
  const importers = findImporters(modules);
  const affected = new Set<string>();
  const nearest = new Set<string>();
  for (const path of paths) {
    const users = path.endsWith(".ts") ? [path] : findReaders(path, modules);
    const distances = measureDistances(users, importers);
    const candidates = unitTests.filter((test) => distances.has(test));
    for (const test of candidates) affected.add(test);
    const ranked = rankTests(candidates, { path, distances });
    for (const test of ranked.slice(0, NEAREST_TESTS_MAX)) nearest.add(test);
  }
  return {
    paths,
    deleted: paths.filter((path) => !existsSync(join(root, path))),
    tests: [...nearest],
    omittedTestCount: affected.size - nearest.size,
  };
}

/**
 * Returns the paths that differ from HEAD, including new and deleted files. In a clean
 * tree, it returns those of the last commit.
 */
function listChangedFiles(root: string): string[] {
  const namesOfHead = ["--name-only", "--no-renames", "HEAD"];
  const uncommitted = [
    ...listFromGit(root, ["diff", ...namesOfHead]),
    ...listFromGit(root, ["ls-files", "--others", "--exclude-standard"]),
  ];
  if (uncommitted.length > 0) return uncommitted;
  return listFromGit(root, [
    "show",
    "--format=",
    "--first-parent",
    ...namesOfHead,
  ]);
}

/** Reads the TypeScript files of a repository that git does not ignore. */
function readModules(root: string): Modules {
  const flags = ["--cached", "--others", "--exclude-standard"];
  const paths = listFromGit(root, ["ls-files", ...flags, "*.ts"])
    .filter((path) => existsSync(join(root, path)));
  return new Map(
    paths.map((path) => [path, readFileSync(join(root, path), "utf8")]),
  );
}

function listFromGit(root: string, [command, ...args]: string[]): string[] {
  const { status, stdout, stderr } = spawnSync(
    "git",
    [command!, "-z", ...args],
    {
      cwd: root,
      encoding: "utf8",
    },
  );
  if (status === 0) return stdout.split("\0").filter((path) => path !== "");
  throw new Error(`Cannot find the changed files with git: ${stderr}`);
}

/** Returns the modules that import each module when they run. */
function findImporters(modules: Modules): Map<string, string[]> {
  const importers = new Map<string, string[]>();
  for (const [path, text] of modules) {
    for (const { specifier, typeOnly } of findImports(text)) {
      if (typeOnly || !specifier.startsWith(".")) continue;
      const target = posix.join(posix.dirname(path), specifier);
      const list = importers.get(target) ?? [];
      importers.set(target, list);
      list.push(path);
    }
  }
  return importers;
}

/**
 * Returns the modules that may read a file that is no module: those that name it, or
 * else those of the nearest enclosing folder that has any.
 */
function findReaders(path: string, modules: Modules): string[] {
  const paths = [...modules.keys()];
  if (path.endsWith(".md")) return paths.filter((it) => PAGE_TESTS.test(it));
  const name = posix.basename(path);
  const naming = paths.filter((it) => modules.get(it)!.includes(name));
  if (naming.length > 0) return naming;
  for (let at = posix.dirname(path); at !== "."; at = posix.dirname(at)) {
    const neighbors = paths.filter((it) => posix.dirname(it) === at);
    if (neighbors.length > 0) return neighbors;
  }
  return [];
}

/** Returns the number of imports from each dependent module to the nearest start. */
function measureDistances(
  starts: readonly string[],
  importers: ReadonlyMap<string, readonly string[]>,
): Map<string, number> {
  const distances = new Map(starts.map((path) => [path, 0]));
  // The loop also visits the modules that it adds.
  for (const [path, distance] of distances) {
    for (const importer of importers.get(path) ?? []) {
      if (!distances.has(importer)) distances.set(importer, distance + 1);
    }
  }
  return distances;
}

/**
 * Orders tests by their nearness to a file. `tests/` mirrors the source, so the length
 * of the common path counts first, and the number of imports between them second.
 */
function rankTests(
  tests: readonly string[],
  { path, distances }: {
    readonly path: string;
    readonly distances: ReadonlyMap<string, number>;
  },
): string[] {
  const toParts = (file: string): string[] =>
    file.replace(/^tests\/|(_test)?\.ts$/g, "").split("/");
  const parts = toParts(path);
  const countCommonParts = (test: string): number => {
    const index = toParts(test).findIndex((part, n) => part !== parts[n]);
    return index === -1 ? parts.length : index;
  };
  return tests.toSorted((a, b) =>
    countCommonParts(b) - countCommonParts(a) ||
    distances.get(a)! - distances.get(b)!
  );
}
