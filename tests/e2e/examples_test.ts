/** Runs the programs in examples/ against an agent and checks their output. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { Workspace } from "./support/process.ts";

const EXAMPLES = join(import.meta.dirname ?? ".", "..", "..", "examples");

Deno.test("the producer, consumer and readers examples print the expected output", async () => {
  await Workspace.use(async (workspace) => {
    const agent = await workspace.agent();
    const run = async (name: string, ...args: string[]) => {
      const { success, stdout, stderr } = await new Deno.Command(
        Deno.execPath(),
        {
          args: [
            "run",
            "-A",
            "--no-check",
            join(EXAMPLES, name),
            ...agent.address,
            "--cert",
            workspace.path("config/root-client.pem"),
            "--key",
            workspace.path("config/root-client-key.pem"),
            "--ca",
            workspace.path("config/ca.pem"),
            ...args,
          ],
          stdin: "null",
        },
      ).output();
      const text = new TextDecoder();
      assert.ok(success, text.decode(stderr));
      return text.decode(stdout);
    };
    const printed = "0 hello\n1 world\n";
    assert.equal(await run("producer.ts", "hello", "world"), printed);
    assert.equal(await run("consumer.ts"), printed);
    assert.equal(
      await run("readers.ts"),
      `ann did order 1
ann did order 2
bob waits for ann, who dies
3 orders to do, the first is lost in 60 minutes
bob did order 3
bob did order 4
bob did order 5
0 orders to do, nothing can be lost
`,
    );
  });
});

Deno.test("the grpc-js example appends records and reads them back", () =>
  Workspace.use(async (workspace) => {
    const { rpcPort } = await workspace.agent();
    const { code, stdout, stderr } = await workspace.run(["hello", "world"], {
      program: [Deno.execPath(), "run", "-A", join(EXAMPLES, "grpc_js.mjs")],
      env: { ADDR: `localhost:${rpcPort}`, no_grpc_proxy: "localhost" },
    });
    assert.equal(code, 0, stderr);
    assert.equal(
      stdout,
      "appended at offset 0\nappended at offset 1\n0 hello\n1 world\n",
    );
  }));
