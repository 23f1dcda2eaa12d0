/** Sends one request in each protocol and form, and reduces its response to a status. */
import {
  type DescMethod,
  fromJson,
  type JsonValue,
  toBinary,
} from "@bufbuild/protobuf";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { isProglogError } from "../../../../core/errors.ts";
import {
  STATUS,
  StatusError,
  statusName,
} from "../../../../net/protocol/grpc/status.ts";
import type { HeaderList } from "../../../../net/protocol/http2/types.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { toMessageVersion } from "../../../../net/protocol/kafka/header.ts";
import { MessageReader } from "../../../../net/protocol/kafka/message_reader.ts";
import type { Api } from "../../../../net/protocol/kafka/schema.ts";
import { methodPath } from "../../../../net/rpc/protobuf.ts";
import { encodeRequest } from "../../../support/kafka_client.ts";
import { type AccessNode, type Subject, toPeer } from "./cluster.ts";
import { getNamingVersion } from "../../../support/kafka_versions.ts";

/** The result of a request. */
export interface Result {
  /** "OK", or the name of a gRPC status, an HTTP status or a Kafka error. */
  readonly status: string;
  /** The response, decoded as text. */
  readonly body: string;
}

/** One way to send a request. */
export interface Form {
  readonly name: string;
  /** Whether the request goes to a follower, which may forward it. */
  readonly isForFollower?: boolean;
  send(node: AccessNode, subject: Subject): Promise<Result>;
}

/** A request in all forms that its protocol has. */
export interface Request {
  /** The name of the operation in the product's route table. */
  readonly route: string;
  readonly forms: readonly Form[];
}

/** The content types of Connect, gRPC-Web and JSON, by the kind of method. */
export const CONTENT_TYPES = {
  unary: ["application/json", "application/proto"],
  server_streaming: [
    "application/json",
    "application/connect+json",
    "application/connect+proto",
  ],
  web: [
    "application/grpc-web",
    "application/grpc-web+proto",
    "application/grpc-web-text",
    "application/grpc-web-text+proto",
  ],
} as const;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Returns a call of a method, as gRPC and in each of its forms over HTTP. */
export function rpc(method: DescMethod, json: JsonValue = {}): Request {
  const route = methodPath(method);
  const message = toBinary(method.input, fromJson(method.input, json));
  const send: Form["send"] = (node, subject) =>
    sendGrpc(node, subject, { method, message });
  const types = method.methodKind === "bidi_streaming"
    ? []
    : [...CONTENT_TYPES[method.methodKind], ...CONTENT_TYPES.web];
  const httpForms = types.map((type): Form => {
    const body = encodeBody(type, { message, json });
    const headers: HeaderList = [["content-type", type]];
    const request = { method: "POST", path: route, headers, body };
    return {
      name: type,
      send: async (node, subject) =>
        parseRpcResponse(type, await sendHttp(node, subject, request)),
    };
  });
  const forms = [
    { name: "gRPC", send },
    { name: "gRPC to a follower", isForFollower: true, send },
    ...httpForms,
  ];
  return { route, forms };
}

/** Sends a gRPC request. A bidirectional call ends at its first response. */
async function sendGrpc(
  node: AccessNode,
  subject: Subject,
  { method, message }: { method: DescMethod; message: Uint8Array },
): Promise<Result> {
  const client = node.grpcClient(subject);
  const path = methodPath(method);
  const responses: Uint8Array[] = [];
  let status = "OK";
  try {
    if (method.methodKind === "unary") {
      responses.push(await client.unary(path, message));
    } else if (method.methodKind === "server_streaming") {
      const stream = client.serverStream(path, message);
      for await (const response of stream) responses.push(response);
    } else {
      const call = client.bidi(path);
      call.requests.send(message);
      for await (const response of call.responses) {
        responses.push(response);
        break;
      }
    }
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    status = statusName(error.code);
  }
  return { status, body: decoder.decode(concatBytes(responses)) };
}

function encodeBody(
  type: string,
  { message, json }: { message: Uint8Array; json: JsonValue },
): Uint8Array {
  const bytes = type.endsWith("json")
    ? encoder.encode(JSON.stringify(json))
    : message;
  if (!/connect|grpc-web/.test(type)) return bytes;
  const envelope = concatBytes([new Uint8Array(5), bytes]);
  new DataView(envelope.buffer).setUint32(1, bytes.length);
  return type.includes("text") ? encoder.encode(envelope.toBase64()) : envelope;
}

function parseRpcResponse(type: string, response: HttpResult): Result {
  const body = type.includes("text")
    ? response.body.split(/(?<==)(?!=)/).map(atob).join("")
    : response.body;
  if (type.includes("grpc-web")) {
    const code = Number(/grpc-status: ?(\d+)/.exec(body)?.[1]);
    return { status: statusName(code), body };
  }
  const code = /"code":"(\w+)"/.exec(body)?.[1].toUpperCase();
  if (code !== undefined && code in STATUS) return { status: code, body };
  return { status: response.status === 200 ? "OK" : body, body };
}

/** Returns a request to one of the plain HTTP routes. */
export function http(
  method: string,
  url: string,
  { body = "", ...headers }: Record<string, string> = {},
): Request {
  const [path, query] = url.split("?");
  const send: Form["send"] = async (node, subject) => {
    const response = await sendHttp(node, subject, {
      method,
      path,
      query,
      headers: Object.entries(headers),
      body: encoder.encode(body),
    });
    const status = response.status < 300 ? "OK" : `HTTP ${response.status}`;
    return { status, body: response.body };
  };
  return {
    route: toHttpRoute(method, path),
    forms: [
      { name: "HTTP", send },
      { name: "HTTP to a follower", isForFollower: true, send },
    ],
  };
}

/** Returns the name of an HTTP route, such as "GET /v1/key/NAME". */
export function toHttpRoute(method: string, path: string): string {
  return `${method} ${path.replace(/(?<=^\/v1\/\w+\/)[^:]+/, "NAME")}`;
}

interface HttpResult {
  status: number;
  headers: HeaderList;
  body: string;
}

/** Runs the route of an HTTP request. An event stream ends at its first event. */
export async function sendHttp(
  node: AccessNode,
  subject: Subject,
  { body = new Uint8Array(), ...head }: {
    method: string;
    path: string;
    query?: string;
    headers?: HeaderList;
    body?: Uint8Array;
  },
): Promise<HttpResult> {
  const result: HttpResult = { status: 0, headers: [], body: "" };
  const closed = new AbortController();
  const end = () => void (response.isClosed = true);
  const response = {
    isClosed: false,
    isStarted: false,
    signal: closed.signal,
    start(status: number, headers: HeaderList) {
      response.isStarted = true;
      Object.assign(result, { status, headers });
    },
    write(bytes: Uint8Array) {
      result.body += decoder.decode(bytes);
      if (result.body.includes("event: ")) {
        end();
        queueMicrotask(() =>
          closed.abort(new StatusError(STATUS.CANCELLED, ""))
        );
      }
      return true;
    },
    hasCapacity: () => true,
    drained: () => Promise.resolve(),
    end,
  };
  const { query = "", headers = [] } = head;
  await node.routeHttp({ ...head, query, headers, peer: toPeer(subject) })
    .handle(body, response);
  return result;
}

/** Returns a Kafka request, in the newest and the oldest of some versions. */
export function kafka(
  api: Api,
  fields: unknown,
  { versionMin = api.versionMin, versionMax = getNamingVersion(api) } = {},
): Request {
  const forms = [...new Set([versionMax, versionMin])].map((version): Form => ({
    name: `version ${version}`,
    send: (node, subject) => sendKafka(node, subject, { api, version, fields }),
  }));
  return { route: `Kafka ${api.name}`, forms };
}

/** Sends a Kafka request. Its status is the first error code in the response. */
async function sendKafka(
  node: AccessNode,
  subject: Subject,
  { api, version, fields }: { api: Api; version: number; fields: unknown },
): Promise<Result> {
  let chunks: readonly Uint8Array[];
  try {
    const session = node.openKafkaSession(subject);
    const received = encodeRequest(api, { version }, fields);
    const throttle = session.throttle({ received, sizeBytes: received.length });
    if (throttle !== undefined) await node.sleep(throttle.getRemainingMs());
    chunks = await session.handle(received, new AbortController().signal);
  } catch (error) {
    // The server closes the connection.
    if (!isProglogError(error)) throw error;
    return { status: error.code.toUpperCase(), body: "" };
  }
  const reader = new MessageReader(
    concatBytes(chunks),
    toMessageVersion(api, version),
  );
  reader.int32();
  reader.skipTaggedFields();
  const body = JSON.stringify(api.response.read(reader), (_, value) => {
    if (value instanceof Uint8Array) return decoder.decode(value);
    return typeof value === "bigint" ? `${value}` : value;
  });
  const code = Number(/"errorCode":(-?[1-9]\d*)/.exec(body)?.[1]);
  const [status = "OK"] =
    Object.entries(KAFKA_ERROR).find(([, value]) => value === code) ?? [];
  return { status, body };
}
