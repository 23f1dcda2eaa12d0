/** A connection to a broker on loopback, with one request in flight at a time. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { int, Reader } from "./bytes.ts";
import { Codec, type Message, type Schemas } from "./codec.ts";

/** The result of a request if the broker closes the connection. */
export const CLOSED = Object.freeze({ errorCode: "closed" });

/** The deadline of every wait. It only detects a hang. */
export const HANG_TIMEOUT_MS = 60_000;

const CLIENT_ID = Buffer.from("differential");

/** A client's certificate and key, and the CAs that it trusts, as PEM. */
export type ClientTls = Deno.TlsCertifiedKeyPem & { caCerts: string[] };

/** A connection that opens on first use, and again after it has closed. */
export class Connection implements Disposable {
  readonly #schemas: Schemas;
  readonly #port: number;
  readonly #tls: ClientTls | undefined;
  #socket: Deno.Conn | undefined;
  #correlationId = 0;

  constructor(schemas: Schemas, port: number, tls?: ClientTls) {
    this.#schemas = schemas;
    this.#port = port;
    this.#tls = tls;
  }

  /** Sends a request, and returns its response or `CLOSED`. */
  async send(api: string, version: number, body: Message): Promise<Message> {
    const request = new Codec(this.#schemas, `${api}Request`, version);
    const frame = await this.#exchange(
      Buffer.concat([
        int(2, request.schema.apiKey!),
        int(2, version),
        int(4, ++this.#correlationId),
        int(2, CLIENT_ID.length),
        CLIENT_ID,
        ...request.isFlexible ? [int(1, 0)] : [],
        request.encode(body),
      ]),
      { hasResponse: body.acks !== 0 },
    );
    if (frame === undefined) {
      this[Symbol.dispose]();
      return CLOSED;
    }
    if (body.acks === 0) {
      // The next request shows whether the broker has closed the connection.
      return { errorCode: (await this.send("ApiVersions", 0, {})).errorCode };
    }
    const reader = new Reader(frame);
    assert.equal(reader.int(4), this.#correlationId);
    if (request.isFlexible && api !== "ApiVersions") {
      assert.equal(reader.int(1), 0);
    }
    const response = new Codec(this.#schemas, `${api}Response`, version).decode(
      reader,
    );
    assert.equal(reader.remaining, 0, "The response has trailing bytes");
    return response;
  }

  [Symbol.dispose](): void {
    this.#socket?.close();
    this.#socket = undefined;
  }

  async #exchange(
    request: Buffer,
    { hasResponse }: { readonly hasResponse: boolean },
  ): Promise<Buffer | undefined> {
    const address = { hostname: "127.0.0.1", port: this.#port };
    const socket = this.#socket ??= this.#tls
      ? await Deno.connectTls({ ...address, ...this.#tls })
      : await Deno.connect(address);
    const timer = setTimeout(() => this[Symbol.dispose](), HANG_TIMEOUT_MS);
    try {
      let rest = Buffer.concat([int(4, request.length), request]);
      while (rest.length > 0) rest = rest.subarray(await socket.write(rest));
      if (!hasResponse) return Buffer.alloc(0);
      const size = await readFully(socket, 4);
      return size && await readFully(socket, size.readInt32BE());
    } catch (error) {
      if (
        error instanceof Deno.errors.ConnectionReset ||
        error instanceof Deno.errors.BrokenPipe
      ) return undefined;
      throw new Error("The broker did not respond", { cause: error });
    } finally {
      clearTimeout(timer);
    }
  }
}

async function readFully(
  socket: Deno.Conn,
  size: number,
): Promise<Buffer | undefined> {
  const bytes = Buffer.alloc(size);
  for (let filled = 0; filled < size;) {
    const count = await socket.read(bytes.subarray(filled));
    if (count === null) return undefined;
    filled += count;
  }
  return bytes;
}
