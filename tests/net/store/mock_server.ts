/** A scripted HTTP server on loopback that stands in for S3 or for STS. */
import { once } from "node:events";
import * as http from "node:http";
import * as https from "node:https";
import type { AddressInfo } from "node:net";
import {
  type ObjectStoreOptions,
  openObjectStore,
} from "../../../net/store/open.ts";

export const STATIC_KEYS = {
  AWS_ACCESS_KEY_ID: "key-id",
  AWS_SECRET_ACCESS_KEY: "secret/key+1",
};

/** A request that the server has received completely. */
export interface ReceivedRequest {
  readonly method: string | undefined;
  readonly url: URL;
  readonly headers: http.IncomingHttpHeaders;
  readonly body: string;
}

export type Handler = (
  response: http.ServerResponse,
  request: ReceivedRequest,
) => void;

/** Returns a handler that sends a complete response. */
export function respond(status: number, body = "", headers = {}): Handler {
  return (response) => void response.writeHead(status, headers).end(body);
}

/** Returns a handler that sends an error in the format of S3 and STS. */
export function respondError(status: number, code: string, message = "") {
  const fields = `<Code>${code}</Code><Message>${message}</Message>`;
  return respond(status, `<Error>${fields}</Error>`);
}

/** Starts a server. It uses its handlers in order, and repeats the last one. */
export async function startMock(tls?: https.ServerOptions) {
  const requests: ReceivedRequest[] = [];
  let handlers = [respond(200)];
  const server = tls ? https.createServer(tls) : http.createServer();
  server.on("request", (request, response) => {
    let body = "";
    request.on("data", (chunk: Uint8Array) => body += chunk);
    request.on("end", () => {
      const { method, headers } = request;
      const received = {
        method,
        url: new URL(url + request.url),
        headers,
        body,
      };
      requests.push(received);
      const handler = handlers.length > 1 ? handlers.shift() : handlers[0];
      handler?.(response, received);
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const url = `${tls ? "https" : "http"}://127.0.0.1:${port}`;
  return {
    url,
    server,
    requests,
    /** Replaces the handlers, and forgets the received requests. */
    script(...next: Handler[]) {
      handlers = next;
      requests.length = 0;
    },
    async [Symbol.asyncDispose]() {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}

/** Opens s3://bucket/root at a mock. Its retries have no delay. */
export function openMockStore(
  endpoint: string,
  env: Record<string, string> = STATIC_KEYS,
  options: Partial<ObjectStoreOptions> = {},
) {
  const address = { url: "s3://bucket/root", endpoint, region: "" };
  const store = openObjectStore(address, {
    // No test may reach the real address of a metadata service.
    getEnv: (name) =>
      ({ AWS_EC2_METADATA_SERVICE_ENDPOINT: endpoint, ...env })[name],
    ecsAgentOrigin: endpoint,
    scheduler: {
      after(delayMs, callback) {
        const isBackoff = delayMs <= 1000;
        const timer = setTimeout(callback, isBackoff ? 0 : delayMs);
        return () => clearTimeout(timer);
      },
    },
    ...options,
  });
  return Object.assign(store, { [Symbol.dispose]: () => store.close() });
}
