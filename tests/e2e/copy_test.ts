/**
 * Tests `proglog copy`: resuming between two clusters after repeated kills, and
 * copying all logs that match a pattern.
 */
import assert from "node:assert/strict";
import { createClient, type ProglogClient } from "../../net/client/mod.ts";
import { until, Workspace } from "./support/process.ts";

const KILLS = 3;
/** A generous timeout, because processes start slowly on a busy machine. */
const GROWS_WITHIN_MS = 60_000;
const COPY = ["copy", "--from", "here/orders", "--to", "there/orders"];

Deno.test("copy --follow resumes after being killed, without loss or duplicates", async () => {
  await Workspace.use(async (workspace) => {
    const [here, there] = await Promise.all(
      ["here", "there"].map((name) =>
        workspace.agent({ name, args: ["--bootstrap"] })
      ),
    );
    assert.ok(here && there);
    await Deno.writeTextFile(
      workspace.path("config/config.yaml"),
      `contexts:
  here: { addr: "127.0.0.1:${here.rpcPort}" }
  there: { addr: "127.0.0.1:${there.rpcPort}" }
`,
    );
    const run = async (...args: string[]) => {
      const { code, stdout, stderr } = await workspace.run(args);
      assert.equal(code, 0, stderr);
      return stdout;
    };
    const path = (name: string) => workspace.path(`config/${name}`);
    const tls = {
      certFile: path("root-client.pem"),
      keyFile: path("root-client-key.pem"),
      caFile: path("ca.pem"),
    };
    const connect = ({ rpcPort }: typeof here) =>
      createClient({ addrs: [`127.0.0.1:${rpcPort}`], tls });
    await using source = connect(here);
    await using target = connect(there);
    await source.logs.create("orders");
    await target.logs.create("orders");
    const writer = workspace.spawn(
      ["produce", "--log", "orders", "--batch", "7", ...here.address],
      { stdin: "" },
    );
    // Drain the output, or the producer would block once the pipe is full.
    const outputs = [writer.stdout, writer.stderr].map((stream) =>
      new Response(stream).text()
    );
    const lines = writer.stdin.getWriter();
    let written = 0;
    const write = async () => {
      const next = Array.from({ length: 20 }, () => `line ${written++}\n`);
      await lines.write(new TextEncoder().encode(next.join("")));
    };
    for (let kills = 0; kills < KILLS; kills++) {
      const mirror = workspace.spawn([...COPY, "--follow"]);
      const before = await fetchNextOffset(target);
      await until("the copy has grown by more than 50 records", async () => {
        await write();
        return await fetchNextOffset(target) > before + 50;
      }, GROWS_WITHIN_MS);
      mirror.kill("SIGKILL");
      await mirror.output();
    }
    await lines.close();
    const [, problems = ""] = await Promise.all(outputs);
    assert.equal((await writer.status).code, 0, problems);
    const last = JSON.parse(await run(...COPY, "--json"));
    assert.equal(last.next_offset, written);
    const original = await readValues(source);
    assert.equal(original.length, written);
    assert.deepEqual(await readValues(target), original);
  });
});

async function fetchNextOffset({ logs }: ProglogClient): Promise<number> {
  return (await logs.describe("orders")).nextOffset;
}

async function readValues(client: ProglogClient): Promise<string[]> {
  const records = client.records({ log: "orders", start: "earliest" });
  const values = await Array.fromAsync(records, ({ value }) => value);
  return values.map((value) => new TextDecoder().decode(value));
}

Deno.test("copy with a pattern copies every matching log, and --follow picks up new logs", () =>
  Workspace.use(async (workspace) => {
    const { address } = await workspace.agent();
    const run = (...args: string[]) => workspace.run([...args, ...address]);
    for (const log of ["orders/eu", "orders/us", "payments"]) {
      await run("topics", "create", log);
      await run("produce", "--log", log, `of ${log}`);
    }
    const copy = ["copy", "--from", "orders/*", "--to", "copies/*"];
    const { stdout, stderr } = await run(...copy, "--json");
    assert.deepEqual(JSON.parse(stdout || stderr), {
      copied: 2,
      logs: [
        { from: "orders/eu", to: "copies/eu", next_offset: 1 },
        { from: "orders/us", to: "copies/us", next_offset: 1 },
      ],
    });
    const mirror = workspace.spawn([...copy, "--follow", ...address]);
    await run("topics", "create", "orders/asia");
    await run("produce", "--log", "orders/asia", "new");
    await run("produce", "--log", "orders/us", "more");
    const hasContent = async (log: string, text: string) =>
      (await run("consume", "--log", log)).stdout === text;
    await until(
      "the new log is copied",
      () => hasContent("copies/asia", "new\n"),
    );
    await until(
      "the new record of an existing log is copied",
      () => hasContent("copies/us", "of orders/us\nmore\n"),
    );
    mirror.kill("SIGTERM");
    const { code } = await mirror.output();
    assert.equal(code, 0);

    const overlapping = await run("copy", "--from", "*", "--to", "all/*");
    assert.match(overlapping.stderr, /the target also matches the pattern/);
    const missingWildcard = await run(
      "copy",
      "--from",
      "orders/*",
      "--to",
      "all",
    );
    assert.match(
      missingWildcard.stderr,
      /--from and --to must each contain exactly one \*/,
    );
  }));
