/**
 * Usage: `call_with_runtime_cas.ts CLIENT PORT...`. It calls each port of localhost with
 * a client that takes its CAs from the runtime.
 */
import { createResumableStore } from "../../../net/client/resumable.ts";
import {
  callCollector,
  callS3,
  toFailure,
} from "../../net/transport/tls/clients.ts";

const CLIENTS = {
  s3: (port) => {
    const NODE_EXTRA_CA_CERTS = Deno.env.get("NODE_EXTRA_CA_CERTS");
    return callS3(port, { NODE_EXTRA_CA_CERTS });
  },
  traces: (port) => callCollector(`https://localhost:${port}`),
  resumable: (port) => {
    const url = `https://localhost:${port}`;
    const store = createResumableStore({ url, token: "t", retryTimeoutMs: 1 });
    return toFailure(store.status("a"));
  },
};

const [client, ...ports] = Deno.args;
for (const port of ports) await CLIENTS[client](Number(port));
