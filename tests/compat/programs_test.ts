/**
 * Runs the programs and scripts written for the last release against the current
 * agent, using the current library and CLI, and the released ones.
 * record_release.ts recorded the expected output with the release itself.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import * as embedded from "../../examples/embedded_log.ts";
import { program, Workspace } from "../e2e/support/process.ts";
import { stepWith, succeeds } from "../support/requirements.ts";
import {
  outputFile,
  PROGRAM_FILES,
  programFile,
  runProgram,
} from "./support/old_programs.ts";
import {
  buildExecutable,
  testWithRelease,
} from "./support/released_program.ts";
import { CURRENT_SOURCES } from "./support/surface.ts";

const JQ = {
  name: "jq",
  isMet: succeeds("jq", ["--version"]),
  remedy: "apt-get install jq",
};

testWithRelease(
  "programs written for a release produce their recorded output",
  (release, test) =>
    Workspace.use(async (workspace) => {
      const clients = {
        current: { sources: CURRENT_SOURCES, program: program() },
        release: { ...release, program: [await buildExecutable()] },
      };
      for (const [name, client] of Object.entries(clients)) {
        for (const file of PROGRAM_FILES) {
          const step = `${file} with the client of ${
            name === "current" ? name : release.version
          }`;
          const run = async () => {
            const agent = await workspace.agent({ name: `${name}-${file}` });
            const path = programFile(release.version, file);
            const output = await runProgram(
              workspace,
              { ...client, agent },
              { path },
            );
            const recorded = await Deno.readTextFile(
              outputFile(release.version, file),
            );
            assert.equal(output, recorded);
            await agent.stop("SIGTERM");
          };
          await (file.endsWith(".sh")
            ? stepWith(test, JQ, step, run)
            : test.step(step, run));
        }
      }
    }),
);

const HELLO_WORLD = "0 hello\n1 world\n";
const READERS = `ann did order 1
ann did order 2
bob waits for ann, who dies
3 orders to do, the first is lost in 60 minutes
bob did order 3
bob did order 4
bob did order 5
0 orders to do, nothing can be lost
`;

testWithRelease(
  "the examples of a release run with the current library and agent",
  ({ sources }) =>
    Workspace.use(async (workspace) => {
      const agent = await workspace.agent({ args: ["--insecure"] });
      const current = { sources: CURRENT_SOURCES, program: program(), agent };
      const examples: [file: string, args: string[], output: string][] = [
        ["producer.ts", [...agent.address, "hello", "world"], HELLO_WORLD],
        ["consumer.ts", agent.address, HELLO_WORLD],
        ["readers.ts", agent.address, READERS],
        ["embedded_log.ts", [], '[ "one", "two", "three" ]\n'],
        ["embedded_raft.ts", ["a"], '[ [ "a" ], [ "a" ], [ "a" ] ]\n'],
      ];
      for (const [file, args, output] of examples) {
        const path = join(sources, "examples", file);
        assert.equal(
          await runProgram(workspace, current, {
            path,
            args,
            redirect: sources,
          }),
          output,
          file,
        );
      }
    }),
);

testWithRelease(
  "the embedded log opens a directory that the release wrote",
  ({ sources }) =>
    Workspace.use(async (workspace) => {
      const path = join(sources, "examples", "embedded_log.ts");
      const released: typeof embedded = await import(path);
      const directory = workspace.path("log");
      await released.appendAndRead(directory, ["a"]);
      const values = await embedded.appendAndRead(directory, ["b"]);
      assert.deepEqual(values, ["a", "b"]);
    }),
);
