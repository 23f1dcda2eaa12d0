/**
 * Requests over HTTP/1.1 to a random node, each on a connection of its own. Like a
 * load balancer, a machine leaves out the nodes that were unavailable.
 */
import { isProglogError } from "../../../../core/errors.ts";
import { PROTOCOL_HTTP1 } from "../../../../net/transport/types.ts";
import type { ClientMachine } from "../client_machine.ts";
import { RPC_PORT } from "../sim_sockets.ts";

const TIMEOUT_MS = 8_000;
const RESPONSE = /^HTTP\/1\.1 (\d+)[^\r]*((?:\r\n[^\r]+)*)\r\n\r\n([^]*)$/;

const utf8 = new TextEncoder();
const text = new TextDecoder();

/** An HTTP request with a body in ASCII. */
export interface SimHttpRequest {
  readonly subject: string;
  /** A token that replaces the certificate of the subject. */
  readonly token?: string | undefined;
  /** The node that receives the request. Defaults to a random one. */
  readonly host?: string;
  readonly method: string;
  readonly path: string;
  readonly contentType?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

/** A complete HTTP response. */
export interface SimHttpResponse {
  readonly status: number;
  /** The fields by their lower-case names. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/** Sends a request. Resolves to undefined if no complete response arrives in time. */
export async function sendHttp(
  machine: ClientMachine,
  request: SimHttpRequest,
): Promise<SimHttpResponse | undefined> {
  const { subject, token, method, path, contentType, body = "" } = request;
  const { world, random } = machine;
  const names = [...world.nodes.keys()];
  const others = names.filter((name) => !machine.failedHosts.has(name));
  if (others.length === 0) machine.failedHosts.clear();
  const host = request.host ?? random.pick(others.length > 0 ? others : names);
  const socket = await machine.connect(
    { host, port: RPC_PORT, protocol: PROTOCOL_HTTP1, subject, token },
  ).catch((error) => {
    if (!isProglogError(error, "unavailable")) throw error;
  });
  if (socket === undefined) return void machine.failedHosts.add(host);
  const fields = [`host: ${host}`, `content-length: ${body.length}`];
  if (contentType !== undefined) fields.push(`content-type: ${contentType}`);
  if (token !== undefined) fields.push(`authorization: Bearer ${token}`);
  for (const field of Object.entries(request.headers ?? {})) {
    fields.push(field.join(": "));
  }
  const head = [`${method} ${path} HTTP/1.1`, ...fields].join("\r\n");
  socket.write(utf8.encode(`${head}\r\n\r\n${body}`));
  const { promise, resolve } = Promise.withResolvers<
    SimHttpResponse | undefined
  >();
  const cancel = world.events.after(TIMEOUT_MS, () => resolve(undefined));
  let received = "";
  socket.on("data", (bytes) => {
    const response = parseResponse(received += text.decode(bytes));
    if (response !== undefined) resolve(response);
  });
  socket.on("error", () => resolve(undefined));
  socket.on("end", () => resolve(undefined));
  const response = await promise;
  cancel();
  if ((response?.status ?? 503) === 503) machine.failedHosts.add(host);
  socket.destroy();
  machine.addTrace(`got ${response?.status} from ${host} for ${path} ${body}`);
  return response;
}

/** Parses a response, or returns undefined if it is incomplete. */
function parseResponse(received: string): SimHttpResponse | undefined {
  const [, status, fields, rest] = RESPONSE.exec(received) ?? [];
  if (status === undefined) return undefined;
  const headers = Object.fromEntries(
    fields.matchAll(/\r\n([^:]+): *([^\r]*)/g)
      .map(([, name, value]) => [name.toLowerCase(), value]),
  );
  const isChunked = headers["transfer-encoding"] === "chunked";
  const isComplete = isChunked
    ? /(^|\r\n)0\r\n\r\n$/.test(rest)
    : rest.length >= Number(headers["content-length"] ?? 0);
  if (!isComplete) return undefined;
  // No body contains a line break, so every second line of a chunked one is data.
  const body = isChunked
    ? rest.split("\r\n").filter((_, n) => n % 2 === 1).join("")
    : rest;
  return { status: Number(status), headers, body };
}
