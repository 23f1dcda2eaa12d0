/**
 * Checks that everything listed in surface_*.txt still exists. Additions are
 * allowed. This test does not run the releases, so it needs no git history.
 */
import assert from "node:assert/strict";
import { RELEASES } from "../../scripts/check/released.ts";
import { Cluster } from "../e2e/support/cluster.ts";
import { Workspace } from "../e2e/support/process.ts";
import {
  breaksOf,
  type Fact,
  readSurface,
  surfaceFile,
  surfaceOf,
  surfaceText,
  TODAY,
} from "./support/surface.ts";

Deno.test("commands, flags, JSON keys, settings, metrics and exports of every release are unchanged", () =>
  Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const today = await surfaceOf(cluster, TODAY);
    for (const { version } of RELEASES) {
      const released = await Deno.readTextFile(surfaceFile(version));
      const breaks = breaksOf(readSurface(released), today);
      assert.deepEqual({ version, breaks }, { version, breaks: [] });
    }
  }));

Deno.test("breaksOf() reports removals and changes, but not additions", () => {
  const released: Fact[] = [
    ["proglog produce", "flag --batch", "has a value; default 1000"],
    ["proglog consume", "flag --follow", "a switch; off"],
    ["proglog status --json", "key term", "number"],
  ];
  assert.deepEqual(readSurface(surfaceText(released)), released);
  assert.deepEqual(breaksOf(released, released), []);
  const now: Fact[] = [
    ["proglog produce", "flag --batch", "has a value; default 500"],
    ["proglog produce", "flag --new", "a switch; off"],
    ["proglog status --json", "key term", "string"],
  ];
  assert.deepEqual(breaksOf(released, now), [
    'proglog produce: flag --batch was "has a value; default 1000" and is "has a value; default 500"',
    "proglog consume has no flag --follow any more (a switch; off)",
    'proglog status --json: key term was "number" and is "string"',
  ]);
});
