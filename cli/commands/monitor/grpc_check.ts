/**
 * The `doctor` check that a stock gRPC client can reach the agents. The proglog
 * client has its own HTTP/2 implementation and ignores proxy variables, so it
 * can succeed where an application's gRPC library fails.
 *
 * This is the only module that imports `@grpc/grpc-js`, and it does so on
 * demand.
 */
import { Buffer } from "node:buffer";
import type { Socket } from "node:net";
import type { ChannelCredentials } from "@grpc/grpc-js";
import { isProglogError } from "../../../core/errors.ts";
import { loadCredentials } from "../../../net/client/credentials.ts";
import { readBytes } from "../../../net/os/files.ts";
import { getEnv } from "../../../net/os/process.ts";
import { TlsClient } from "../../../net/transport/tls_client.ts";
import { PROTOCOL_GRPC } from "../../../net/transport/types.ts";
import type { ClientOptions } from "../../options/options.ts";
import type { ClusterSnapshot } from "../../shared/cluster_snapshot.ts";
import { withClient } from "../../shared/connection.ts";
import type { Diagnosis } from "./diagnoses.ts";
import { type Endpoint, requireEndpoint } from "../../../core/address.ts";

/**
 * A unary method with an empty request, which any authenticated client may
 * call.
 */
const PROBE_METHOD = "/log.v1.Log/GetServers";
/** Maximum time to wait for the response to a probe. */
const PROBE_TIMEOUT_MS = 5_000;
/**
 * The variables from which gRPC libraries take a proxy, in order of precedence.
 */
const PROXY_VARIABLES = ["grpc_proxy", "https_proxy", "http_proxy"];

/**
 * How a probe connects: "default" honors the proxy variables, and "direct"
 * bypasses the proxy.
 */
type ProxyMode = "default" | "direct";

/**
 * Calls each configured address with grpc-js, using the user's certificates and
 * proxy variables. An address that the proglog client cannot reach either is
 * left out, because that failure is not specific to gRPC libraries.
 */
export async function checkStockGrpcClient(
  options: ClientOptions,
  { nodes }: Pick<ClusterSnapshot, "nodes">,
): Promise<Diagnosis[]> {
  const timeoutMs = Math.min(options.timeoutMs, PROBE_TIMEOUT_MS);
  const silent = new Set(
    nodes.filter(({ status }) => status === undefined).map((it) => it.address),
  );
  const diagnoses = await Promise.all(
    options.addrs.filter((address) => !silent.has(address)).map((address) =>
      checkAddress(address, { ...options, timeoutMs })
    ),
  );
  return diagnoses.filter((diagnosis) => diagnosis !== undefined);
}

async function checkAddress(
  address: string,
  options: ClientOptions,
): Promise<Diagnosis | undefined> {
  const subject = "a stock gRPC client (grpc-js)";
  const failure = await probe(address, options, "default");
  if (failure === undefined) {
    return { observation: `${subject} reaches ${address}` };
  }
  if (!await isReachable(address, options)) return undefined;
  // Report only the name of the variable: its value may contain a password.
  const variable = PROXY_VARIABLES.find((name) => getEnv(name));
  if (
    variable !== undefined &&
    await probe(address, options, "direct") === undefined
  ) {
    return {
      observation:
        `${subject} cannot reach ${address} through the proxy in ${variable}: ${failure}`,
      remedy:
        "A direct connection works: add the node's host to no_proxy, or allow CONNECT to its port in the proxy",
    };
  }
  return {
    observation:
      `${subject} cannot reach ${address}, although proglog can: ${failure}`,
    remedy:
      "Check that the certificate files are plain PEM, that the node's certificate contains this address, and that any load balancer passes HTTP/2 through",
  };
}

/**
 * Makes one call with grpc-js. Returns the reason if it fails, or undefined on
 * success.
 */
export async function probe(
  address: string,
  { tls, bearer, timeoutMs }: ClientOptions,
  proxyMode: ProxyMode,
): Promise<string | undefined> {
  const { default: grpc } = await import("@grpc/grpc-js");
  // The library would otherwise print connection errors to stderr.
  grpc.setLogVerbosity(grpc.logVerbosity.NONE);
  let client: InstanceType<typeof grpc.Client> | undefined;
  try {
    let credentials = grpc.credentials.createInsecure();
    if (tls !== undefined) {
      const ca = readPem(tls.caFile);
      const key = "keyFile" in tls ? readPem(tls.keyFile) : undefined;
      const cert = "certFile" in tls ? readPem(tls.certFile) : undefined;
      credentials = grpc.credentials.createSsl(ca, key, cert);
      const tlsClient = new TlsClient({
        ca: ca.toString(),
        key: key?.toString(),
        cert: cert?.toString(),
      });
      replaceHandshake(credentials, tlsClient, requireEndpoint(address));
    }
    client = new grpc.Client(address, credentials, {
      "grpc.enable_http_proxy": proxyMode === "direct" ? 0 : 1,
      // Skip the DNS lookup of TXT records, which only adds delay.
      "grpc.service_config_disable_resolution": 1,
    });
    const { promise, resolve } = Promise.withResolvers<Error | null>();
    const identity = (bytes: Buffer): Buffer => bytes;
    const metadata = new grpc.Metadata();
    if (bearer !== undefined) {
      const { token } = loadCredentials({ tls, ...bearer }, Date.now());
      metadata.set("authorization", `Bearer ${token}`);
    }
    const deadline = Date.now() + timeoutMs;
    client.makeUnaryRequest(
      PROBE_METHOD,
      identity,
      identity,
      Buffer.alloc(0),
      metadata,
      {
        deadline,
      },
      resolve,
    );
    const error = await promise;
    return error === null ? undefined : formatFailure(error);
  } catch (error) {
    // The library throws plain errors for certificates or addresses that it
    // rejects.
    if (!(error instanceof Error)) throw error;
    return formatFailure(error);
  } finally {
    client?.close();
  }
}

/**
 * Makes grpc-js leave the TLS handshake to `client`. The library still resolves the
 * address and opens the TCP connection, directly or through a proxy.
 */
function replaceHandshake(
  credentials: ChannelCredentials,
  client: TlsClient,
  server: Endpoint,
): void {
  const createConnector = credentials._createSecureConnector.bind(credentials);
  credentials._createSecureConnector = (...args) => {
    const connector = createConnector(...args);
    connector.connect = (tunnel: Socket) =>
      new Promise((resolve, reject) => {
        const target = { ...server, protocol: PROTOCOL_GRPC, tunnel };
        const onVerified = (): void => resolve({ socket, secure: true });
        const socket = client.connect(target, onVerified).on("error", reject);
      });
    return connector;
  };
}

function readPem(path: string): Buffer {
  return Buffer.from(
    readBytes(path, { noun: "certificate file", kind: "certificate" }),
  );
}

/** Returns the message of a grpc-js error without its empty trailing fields. */
function formatFailure({ message }: Error): string {
  return message.replace(/\.? Resolution note: *$/, "").replace(
    /\.? Last error: undefined$/,
    "",
  );
}

/** Reports whether the proglog client gets a response from `address`. */
async function isReachable(
  address: string,
  options: ClientOptions,
): Promise<boolean> {
  try {
    await withClient(
      { ...options, addrs: [address], isQuiet: true },
      (client) => client.servers(),
    );
    return true;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return false;
  }
}
