/** Reads the settings of Java and librdkafka clients. Errors quote no secret value. */
import { Buffer } from "node:buffer";
import { getCACertificates, rootCertificates } from "node:tls";
import { parseKeyStore } from "../../certs/key_store.ts";
import { formatCertificates } from "../../certs/pem.ts";
import { type Endpoint, parseEndpoint } from "../../core/address.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { readBytes, readText } from "../os/files.ts";
import { type ServerVerification, TlsClient } from "../transport/tls_client.ts";
import { findJaasOption, parseProperties } from "./properties.ts";
import { type Login, MECHANISMS } from "./sasl.ts";

/** Maximum size of a properties file or a store. */
const BYTES_MAX = 4 * 1024 * 1024;
const UNSUPPORTED = "Kerberos, OAUTHBEARER and AWS_MSK_IAM are not supported";
/** The keys whose values name or contain the trusted CAs. */
const TRUST_KEYS =
  /^ssl\.(truststore\.(location|certificates)|ca\.(location|pem))$/;
/** The keys whose values name or contain the client's key and certificates. */
const IDENTITY_KEYS =
  /^ssl\.(keystore\.(location|key|certificate\.chain)|(key|certificate)\.(location|pem))$/;

/** Options for `connectKafka`. */
export interface Options {
  /** The bootstrap addresses. If it is empty, `bootstrap.servers` is used. */
  readonly addrs: readonly Endpoint[];
  readonly propertiesFile?: string | undefined;
  /** The timeout for a response, in addition to the wait of a Fetch. */
  readonly timeoutMs: number;
}

/** The settings of a client. */
export interface ClientConfig extends Options {
  readonly tls: TlsClient | undefined;
  readonly login: Login | undefined;
}

type Properties = ReadonlyMap<string, string>;

/** Returns the settings for the options of `connectKafka`. */
export function readConfig(options: Options): ClientConfig {
  const { propertiesFile: path, addrs } = options;
  const file = { noun: "properties file", kind: "kafka_source" } as const;
  const text = path === undefined ? "" : readText(path, file, BYTES_MAX);
  const properties = parseProperties(text);
  const protocol = get(properties, "security.protocol") ?? "PLAINTEXT";
  if (!/^(SASL_)?(PLAINTEXT|SSL)$/i.test(protocol)) {
    fail("security.protocol must be [SASL_]PLAINTEXT or [SASL_]SSL");
  }
  return {
    ...options,
    addrs: addrs.length > 0 ? addrs : readServers(properties),
    tls: /SSL/i.test(protocol) ? readTls(properties) : undefined,
    login: /SASL/i.test(protocol) ? readLogin(properties) : undefined,
  };
}

function readServers(properties: Properties): Endpoint[] {
  const text = get(properties, "bootstrap.servers", "metadata.broker.list") ??
    fail("the URL has no host, and bootstrap.servers is not set");
  return text.split(/[\s,]+(?=[^\s,])/).map((server) =>
    parseEndpoint(server.replace(/^\w+:\/\/|,$/g, "")) ??
      fail("bootstrap.servers must be a list of HOST:PORT")
  );
}

function readLogin(properties: Properties): Login {
  const name = get(properties, "sasl.mechanism", "sasl.mechanisms");
  const mechanism = MECHANISMS.find((known) => known === name?.toUpperCase()) ??
    fail(`sasl.mechanism must be ${MECHANISMS.join(" or ")}; ${UNSUPPORTED}`);
  const jaas = get(properties, "sasl.jaas.config") ?? "";
  const find = (option: string) =>
    findJaasOption(jaas, option) ?? get(properties, `sasl.${option}`) ??
      fail(`set ${option}="..." in sasl.jaas.config, or set sasl.${option}`);
  return { mechanism, user: find("username"), password: find("password") };
}

function readTls(properties: Properties): TlsClient {
  const password = get(properties, "ssl.truststore.password") ?? "";
  const ca = readStore(properties, TRUST_KEYS, (bytes) => {
    const { certificates } = parseKeyStore(bytes, password);
    if (certificates.length === 0) fail("the trust store has no certificate");
    return formatCertificates(certificates);
  }) ?? getCACertificates("system").concat(rootCertificates).join("\n");
  const verification = readVerification(properties);
  return new TlsClient({ ca, verification, ...readIdentity(properties) });
}

function readVerification(properties: Properties): ServerVerification {
  if (get(properties, "enable.ssl.certificate.verification") === "false") {
    return "none";
  }
  const algorithm = properties.get("ssl.endpoint.identification.algorithm");
  return /^(none|""|)$/i.test(algorithm ?? "https") ? "any_host" : "full";
}

/** Returns the client's key and its certificate chain as PEM, if it has one. */
function readIdentity(properties: Properties): object | undefined {
  const storePassword = get(properties, "ssl.keystore.password");
  const keyPassword = get(properties, "ssl.key.password");
  return readStore(properties, IDENTITY_KEYS, (bytes) => {
    const store = parseKeyStore(bytes, storePassword ?? keyPassword ?? "");
    const key = store.readKey(keyPassword ?? storePassword ?? "");
    const leaf = store.certificates.find((it) => it.checkPrivateKey(key)) ??
      fail("no client certificate matches the private key");
    const issuers = store.certificates.filter((it) => it !== leaf && it.ca);
    const cert = formatCertificates([leaf, ...issuers]);
    return { cert, key: key.export({ format: "pem", type: "pkcs8" }) };
  });
}

/** Parses the files and inline PEM texts of the matching keys, if there are any. */
function readStore<T>(
  properties: Properties,
  pattern: RegExp,
  parse: (bytes: Buffer) => T,
): T | undefined {
  // With "probe", librdkafka uses the system's CAs.
  const keys = [...properties.keys()].filter((key) =>
    pattern.test(key) && (get(properties, key) ?? "probe") !== "probe"
  );
  const parts = keys.map((key) => {
    const value = properties.get(key)!;
    const isPath = key.endsWith("location") && !value.includes("-----");
    return isPath ? read(value, key) : Buffer.from(value);
  });
  try {
    return keys.length === 0 ? undefined : parse(Buffer.concat(parts));
  } catch (error) {
    if (isProglogError(error)) throw error;
    const reason = "a password is wrong, or it is not PEM, PKCS12 or JKS";
    fail(`cannot read ${keys.join(" and ")}: ${reason}`);
  }
}

/** Returns the first value that is not empty. */
function get(properties: Properties, ...keys: string[]): string | undefined {
  const value = keys.map((key) => properties.get(key)).find(Boolean);
  if (!/\$\{\w+:.*\}/.test(value ?? "")) return value;
  fail(`${keys[0]} uses a config provider; write its value in the file`);
}

function read(path: string, name: string): Uint8Array {
  return readBytes(
    path,
    { noun: `${name} file`, kind: "kafka_source" },
    BYTES_MAX,
  );
}

function fail(reason: string): never {
  throw new ProglogError("invalid_argument", `Invalid Kafka config: ${reason}`);
}
