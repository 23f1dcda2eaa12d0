/** A TCP connection in the middle of which a test stands: it can hold up what clients send. */
import net, { type AddressInfo, type Socket } from "node:net";

export class Relay {
  /** What clients opened, in order. */
  readonly clients: Socket[] = [];
  /** A client has sent its first bytes. */
  readonly arrived: Promise<void>;
  readonly #server: net.Server;
  readonly #sockets = new Set<Socket>();
  readonly #released = Promise.withResolvers<void>();

  /** Holds everything up until `release`. */
  static async start(toPort: number, port = 0): Promise<Relay> {
    const relay = new Relay(toPort);
    await new Promise<void>((done) =>
      relay.#server.listen(port, "127.0.0.1", done)
    );
    return relay;
  }

  private constructor(toPort: number) {
    const arrived = Promise.withResolvers<void>();
    this.arrived = arrived.promise;
    this.#server = net.createServer((client) => {
      const far = net.connect({ host: "127.0.0.1", port: toPort });
      for (const socket of [client, far]) {
        this.#sockets.add(socket.on("error", () => undefined));
      }
      this.clients.push(client);
      client.once("readable", async () => {
        arrived.resolve();
        await this.#released.promise;
        client.pipe(far).pipe(client);
      });
    });
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  release(): void {
    this.#released.resolve();
  }

  /** Hands on nothing more, either way. */
  hold(): void {
    for (const socket of this.#sockets) socket.unpipe().pause();
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await new Promise((done) => this.#server.close(done));
  }
}
