/** A TCP proxy on loopback whose connections a test can cut. */
import net, { type AddressInfo, type Socket } from "node:net";

/** Forwards connections from free loopback ports to target ports. */
export class Proxy {
  readonly #servers: net.Server[] = [];
  readonly #sockets = new Set<Socket>();
  #isCut = false;

  /** Starts forwarding to a loopback port, and returns the proxy's port for it. */
  async forward(port: number): Promise<number> {
    const server = net.createServer({ noDelay: true }, (client) => {
      if (this.#isCut) return void client.destroy();
      const target = net.connect({ host: "127.0.0.1", port, noDelay: true });
      for (const [from, to] of [[client, target], [target, client]]) {
        this.#sockets.add(from);
        from.on("error", () => to.destroy());
        from.on("close", () => this.#sockets.delete(from));
        from.pipe(to);
      }
    });
    this.#servers.push(server);
    await new Promise<void>((resolve) =>
      server.listen(0, "127.0.0.1", resolve)
    );
    return (server.address() as AddressInfo).port;
  }

  /** Closes all connections and rejects new ones until `resume()` is called. */
  cut(): void {
    this.#isCut = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Accepts connections again. */
  resume(): void {
    this.#isCut = false;
  }

  /** Closes all connections and stops listening. */
  async close(): Promise<void> {
    this.cut();
    for (const server of this.#servers) {
      await new Promise((resolve) => server.close(resolve));
    }
  }
}
