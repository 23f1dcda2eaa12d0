/**
 * Creates the connection pool of the OTLP exporter, so that its TLS connections are
 * verified like all others. It reads the variables that the SDK's own pool would.
 */
import { Agent } from "node:http";
import {
  formatCertificates,
  parseCertificates,
  parsePrivateKeys,
  type PemText,
} from "../../certs/pem.ts";
import { readPem } from "../auth/pem_file.ts";
import { getEnv } from "../os/process.ts";
import { HttpsAgent } from "../transport/https_agent.ts";
import { isProxied, parseProxy, type Proxy } from "../transport/proxy.ts";

/** Returns the pool for the collector at `url`. Throws if a setting is invalid. */
export function createCollectorAgent(
  url: URL,
  connectTimeoutMs: number,
): Agent {
  if (url.protocol !== "https:") return createPlainAgent(url, connectTimeoutMs);
  const key = readPemSetting("CLIENT_KEY");
  const tls = {
    ca: readCertificates("CERTIFICATE"),
    cert: readCertificates("CLIENT_CERTIFICATE"),
    key: key && parsePrivateKeys(key)[0],
  };
  const proxy = readProxy("HTTPS_PROXY") ?? readProxy("HTTP_PROXY");
  const settings = { tls, proxy, connectTimeoutMs, getEnv };
  return new HttpsAgent({ keepAlive: true }, settings);
}

/** Returns a pool for plain HTTP. Only its proxy may use TLS. */
function createPlainAgent(url: URL, connectTimeoutMs: number): Agent {
  const proxy = readProxy("HTTP_PROXY");
  const host = url.hostname.replace(/^\[|\]$/g, "");
  if (!proxy || !isProxied(proxy, { host, port: Number(url.port || 80) })) {
    return new Agent({ keepAlive: true });
  }
  // The runtime addresses the requests to the proxy.
  const proxyEnv = { HTTP_PROXY: readVariable("HTTP_PROXY") };
  const agent = new Agent({ keepAlive: true, proxyEnv });
  if (proxy.isSecure) {
    const settings = { tls: {}, proxy: undefined, connectTimeoutMs, getEnv };
    const secure = new HttpsAgent({}, settings);
    agent.createConnection = (_options, callback) =>
      secure.createConnection(proxy, callback);
  }
  return agent;
}

function readProxy(name: string): Proxy | undefined {
  const [url, exceptions] = [readVariable(name), readVariable("NO_PROXY")];
  return parseProxy({ name, url, exceptions });
}

/** Returns a proxy variable. By convention, its lower-case form takes precedence. */
function readVariable(name: string): string | undefined {
  return getEnv(name.toLowerCase()) || getEnv(name) || undefined;
}

function readCertificates(suffix: string): string | undefined {
  const pem = readPemSetting(suffix);
  return pem && formatCertificates(parseCertificates(pem));
}

/** Returns the text of the file that `OTEL_EXPORTER_OTLP_[TRACES_]SUFFIX` names. */
function readPemSetting(suffix: string): PemText | undefined {
  const path = getEnv(`OTEL_EXPORTER_OTLP_TRACES_${suffix}`)?.trim() ||
    getEnv(`OTEL_EXPORTER_OTLP_${suffix}`)?.trim();
  if (!path) return undefined;
  const noun = "certificate file of the collector";
  return readPem(path, { noun, kind: "certificate" });
}
