/** Tests the commands that lose the response to their change. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { TestCluster } from "../support/cluster.ts";

const WARNING = /earlier attempt .* may have made/;

/** A TCP proxy that can drop the response to a change. */
class LossyProxy {
  readonly #server = createServer((socket) => this.#relay(socket));
  readonly #sockets = new Set<Socket>();
  targetPort = 0;
  /** Called for each chunk from the agent. Once it is true, the connection is closed. */
  shouldDrop: (() => boolean) | undefined;

  async listen(): Promise<number> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    return (this.#server.address() as { port: number }).port;
  }

  #relay(client: Socket): void {
    const agent = connect(this.targetPort, "127.0.0.1");
    const close = () => [client, agent].forEach((it) => it.destroy());
    for (const socket of [client, agent]) {
      this.#sockets.add(socket.on("error", close).on("close", close));
    }
    client.pipe(agent);
    agent.on("data", (chunk) => {
      if (!this.shouldDrop?.()) return void client.write(chunk);
      this.shouldDrop = undefined;
      close();
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await once(this.#server.close(), "close");
  }
}

/** Starts a cluster behind a proxy, with a queue that has one job. */
async function startCluster() {
  await using stack = new AsyncDisposableStack();
  const proxy = stack.use(new LossyProxy());
  const port = await proxy.listen();
  const cluster = stack.use(
    await TestCluster.start({
      advertiseRpcAddress: { host: "127.0.0.1", port },
    }),
  );
  proxy.targetPort = Number(cluster.address.split(":")[1]);
  const run = (line: string) =>
    cluster.run(line.split(" "), { PROGLOG_ADDR: `127.0.0.1:${port}` });
  const runLosingResponse = (line: string) => {
    // The agent writes an audit line for a change before it responds.
    const lineCount = cluster.auditLineCount;
    proxy.shouldDrop = () => cluster.auditLineCount > lineCount;
    return run(line);
  };
  await run("queues set mail");
  await run("produce -t mail a");
  await run("queues schedule mail digest x --every 1d");
  const resources = stack.move();
  return {
    run,
    runLosingResponse,
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

Deno.test("a command warns if an attempt without a response may have made its change", async () => {
  await using cluster = await startCluster();
  const lines = [
    "queues pause mail",
    "queues schedule mail digest --delete",
    "topics set mail --retention-age 3d",
    "topics trim mail --before latest --yes",
  ];
  for (const line of lines) {
    const { code, err } = await cluster.runLosingResponse(line);
    assert.equal(code, 0, err);
    assert.match(err, WARNING, line);
    assert.doesNotMatch((await cluster.run(line)).err, WARNING, line);
  }
});

Deno.test("a command that fails without a response says that its change may have been made", async () => {
  await using cluster = await startCluster();
  await cluster.run("groups reset billing --topic mail --to earliest");
  const lines = [
    "groups reset billing --by 1 --yes",
    "groups delete billing --yes",
    "queues schedule mail digest --run",
  ];
  for (const line of lines) {
    const { code, err } = await cluster.runLosingResponse(line);
    assert.equal(code, 1, line);
    assert.match(err, /The change may have been made: check/, line);
  }
});

Deno.test("a change of several topics does not count one without a response as unchanged", async () => {
  await using cluster = await startCluster();
  for (const name of ["a", "b"]) await cluster.run(`topics create ${name}`);
  const { err } = await cluster.runLosingResponse("topics delete a b --yes");
  assert.match(
    err,
    /Stopped at a, .*may have changed.* 0 of 2 topics/,
  );
});
