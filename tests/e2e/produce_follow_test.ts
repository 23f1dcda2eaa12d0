/**
 * Kills `proglog produce --follow FILE` while the file is written and rotated,
 * both by renaming and by copy-and-truncate. The log must contain each line
 * once, in order.
 */
import assert from "node:assert/strict";
import { createClient } from "../../net/client/mod.ts";
import { freePort } from "../support/free_port.ts";
import { until, Workspace } from "./support/process.ts";

const KILLS = 4;
/** A generous timeout, because processes start slowly on a busy machine. */
const GROWS_WITHIN_MS = 60_000;

Deno.test("produce --follow resumes across rotations and kills without loss or duplicates", () =>
  Workspace.use(async (workspace) => {
    const { address, rpcPort } = await workspace.agent();
    const env = { XDG_STATE_HOME: workspace.path("state") };
    const path = workspace.path("access.log");
    let written = 0;
    const write = (count: number) => {
      const lines = Array.from({ length: count }, () => `line ${written++}\n`);
      Deno.writeTextFileSync(path, lines.join(""), { append: true });
    };
    const config = (name: string) => workspace.path(`config/${name}`);
    await using client = createClient({
      addrs: [`127.0.0.1:${rpcPort}`],
      tls: {
        certFile: config("root-client.pem"),
        keyFile: config("root-client-key.pem"),
        caFile: config("ca.pem"),
      },
    });
    const end = async () => (await client.logs.describe("default")).nextOffset;
    const follow = ["produce", "--follow", path, "--batch", "50", ...address];
    write(100);
    for (let kills = 0; kills < KILLS; kills++) {
      const shipper = workspace.spawn(follow, { env });
      const before = await end();
      await until("the log grows", async () => {
        write(5);
        return await end() > before;
      }, GROWS_WITHIN_MS);
      if (kills % 2 === 0) Deno.renameSync(path, `${path}.${9 - kills}`);
      else {
        Deno.copyFileSync(path, `${path}.${9 - kills}`);
        Deno.truncateSync(path);
      }
      write(200);
      shipper.kill("SIGKILL");
      await shipper.output();
    }
    const shipper = workspace.spawn(follow, { env });
    await until(
      "all lines are in the log",
      async () => await end() >= written,
      GROWS_WITHIN_MS,
    );
    const second = await workspace.run(follow, { env });
    assert.match(
      second.stderr,
      /another process appends it to topic "default"/,
    );
    shipper.kill("SIGTERM");
    const { code, stderr } = await shipper.output();
    assert.deepEqual([code, new TextDecoder().decode(stderr)], [0, ""]);
    const { stdout } = await workspace.run(["consume", ...address]);
    const all = Array.from({ length: written }, (_, n) => `line ${n}\n`);
    assert.equal(stdout, all.join(""));
  }));

Deno.test("produce --follow --timeout 30d waits for an agent that starts later", () =>
  Workspace.use(async (workspace) => {
    const path = workspace.path("access.log");
    Deno.writeTextFileSync(path, "first\n");
    const rpcPort = await freePort();
    const address = ["--addr", `127.0.0.1:${rpcPort}`, "--timeout", "30d"];
    await using shipper = workspace.spawn([
      "produce",
      "--follow",
      path,
      ...address,
    ], {
      env: { XDG_STATE_HOME: workspace.path("state") },
    });
    const stderr = shipper.stderr.pipeThrough(new TextDecoderStream())
      .getReader();
    assert.match((await stderr.read()).value, /Retrying/);
    await workspace.agent({ rpcPort });
    const read = ["consume", "--follow", "--count", "1", ...address];
    assert.equal((await workspace.run(read)).stdout, "first\n");
    await Promise.all([stderr.cancel(), shipper.stdout.cancel()]);
  }));
