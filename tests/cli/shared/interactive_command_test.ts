/**
 * Tests of isInteractiveCommand() on process trees that tests/e2e/prompt_test.ts
 * cannot create with real processes.
 */
import assert from "node:assert/strict";
import { isInteractiveCommand } from "../../../cli/shared/interactive_command.ts";

const ARGS = ["trim", "--before", "2026-01-31 08:30"];
const TRIM = `proglog ${ARGS.join(" ")}`;

/** A process: its pid, group, terminal and command line. Group 20 is in the foreground. */
type Row = [
  pid: number,
  groupId: number,
  terminal: string | undefined,
  commandLine: string,
];

const SHELL: Row = [10, 10, "pts/0", "-bash"];
const SCRIPT: Row = [20, 20, "pts/0", "sh nightly.sh"];
const UNDER_SUDO: Row[] = [[32, 32, "pts/1", TRIM], [
  31,
  31,
  "pts/1",
  `sudo ${TRIM}`,
]];

const CASES: [name: string, isTyped: boolean, ancestry: Row[]][] = [
  ["sudo", true, [...UNDER_SUDO, [20, 20, "pts/0", `sudo ${TRIM}`], SHELL]],
  ["sudo in a script", false, [
    ...UNDER_SUDO,
    [30, 20, "pts/0", `sudo ${TRIM}`],
    SCRIPT,
  ]],
  ["a background job", true, [[30, 30, "pts/0", TRIM], SHELL]],
  ["a detached process", false, [[30, 30, undefined, TRIM], SCRIPT]],
  ["the first process of a container", true, [[1, 1, "pts/0", TRIM]]],
  ["a terminal opened for the command", true, [[30, 30, "pts/1", TRIM], [
    21,
    5,
    undefined,
    `unbuffer ${TRIM}`,
  ]]],
  ["npx with quoted and masked arguments", true, [
    [22, 20, "pts/0", TRIM],
    [21, 20, "pts/0", `sh -c "proglog" trim --before '2026-01-31 08:30'`],
    [20, 20, "pts/0", "npm exec proglog trim --before ***"],
    SHELL,
  ]],
  ["no process table", true, []],
];

Deno.test("isInteractiveCommand() looks through launchers to the process group", () => {
  for (const [name, isInteractive, rows] of CASES) {
    const ancestry = rows.map(([pid, groupId, terminal, commandLine]) => ({
      ...{ pid, groupId, terminal, commandLine },
      ...{ parentPid: 0, foregroundGroupId: 20 },
    }));
    assert.equal(isInteractiveCommand(ancestry, ARGS), isInteractive, name);
  }
});
