/**
 * Tests `startTestAgent()`, the public helper that starts an agent for an
 * application's tests.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { startTestAgent } from "../../net/client/testing.ts";
import { until } from "./support/process.ts";

const ROOT = new URL("../../", import.meta.url).pathname;

Deno.test("startTestAgent()", async (t) => {
  const directory = await Deno.makeTempDir({ prefix: "proglog_helper_" });
  const executable = `${directory}/proglog`;
  const deno = [Deno.execPath(), "run", "-Aq", `--config=${ROOT}deno.json`];
  await Deno.writeTextFile(
    executable,
    `#!/bin/sh\nexec ${deno.join(" ")} ${ROOT}cli/main.ts "$@"\n`,
    { mode: 0o755 },
  );
  try {
    await t.step("starts an agent, and stop() removes it", async () => {
      await using agent = await startTestAgent({ executable });
      assert.equal((await agent.client.produce("x")).offset, 0);
      const queue = agent.client.queue("mail");
      queue.work(({ data }) => data + 1);
      assert.equal(await queue.waitFor(await queue.add(1)), 2);
      const [hostname, port] = agent.kafkaAddr.split(":");
      using kafka = await Deno.connect({ hostname, port: Number(port) });
      // ApiVersions, with the correlation ID 7.
      await kafka.write(
        Uint8Array.of(0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 255, 255),
      );
      const response = new Uint8Array(10);
      await kafka.read(response);
      assert.deepEqual([...response.subarray(4)], [0, 0, 0, 7, 0, 0]);
      await agent.stop();
      assert.ok(!existsSync(agent.env["PROGLOG_CONFIG_DIR"]));
      await assert.rejects(fetch(agent.url));
    });

    await t.step("reports why the agent did not start", async () => {
      await assert.rejects(startTestAgent({ executable, args: ["--nope"] }), {
        message: /it exited\n.*unknown option '--nope'/,
      });
      await assert.rejects(startTestAgent({ executable: `${directory}/no` }), {
        message: /it exited\n.*\/no/,
      });
      await assert.rejects(startTestAgent({ executable, startTimeoutMs: 0 }), {
        message: /not ready in 0 ms/,
      });
    });

    await t.step(
      "ignores the caller's settings, and cleans up after SIGKILL",
      async () => {
        await Deno.writeTextFile(
          `${directory}/killed.mjs`,
          `import { startTestAgent } from "${ROOT}net/client/testing.ts";
        const { url, env } = await startTestAgent();
        console.log(url, env.PROGLOG_CONFIG_DIR);
        Deno.kill(Deno.pid, "SIGKILL");`,
        );
        const { stdout, stderr } = await new Deno.Command(deno[0], {
          args: [...deno.slice(1), "killed.mjs"],
          cwd: directory,
          env: {
            PATH: `${directory}:${Deno.env.get("PATH")}`,
            PROGLOG_RETENTION_AGE: "invalid",
          },
        }).output();
        const [url, data] = new TextDecoder().decode(stdout).trim().split(" ");
        assert.ok(data, new TextDecoder().decode(stderr));
        await until("the data is removed", () => !existsSync(data));
        await assert.rejects(fetch(url));
      },
    );
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
