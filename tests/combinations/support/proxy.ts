/** A TCP proxy on loopback whose connections a test can cut. */
import net, { type AddressInfo, type Socket } from "node:net";

/** Forwards connections from a free loopback port to a target port. */
export class Proxy {
  readonly #server: net.Server;
  readonly #sockets = new Set<Socket>();
  #isCut = false;

  /** Starts a proxy for a loopback port. */
  static async start(targetPort: number): Promise<Proxy> {
    const proxy = new Proxy(targetPort);
    await new Promise<void>((resolve) =>
      proxy.#server.listen(0, "127.0.0.1", resolve)
    );
    return proxy;
  }

  private constructor(port: number) {
    this.#server = net.createServer({ noDelay: true }, (client) => {
      if (this.#isCut) return void client.destroy();
      const target = net.connect({ host: "127.0.0.1", port, noDelay: true });
      for (const [from, to] of [[client, target], [target, client]]) {
        this.#sockets.add(from);
        from.on("error", () => to.destroy());
        from.on("close", () => this.#sockets.delete(from));
        from.pipe(to);
      }
    });
  }

  /** The address of the proxy, as "host:port". */
  get address(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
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
    await new Promise((resolve) => this.#server.close(resolve));
  }
}
