/** Tests the commands whose request is repeated because its response was lost. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { TestCluster } from "../support/cluster.ts";

const WARNING = /an earlier attempt .* may have made the change/;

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

Deno.test("a command warns if an attempt without a response may have made its change", async () => {
  await using proxy = new LossyProxy();
  const port = await proxy.listen();
  await using cluster = await TestCluster.start({
    advertiseRpcAddress: { host: "127.0.0.1", port },
  });
  proxy.targetPort = Number(cluster.address.split(":")[1]);
  const run = async (line: string) => {
    const env = { PROGLOG_ADDR: `127.0.0.1:${port}` };
    const result = await cluster.run(line.split(" "), env);
    assert.equal(result.code, 0, result.err);
    return result;
  };
  await run("queues set mail");
  await run("produce -t mail a");
  await run("queues schedule mail digest x --every 1d");

  // The agent writes an audit line for a change before it responds.
  for (
    const line of [
      "queues pause mail",
      "queues schedule mail digest --delete",
      "topics set mail --retention-age 3d",
      "topics trim mail --before latest",
    ]
  ) {
    const lineCount = cluster.auditLineCount;
    proxy.shouldDrop = () => cluster.auditLineCount > lineCount;
    assert.match((await run(line)).err, WARNING, line);
    assert.doesNotMatch((await run(line)).err, WARNING, line);
  }
});
