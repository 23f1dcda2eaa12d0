/**
 * Released versions of proglog as programs and libraries.
 *
 * ```ts
 * testWithRelease("0.2.0", "an agent opens the data of 0.2.0", (release) =>
 *   Workspace.use(async (workspace) => {
 *     const agent = await workspace.agent({ program: release.program });
 *     await workspace.run(["produce", "x", ...agent.address], release);
 *   }));
 * ```
 *
 * `Cluster.start(workspace, { program: (name) => ... })` mixes versions.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { FEATURES } from "../../../core/cluster/features/feature_levels.ts";
import { compareVersions } from "../../../core/text/versions.ts";
import {
  extractReleaseSources,
  formatMissingHistory,
  type Release,
  RELEASES,
} from "../../../scripts/check/released.ts";
import { getTestReleases } from "../../../scripts/check/test_plan.ts";
import { programFromSource } from "../../e2e/support/process.ts";
import { type Requirement, testWith } from "../../support/requirements.ts";

type ClientModule = typeof import("../../../net/client/mod.ts");

/** A released version that is ready to run. */
export interface Released {
  readonly version: Release["version"];
  /** The highest feature level that it supports. */
  readonly level: number;
  /** The path of its source tree. */
  readonly sources: string;
  /** The command line that runs its CLI and agent. */
  readonly program: readonly string[];
  /** Imports its client library. */
  readonly client: () => Promise<ClientModule>;
}

type ReleaseTest = (release: Released, test: Deno.TestContext) => Promise<void>;

const available = new Map<Release, Released>();
for (const release of RELEASES) {
  const sources = await extractReleaseSources(release);
  if (sources === undefined) continue;
  available.set(release, {
    version: release.version,
    level: findLevel(release),
    sources,
    program: programFromSource(sources),
    client: () => import(join(sources, "net/client/mod.ts")),
  });
}

/** Returns a release. Throws if the git history lacks it. */
export function getRelease(version: string): Released {
  const release = findRelease(version);
  return available.get(release) ?? assert.fail(formatMissingHistory(release));
}

/** Returns the test requirement that the git history contains a release. */
export function releaseSources(version: Release["version"]): Requirement {
  const release = findRelease(version);
  return {
    name: `the sources of version ${version}`,
    isMet: available.has(release),
    remedy: "git fetch --unshallow",
  };
}

/**
 * Declares a test that needs one release, if this run includes the release
 * (`TEST_RELEASES`). The test is skipped in a shallow clone.
 */
export function testWithRelease(
  version: Release["version"],
  name: string,
  run: ReleaseTest,
): void {
  if (!getTestReleases().includes(version)) return;
  const history = releaseSources(version);
  testWith(history, name, (test) => run(getRelease(version), test));
}

/** Declares a test for each release, with the version appended to its name. */
export function testWithEachRelease(name: string, run: ReleaseTest): void {
  for (const { version } of RELEASES) {
    testWithRelease(version, `${name} (${version})`, run);
  }
}

/** Declares a test for the last release, whose programs must keep working. */
export function testWithLastRelease(name: string, run: ReleaseTest): void {
  const { version } = RELEASES.at(-1)!;
  testWithRelease(version, `${name} (${version})`, run);
}

function findRelease(version: string): Release {
  return RELEASES.find((release) => release.version === version) ??
    assert.fail(`Version ${version} is not in scripts/check/released.ts`);
}

/** Returns the highest level among the features that a release has. */
function findLevel(release: Release): number {
  const isIncluded = ({ version }: { version: string }) =>
    compareVersions(version, release.version) <= 0;
  return Object.values(FEATURES).findLast(isIncluded)!.level;
}
