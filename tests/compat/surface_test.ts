/**
 * Checks that the public interface of the last release, as recorded in
 * surface_*.txt, still exists. Additions are allowed. This test does not run
 * the release, so it needs no git history.
 */
import assert from "node:assert/strict";
import { LAST_RELEASE } from "../../scripts/check/released.ts";
import { Cluster } from "../e2e/support/cluster.ts";
import { Workspace } from "../e2e/support/process.ts";
import {
  collectSurface,
  findBreakingChanges,
  formatSurface,
  parseSurface,
  SURFACE_CLUSTER,
  type SurfaceEntry,
  surfaceFile,
} from "./support/surface.ts";

Deno.test("commands, flags, JSON keys, metrics and HTTP responses of the last release are unchanged", () =>
  Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, SURFACE_CLUSTER);
    const current = await collectSurface(cluster);
    const text = await Deno.readTextFile(surfaceFile(LAST_RELEASE.version));
    assert.deepEqual(findBreakingChanges(parseSurface(text), current), []);
  }));

Deno.test("findBreakingChanges() reports removals and changes, but not additions", () => {
  const released: SurfaceEntry[] = [
    ["proglog produce", "flag --batch", "has a value; default 1000"],
    ["proglog consume", "flag --follow", "a switch; off"],
    ["proglog status --json", "key term", "number"],
  ];
  assert.deepEqual(parseSurface(formatSurface(released)), released);
  assert.deepEqual(findBreakingChanges(released, released), []);
  const now: SurfaceEntry[] = [
    ["proglog produce", "flag --batch", "has a value; default 500"],
    ["proglog produce", "flag --new", "a switch; off"],
    ["proglog status --json", "key term", "string"],
  ];
  assert.deepEqual(findBreakingChanges(released, now), [
    'proglog produce: flag --batch was "has a value; default 1000" and is "has a value; default 500"',
    "proglog consume has no flag --follow any more (a switch; off)",
    'proglog status --json: key term was "number" and is "string"',
  ]);
});

Deno.test("findBreakingChanges() lets an argument become optional, but not required", () => {
  const required: SurfaceEntry[] = [[
    "proglog work",
    "arguments",
    "one or one",
  ]];
  const optional: SurfaceEntry[] = [[
    "proglog work",
    "arguments",
    "none or one",
  ]];
  assert.deepEqual(findBreakingChanges(required, optional), []);
  assert.equal(findBreakingChanges(optional, required).length, 1);
  const countBreaks = (arities: string) =>
    findBreakingChanges(
      [["a", "arguments", "one or one, none or more"]],
      [[
        "a",
        "arguments",
        arities,
      ]],
    ).length;
  assert.equal(countBreaks("none or one, none or more"), 0);
  assert.equal(countBreaks("none or one, one or more"), 1);
  assert.equal(countBreaks("none or one"), 1);
  const variadic = (
    arity: string,
  ): SurfaceEntry[] => [["a", "arguments", `${arity} or more`]];
  assert.deepEqual(findBreakingChanges(variadic("one"), variadic("none")), []);
  const single: SurfaceEntry[] = [["a", "arguments", "one or one"]];
  assert.deepEqual(findBreakingChanges(single, variadic("none")), []);
  assert.equal(findBreakingChanges(variadic("one"), single).length, 1);
});
