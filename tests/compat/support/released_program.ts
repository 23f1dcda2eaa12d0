/** The last release of proglog as a program and a library, built from the git history. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import {
  extractReleaseSources,
  formatMissingHistory,
  LAST_RELEASE,
} from "../../../scripts/check/released.ts";
import { programFromSource } from "../../e2e/support/process.ts";
import { testWith } from "../../support/requirements.ts";

/** The exports of the client library. */
export type ClientModule = typeof import("../../../net/client/mod.ts");

/** A release that is ready to run. */
export interface Released {
  readonly version: string;
  /** The path of its source tree. */
  readonly sources: string;
  /** The command line that runs its CLI and agent. */
  readonly program: readonly string[];
  /** Imports its client library. */
  readonly client: () => Promise<ClientModule>;
}

const sources = await extractReleaseSources(LAST_RELEASE);

/** Returns the last release. Throws if the git history lacks it. */
export function getRelease(): Released {
  assert.ok(sources !== undefined, formatMissingHistory(LAST_RELEASE));
  return {
    version: LAST_RELEASE.version,
    sources,
    program: programFromSource(sources),
    client: () => import(join(sources, "net/client/mod.ts")),
  };
}

/**
 * Returns the path of the release's executable, and builds it on first use. It starts
 * several times faster than the sources.
 */
export async function buildExecutable(): Promise<string> {
  const { sources } = getRelease();
  const output = join(sources, "dist", "proglog");
  if (existsSync(output)) return output;
  const { compile } = await import(join(sources, "scripts/release/compile.ts"));
  await compile({ output, kind: "self-extracting" });
  return output;
}

/** Declares a test that needs the last release. It is skipped in a shallow clone. */
export function testWithRelease(
  name: string,
  run: (release: Released, test: Deno.TestContext) => Promise<void> | void,
): void {
  const history = {
    name: `the sources of version ${LAST_RELEASE.version}`,
    isMet: sources !== undefined,
    remedy: "git fetch --unshallow",
  };
  testWith(history, name, (test) => run(getRelease(), test));
}
