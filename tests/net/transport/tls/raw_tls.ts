/**
 * A minimal TLS 1.3 server and client (RFC 8446) that present any bytes as their
 * certificates and sign with any P-256 key. Real implementations refuse to do that.
 * They verify nothing, and use only X25519 and AES-128-GCM.
 */
import { Buffer } from "node:buffer";
import * as crypto from "node:crypto";
import { once } from "node:events";
import net from "node:net";

/** The certificates that an endpoint presents, and the key with which it signs. */
export interface Credentials {
  readonly chain: readonly Uint8Array[];
  readonly key: crypto.KeyObject;
}

const RECORD = { changeCipher: 20, alert: 21, handshake: 22, data: 23 };
const MESSAGE = {
  clientHello: 1,
  serverHello: 2,
  extensions: 8,
  certificate: 11,
  certificateVerify: 15,
  finished: 20,
};
const EXTENSION = { groups: 10, schemes: 13, alpn: 16, versions: 43, key: 51 };
const [TLS_1_2, TLS_1_3, AES_128_GCM] = [0x0303, 0x0304, 0x1301];
const [X25519, ECDSA_P256] = [0x001d, 0x0403];
const X25519_SPKI_PREFIX = Buffer.from("302a300506032b656e032100", "hex");
const EMPTY = Buffer.alloc(0);

const u16 = (value: number) => Buffer.of(value >> 8, value & 0xff);
const sha256 = (bytes) => crypto.createHash("sha256").update(bytes).digest();
const hmac = (key, bytes) =>
  crypto.createHmac("sha256", key).update(bytes).digest();

/** Concatenates parts behind their length, which has `lengthBytes` bytes. */
function vector(lengthBytes: number, ...parts: Uint8Array[]): Buffer {
  const bytes = Buffer.concat([Buffer.alloc(lengthBytes), ...parts]);
  bytes.writeUIntBE(bytes.length - lengthBytes, 0, lengthBytes);
  return bytes;
}

function extension(type: number, ...parts: Uint8Array[]): Buffer {
  return Buffer.concat([u16(type), vector(2, ...parts)]);
}

function alpn(protocol: Uint8Array | undefined): Buffer {
  if (protocol === undefined) return EMPTY;
  return extension(EXTENSION.alpn, vector(2, vector(1, protocol)));
}

/** HKDF-Expand-Label, for at most 32 bytes. */
function expand(secret, label: string, context = EMPTY, length = 32): Buffer {
  const name = vector(1, Buffer.from(`tls13 ${label}`));
  const info = [u16(length), name, vector(1, context), Buffer.of(1)];
  return hmac(secret, Buffer.concat(info)).subarray(0, length);
}

/** Returns the next secret of the key schedule. */
function advance(secret: Buffer, input: Uint8Array): Buffer {
  return hmac(expand(secret, "derived", sha256(EMPTY)), input);
}

/** Returns the session ID and the extensions of a ClientHello or a ServerHello. */
function parseHello(message: Buffer) {
  let at = 38; // The header, the version and the random bytes.
  const take = (lengthBytes: number) => {
    const start = at + lengthBytes;
    at = start + message.readUIntBE(at, lengthBytes);
    return message.subarray(start, at);
  };
  const sessionId = take(1);
  if (message[0] === MESSAGE.clientHello) [2, 1].forEach(take);
  else at += 3;
  const extensions = new Map<number, Buffer>();
  for (at += 2; at < message.length;) {
    const type = message.readUInt16BE(at);
    at += 2;
    extensions.set(type, take(2));
  }
  return { sessionId, extensions };
}

/** The keys of one direction of a connection. */
class Keys {
  #sequence = 0;
  constructor(readonly secret: Buffer) {}

  /** Returns the arguments of the cipher for the next record. */
  next(): ["aes-128-gcm", Buffer, Buffer] {
    const nonce = expand(this.secret, "iv", EMPTY, 12);
    nonce[11] ^= this.#sequence++;
    return ["aes-128-gcm", expand(this.secret, "key", EMPTY, 16), nonce];
  }
}

/** One end of a connection: the records, the transcript and the key schedule. */
class Session {
  readonly #socket: net.Socket;
  readonly #chunks: AsyncIterator<Buffer>;
  readonly #keyPair = crypto.generateKeyPairSync("x25519");
  #input = EMPTY;
  #handshakeInput = EMPTY;
  #transcript = EMPTY;
  #secret = hmac(Buffer.alloc(32), Buffer.alloc(32));
  readKeys: Keys | undefined;
  writeKeys: Keys | undefined;

  constructor(socket: net.Socket) {
    this.#socket = socket.setNoDelay(true);
    this.#chunks = socket[Symbol.asyncIterator]();
  }

  get keyShare(): Buffer {
    const der = this.#keyPair.publicKey.export({ format: "der", type: "spki" });
    return Buffer.concat([u16(X25519), vector(2, der.subarray(-32))]);
  }

  /** Derives the keys of the handshake from the other end's X25519 key. */
  agree(share: Buffer) {
    const key = Buffer.concat([X25519_SPKI_PREFIX, share]);
    const shared = crypto.diffieHellman({
      privateKey: this.#keyPair.privateKey,
      publicKey: crypto.createPublicKey({ key, format: "der", type: "spki" }),
    });
    return this.#deriveKeys(shared, "hs");
  }

  deriveApplicationKeys() {
    return this.#deriveKeys(Buffer.alloc(32), "ap");
  }

  #deriveKeys(input: Uint8Array, phase: string) {
    this.#secret = advance(this.#secret, input);
    const hash = sha256(this.#transcript);
    const derive = (side: string) =>
      new Keys(expand(this.#secret, `${side} ${phase} traffic`, hash));
    return { client: derive("c"), server: derive("s") };
  }

  send(type: number, ...parts: Uint8Array[]): void {
    const message = Buffer.concat([Buffer.of(type), vector(3, ...parts)]);
    this.#transcript = Buffer.concat([this.#transcript, message]);
    this.write(RECORD.handshake, message);
  }

  /** Sends Certificate, CertificateVerify and Finished. */
  authenticate(side: "client" | "server", { chain, key }: Credentials): void {
    const entries = chain.flatMap((der) => [vector(3, der), vector(2)]);
    this.send(MESSAGE.certificate, vector(1), vector(3, ...entries));
    const context = `${" ".repeat(64)}TLS 1.3, ${side} CertificateVerify\0`;
    const signed = [Buffer.from(context), sha256(this.#transcript)];
    const signature = crypto.sign("sha256", Buffer.concat(signed), key);
    this.send(MESSAGE.certificateVerify, u16(ECDSA_P256), vector(2, signature));
    const finishedKey = expand(this.writeKeys!.secret, "finished");
    this.send(MESSAGE.finished, hmac(finishedKey, sha256(this.#transcript)));
  }

  write(type: number, content: Uint8Array): void {
    const header = (type: number, length: number) =>
      Buffer.concat([Buffer.of(type), u16(TLS_1_2), u16(length)]);
    if (this.writeKeys === undefined) {
      this.#socket.write(
        Buffer.concat([header(type, content.length), content]),
      );
      return;
    }
    const outer = header(RECORD.data, content.length + 17);
    const cipher = crypto.createCipheriv(...this.writeKeys.next());
    cipher.setAAD(outer);
    const body = cipher.update(Buffer.concat([content, Buffer.of(type)]));
    const rest = cipher.final();
    this.#socket.write(Buffer.concat([outer, body, rest, cipher.getAuthTag()]));
  }

  /** Reads handshake messages up to one of a type. Returns undefined at the end. */
  async receive(type: number): Promise<Buffer | undefined> {
    for (;;) {
      const input = this.#handshakeInput;
      const size = input.length < 4 ? Infinity : 4 + input.readUIntBE(1, 3);
      if (input.length < size) {
        const record = await this.read();
        if (record?.type !== RECORD.handshake) return undefined;
        this.#handshakeInput = Buffer.concat([input, record.content]);
        continue;
      }
      const message = input.subarray(0, size);
      this.#handshakeInput = input.subarray(size);
      this.#transcript = Buffer.concat([this.#transcript, message]);
      if (message[0] === type) return message;
    }
  }

  /** Reads a record. Returns undefined if the connection has ended. */
  async read(): Promise<{ type: number; content: Buffer } | undefined> {
    const header = await this.#take(5);
    const body = header && await this.#take(header.readUInt16BE(3));
    if (body === undefined) return undefined;
    if (header[0] === RECORD.changeCipher) return this.read();
    if (header[0] !== RECORD.data) return { type: header[0], content: body };
    const decipher = crypto.createDecipheriv(...this.readKeys!.next());
    decipher.setAAD(header).setAuthTag(body.subarray(-16));
    const start = decipher.update(body.subarray(0, -16));
    const plain = Buffer.concat([start, decipher.final()]);
    return { type: plain.at(-1)!, content: plain.subarray(0, -1) };
  }

  async #take(count: number): Promise<Buffer | undefined> {
    while (this.#input.length < count) {
      // A reset ends the input like a close.
      const { value } = await this.#chunks.next().catch(() => ({}));
      if (value === undefined) return undefined;
      this.#input = Buffer.concat([this.#input, value]);
    }
    const bytes = this.#input.subarray(0, count);
    this.#input = this.#input.subarray(count);
    return bytes;
  }
}

function encodeHello(sessionId: Uint8Array, ...rest: Uint8Array[]): Buffer {
  const start = [u16(TLS_1_2), crypto.randomBytes(32), vector(1, sessionId)];
  return Buffer.concat([...start, ...rest]);
}

/** Returns the X25519 key in the key shares of a ClientHello. */
function findKeyShare(shares: Buffer): Buffer {
  let at = 2;
  while (shares.readUInt16BE(at) !== X25519) {
    at += 4 + shares.readUInt16BE(at + 2);
  }
  return shares.subarray(at + 4, at + 36);
}

/** Runs the server's handshake, and returns the first data that the client sends. */
async function serve(session: Session, credentials: Credentials) {
  const hello = await session.receive(MESSAGE.clientHello);
  if (hello === undefined) return undefined;
  const { sessionId, extensions } = parseHello(hello);
  const selected = vector(
    2,
    extension(EXTENSION.versions, u16(TLS_1_3)),
    extension(EXTENSION.key, session.keyShare),
  );
  session.send(
    MESSAGE.serverHello,
    encodeHello(sessionId, u16(AES_128_GCM), Buffer.of(0), selected),
  );
  const keys = session.agree(findKeyShare(extensions.get(EXTENSION.key)!));
  [session.readKeys, session.writeKeys] = [keys.client, keys.server];
  const offered = extensions.get(EXTENSION.alpn);
  const protocol = offered?.subarray(3, 3 + offered[2]);
  session.send(MESSAGE.extensions, vector(2, alpn(protocol)));
  session.authenticate("server", credentials);
  const { client, server } = session.deriveApplicationKeys();
  if (await session.receive(MESSAGE.finished) === undefined) return undefined;
  [session.readKeys, session.writeKeys] = [client, server];
  const record = await session.read();
  return record?.type === RECORD.data ? record.content : undefined;
}

/**
 * Starts a server on loopback. It closes each connection after the first data, with a
 * response that an HTTP client does not retry.
 */
export async function startRawServer(credentials: Credentials) {
  const connections: Promise<Buffer | undefined>[] = [];
  const server = net.createServer((socket) => {
    const session = new Session(socket.on("error", () => undefined));
    connections.push(
      serve(session, credentials).then((data) => {
        const response = "HTTP/1.1 400 No\r\ncontent-length: 0\r\n\r\n";
        if (data) session.write(RECORD.data, Buffer.from(response));
        return data;
      }).finally(() => socket.destroySoon()),
    );
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    port: (server.address() as net.AddressInfo).port,
    /** Waits for all connections to end, and returns the data that each has sent. */
    async close(): Promise<(Buffer | undefined)[]> {
      await new Promise((resolve) => server.close(resolve));
      return Promise.all(connections);
    },
  };
}

/** Connects to a port on loopback, sends one byte, and waits until the server closes. */
export async function runRawClient(
  { port, protocol }: { port: number; protocol: string | undefined },
  credentials: Credentials,
): Promise<void> {
  const socket = net.connect(port, "127.0.0.1").on("error", () => undefined);
  const session = new Session(socket);
  const offered = vector(
    2,
    extension(EXTENSION.versions, vector(1, u16(TLS_1_3))),
    extension(EXTENSION.groups, vector(2, u16(X25519))),
    extension(EXTENSION.schemes, vector(2, u16(ECDSA_P256))),
    extension(EXTENSION.key, vector(2, session.keyShare)),
    alpn(protocol === undefined ? undefined : Buffer.from(protocol)),
  );
  const suites = vector(2, u16(AES_128_GCM));
  session.send(
    MESSAGE.clientHello,
    encodeHello(EMPTY, suites, vector(1, Buffer.of(0)), offered),
  );
  const { extensions } = parseHello(await session.receive(MESSAGE.serverHello));
  const keys = session.agree(extensions.get(EXTENSION.key)!.subarray(4));
  [session.readKeys, session.writeKeys] = [keys.server, keys.client];
  await session.receive(MESSAGE.finished);
  const { client, server } = session.deriveApplicationKeys();
  session.authenticate("client", credentials);
  [session.readKeys, session.writeKeys] = [server, client];
  session.write(RECORD.data, Buffer.from("x"));
  while (await session.read() !== undefined);
  socket.destroy();
}
