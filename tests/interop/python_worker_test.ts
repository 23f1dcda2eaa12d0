/** examples/worker.py: a worker without a library, by JSON over HTTP. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { agentOptions, withAgent } from "../support/agent_in_process.ts";
import { testWith } from "../support/requirements.ts";
import { here, PYTHON, python } from "./programs.ts";

const WORKER = join(here, "../../examples/worker.py");

testWith(
  python(),
  "examples/worker.py does jobs, and tries a bad one again",
  async () => {
    const directory = await Deno.makeTempDir({ prefix: "proglog_python_" });
    const options = agentOptions(directory, { kind: "insecure" });
    await withAgent(options, async ({ client: open, address }) => {
      const client = open();
      const place = { log: "jobs", cursor: "mail" };
      await client.logs.create(place.log);
      await client.produce(["one", new Uint8Array([0xff]), "two"], place);
      const child = new Deno.Command(PYTHON, {
        args: [WORKER, `http://${address}`],
        stdout: "piped",
      }).spawn();
      const lines = child.stdout.pipeThrough(new TextDecoderStream());
      let printed = "";
      for await (const text of lines) {
        printed += text;
        if (printed === "one\ntwo\n") break;
      }
      let failed = 0;
      while (failed === 0) {
        const [queue] = await Array.fromAsync(client.queues.list());
        failed = queue?.failed ?? 0;
      }
      child.kill("SIGKILL");
      await child.status;
      const { nextOffset } = await client.cursors.get(place);
      assert.equal(nextOffset, 1);
    });
    await Deno.remove(directory, { recursive: true });
  },
);
