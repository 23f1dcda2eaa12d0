/**
 * Serves `GET /v1/key/LOG?key=KEY`, which returns the newest value of a key in
 * a compacted log. The key is in the query because log names contain "/", and
 * because clients and proxies normalize paths.
 */
import { assert } from "../../../core/assert.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { CountedMethod } from "../../protocol/grpc/call_times.ts";
import { type CallHooks, runCall } from "../../protocol/grpc/run_call.ts";
import { StatusError } from "../../protocol/grpc/status.ts";
import { sendResponse, textRoute } from "../../protocol/http/response.ts";
import type {
  HttpHead,
  HttpResponse,
  HttpRoute,
} from "../../protocol/http/types.ts";
import type { HeaderList } from "../../protocol/http2/types.ts";
import { CONSISTENCIES } from "../../rpc/log_messages.ts";
import type { Service } from "../../service/service.ts";
import type { GetRequest, GetResponse } from "../../service/types.ts";
import { ConnectCall } from "../connect/connect_call.ts";
import { SECURITY_HEADERS, sendError } from "../streams/headers.ts";
import { toHttpError } from "../streams/service_router.ts";

const KEYS_PATH = "/v1/key/";

/** The dependencies of the route under /v1/key. */
export interface KeyRouterOptions extends CallHooks {
  readonly service: Service;
  /** The gRPC methods, in whose metrics the requests are counted. */
  readonly methods: () => ReadonlyMap<string, CountedMethod>;
}

/** Returns the route of a lookup by key, or undefined for any other path. */
export function routeKeyLookup(
  head: HttpHead,
  options: KeyRouterOptions,
): HttpRoute | undefined {
  if (!head.path.startsWith(KEYS_PATH)) return undefined;
  if (head.method !== "GET" && head.method !== "HEAD") {
    return textRoute(405, "Method not allowed: use GET", [
      ["allow", "GET, HEAD"],
    ]);
  }
  return {
    bodyBytesMax: 0,
    handle: (_, response) => serveLookup(options, head, response),
  };
}

async function serveLookup(
  options: KeyRouterOptions,
  head: HttpHead,
  response: HttpResponse,
): Promise<void> {
  const method = options.methods().get("/log.v1.Log/Get");
  assert(method !== undefined, "The method Log.Get is not registered");
  const call = new ConnectCall(head, response, {
    deadlineMs: undefined,
    signal: response.signal,
    encoding: "proto",
  });
  try {
    await runCall(options, method, call, async () => {
      const { records } = options.service;
      sendValue(response, await records.get(call, parseRequest(head)));
    });
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    sendError(response, toHttpError(error));
  }
}

function sendValue(
  response: HttpResponse,
  { record, offset, appendTimeMs, partition, withheld }: GetResponse,
): void {
  const partitionHeaders: HeaderList = partition === undefined
    ? []
    : [["proglog-partition", `${partition}`]];
  const withheldHeaders: HeaderList = withheld === undefined
    ? []
    : [["proglog-withheld-count", `${withheld.count}`]];
  sendResponse(response, {
    status: 200,
    headers: [
      ["content-type", "application/octet-stream"],
      ["cache-control", "no-store"],
      ["proglog-offset", `${offset}`],
      ["proglog-append-time-ms", `${appendTimeMs}`],
      ...partitionHeaders,
      ...withheldHeaders,
      ...SECURITY_HEADERS,
    ],
    body: record.value,
  });
}

/** Parses the path and query of a lookup. Throws `invalid_argument`. */
function parseRequest({ path, query }: HttpHead): GetRequest {
  const parameters = new Map<string, string>();
  for (const parameter of query.split("&").filter((text) => text !== "")) {
    const [name = "", ...value] = parameter.split("=");
    // An unescaped "&" in a key must not select a different key.
    if ((name !== "key" && name !== "consistency") || parameters.has(name)) {
      throw invalidQueryError(
        'it takes "key" and "consistency", once each; percent-encode the key',
      );
    }
    parameters.set(name, value.join("="));
  }
  const key = parameters.get("key");
  if (key === undefined) throw invalidQueryError('it has no "key"');
  const level = parameters.get("consistency") ?? "linearizable";
  const consistency = CONSISTENCIES.find((known) => known === level);
  if (consistency === undefined) {
    throw invalidQueryError(
      `"consistency" must be one of ${CONSISTENCIES.join(", ")}`,
    );
  }
  return {
    log: new TextDecoder().decode(percentDecode(path.slice(KEYS_PATH.length))),
    key: percentDecode(key.replaceAll("+", " ")),
    consistency,
  };
}

/**
 * Decodes percent-encoded bytes, which need not be UTF-8. Each other character
 * of a request target stands for one byte.
 */
function percentDecode(text: string): Uint8Array {
  if (/%(?![\da-f]{2})/i.test(text)) {
    throw invalidQueryError('write a "%" in a key as "%25"');
  }
  const decoded = text.replace(
    /%([\da-f]{2})/gi,
    (_, hex: string) => String.fromCharCode(parseInt(hex, 16)),
  );
  return Uint8Array.from(decoded, (character) => character.charCodeAt(0));
}

function invalidQueryError(reason: string): ProglogError {
  return new ProglogError("invalid_argument", `Invalid query: ${reason}`);
}
