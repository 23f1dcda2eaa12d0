/**
 * Translates the variables of Kafka's container images, and a broker's server.properties,
 * into settings of an agent.
 */
import { ProglogError } from "../../../../core/errors.ts";
import * as limits from "../../../../core/limits.ts";
import { quoteName } from "../../../../core/names.ts";
import type { DeclaredTopic } from "../../../../net/agent/agent_config.ts";
import { isKubernetesServiceVariable } from "../../../options/environment.ts";
import type { Fallback } from "../../../options/settings.ts";
import { FIXED_SETTINGS, isUnlimited } from "./fixed_settings.ts";

/** Settings of an agent, by the name of their option. */
type Settings = Record<string, Fallback>;
type Listeners = Map<string, { host: string; port: string }>;

/** Matches the keys that configure encryption, authentication or authorization. */
const SECURITY_KEY =
  /(^|[_.])(SSL|TLS|SASL|AUTHORIZER|SUPER.USERS|PRINCIPAL.BUILDER|CLIENT_(USERS|PASSWORDS))([_.]|$)/;
const SECURITY_REASON =
  "asks for security that would not be enforced: this mode offers only plaintext for anonymous clients. Remove it, or set the command to `agent` and use --kafka-addr with certificates";
/** The numeric keys, each with an option and a unit. The first key of an option prevails. */
const NUMERIC_KEYS = [
  ["NUM_PARTITIONS", "kafka-partitions", ""],
  ["LOG_RETENTION_MS", "retention-age", "ms"],
  ["LOG_RETENTION_MINUTES", "retention-age", "m"],
  ["LOG_RETENTION_HOURS", "retention-age", "h"],
  ["LOG_RETENTION_BYTES", "retention-bytes", ""],
  ["MESSAGE_MAX_BYTES", "record-bytes-max", ""],
  ["TRANSACTION_MAX_TIMEOUT_MS", "transaction-timeout-max", "ms"],
  ["TRANSACTIONAL_ID_EXPIRATION_MS", "transactional-id-expiry", "ms"],
  ["OFFSETS_RETENTION_MINUTES", "group-expiry", "m"],
] as const;
/** The authorizers that Kafka includes. Another class may have rules of its own. */
const BUILT_IN_AUTHORIZER =
  /^(org\.apache\.)?kafka\.[\w.]+\.(Standard|Acl|SimpleAcl)Authorizer$/;
/** An element of KAFKA_CREATE_TOPICS: NAME:PARTITIONS[:REPLICAS[:POLICY]]. */
const DECLARED_TOPIC =
  /^([\w.-]+):([1-9]\d*)(?::\d+(?::(compact|delete|compact,delete|delete,compact)?)?)?$/;
/** Matches whitespace, or a comma that is not part of a cleanup policy. */
const TOPIC_SEPARATOR = /\s|,(?!(?:compact|delete)(?![\w.:-]))/;

/** The facts about a node on which the translation depends. */
export interface NodeFacts {
  readonly hostName: string;
  /** Whether the node joins no other node. */
  readonly isStandalone: boolean;
  /** Whether the node has no certificates, so that it cannot start without a listener. */
  readonly isUnconfigured: boolean;
}

/** A broker's server.properties. */
export interface PropertiesFile {
  readonly path: string;
  readonly properties: ReadonlyMap<string, string>;
}

/** The agent's equivalent of a broker's configuration. */
export interface Translation {
  readonly settings: Settings;
  readonly topics: readonly DeclaredTopic[];
  readonly createsTopics: boolean;
  readonly logDirectories: readonly string[];
  /** Whether nothing declares a listener, so that the node has only one on loopback. */
  readonly isLoopbackOnly: boolean;
  /** Whether a server that may also serve other brokers coordinates this one. */
  readonly hasExternalController: boolean;
  /** The names of the variables and properties that change no result for clients. */
  readonly unneeded: readonly string[];
}

/** A variable or a property. Its origin is its name, and for a property also the file. */
interface Variable extends Fallback {
  readonly name: string;
}

/** The broker's variables by key, which is the name without KAFKA_ or KAFKA_CFG_. */
class Variables extends Map<string, Variable> {
  readonly used = new Set<string>();

  /** Returns the elements of a variable, which then no longer counts as unneeded. */
  use(key: string): string[] {
    this.used.add(key);
    return this.get(key)?.text.split(/\s*,\s*/).filter(Boolean) ?? [];
  }

  /** Returns the key that declares the listeners. It may be unset. */
  get listenersKey(): string {
    return this.has("LISTENERS") ? "LISTENERS" : "ADVERTISED_LISTENERS";
  }

  /** Throws an error about a variable. It omits the value, which may be a secret. */
  reject(key: string, reason: string): never {
    const name = this.get(key)?.origin ?? `KAFKA_${key}`;
    throw new ProglogError("invalid_argument", `${name} ${reason}`);
  }
}

/**
 * Translates the variables and the properties that they do not override. Returns undefined
 * if they declare no listener and the node can start without one. Throws
 * `invalid_argument` if the agent would not do what they ask for.
 */
export function translateKafkaVariables(
  environment: Readonly<Record<string, string>>,
  node: NodeFacts,
  file?: PropertiesFile,
): Translation | undefined {
  const fromFile = file === undefined ? [] : readProperties(file);
  const fromEnvironment = readEnvironment(environment);
  const variables = new Variables([...fromFile, ...fromEnvironment]);
  addDefaultListeners(variables);
  let isLoopbackOnly = false;
  if (!variables.has(variables.listenersKey)) {
    if (!node.isUnconfigured) return rejectUnserved(variables);
    // Plaintext on the network is an explicit choice, and this is Bitnami's word for it.
    const name = "ALLOW_PLAINTEXT_LISTENER";
    isLoopbackOnly = !/^(true|yes)$/i.test(environment[name] ?? "");
    const text = `PLAINTEXT://${isLoopbackOnly ? "localhost" : ""}:9092`;
    variables.set("LISTENERS", { text, name, origin: "the default listener" });
  }
  checkSecurity(variables);
  // In Bitnami's image the file prevails, so a variable must not hide its security.
  checkSecurity(new Variables([...variables, ...fromFile]));
  const listeners = translateListeners(variables, node.hostName);
  if (node.isStandalone) checkSingleBroker(variables);
  checkFixedSettings(variables);
  return {
    settings: { ...listeners, ...translateDefaults(variables) },
    topics: parseTopics(variables),
    createsTopics: readSwitch(variables, "AUTO_CREATE_TOPICS_ENABLE") ?? true,
    logDirectories: [...variables.use("LOG_DIRS"), ...variables.use("LOG_DIR")],
    isLoopbackOnly,
    hasExternalController: variables.has("ZOOKEEPER_CONNECT") ||
      variables.get("PROCESS_ROLES")?.text === "broker",
    unneeded: [...variables].filter(([key]) => !variables.used.has(key))
      .map(([, { name }]) => name).sort(),
  };
}

function readEnvironment(
  environment: Readonly<Record<string, string>>,
): Variables {
  const variables = new Variables();
  for (const [name, value] of Object.entries(environment)) {
    const [, cfg, key] = /^KAFKA_(CFG_)?(.+)$/.exec(name) ?? [];
    const text = value.trim();
    if (!key || !text || isKubernetesServiceVariable(name, text)) continue;
    if (cfg || !variables.has(key)) {
      variables.set(key, { text, name, origin: name });
    }
  }
  return variables;
}

function readProperties({ path, properties }: PropertiesFile): Variables {
  const variables = new Variables();
  for (const [name, text] of properties) {
    if (text === "") continue;
    const key = name.toUpperCase().replaceAll(".", "_");
    variables.set(key, { text, name, origin: `${name} in ${path}` });
  }
  return variables;
}

/** Throws if a node that has no listener would not apply a variable. */
function rejectUnserved(variables: Variables): undefined {
  checkFixedSettings(variables);
  const key = [
    "CREATE_TOPICS",
    "AUTO_CREATE_TOPICS_ENABLE",
    ...NUMERIC_KEYS.map(([key]) => key),
  ].find((key) => variables.has(key));
  if (key === undefined) return;
  variables.reject(
    key,
    "needs a listener: set KAFKA_LISTENERS, or remove it and use proglog's own options and commands",
  );
}

/** Throws if a variable asks for a result that the node would not give. */
function checkFixedSettings(variables: Variables): void {
  for (const [key, { isMet, remedy }] of Object.entries(FIXED_SETTINGS)) {
    if (!variables.has(key) || isMet(variables.use(key).join())) continue;
    variables.reject(
      key,
      `asks for a behavior that this node does not offer as a default: remove it, and ${remedy}`,
    );
  }
}

/** Returns the value of a switch. Throws if it is neither on nor off. */
function readSwitch(variables: Variables, key: string): boolean | undefined {
  if (!variables.has(key)) return undefined;
  const text = variables.use(key).join().replace(/^(["'])(.*)\1$/, "$2");
  if (/^(true|yes)$/i.test(text)) return true;
  return isOff(text) ? false : variables.reject(key, "must be true or false");
}

/** Throws if a listener or a variable asks for security. */
function checkSecurity(variables: Variables): void {
  const key = variables.listenersKey;
  for (const name of parseListeners(variables, key).keys()) {
    checkProtocol(variables, { key, name });
  }
  // Anonymous clients may not create ACLs here, so no rule is accepted and then ignored.
  const allowsEveryone =
    BUILT_IN_AUTHORIZER.test(variables.use("AUTHORIZER_CLASS_NAME").join()) &&
    /^true$/i.test(variables.use("ALLOW_EVERYONE_IF_NO_ACL_FOUND").join());
  if (allowsEveryone) variables.use("SUPER_USERS");
  const [first, ...others] = [...variables].filter(([key, { text }]) => {
    // The node has no connections to ZooKeeper or a controller to protect.
    if (/ZOOKEEPER|CONTROLLER/.test(key) || !SECURITY_KEY.test(key)) {
      return false;
    }
    const isAuthorizer = /^(AUTHORIZER_CLASS_NAME|SUPER_USERS)$/.test(key);
    return !(allowsEveryone && isAuthorizer) && !isOff(text);
  });
  if (first === undefined) return;
  const names = others.map(([, { origin }]) => origin).join(", ");
  const rest = names === "" ? "" : `. The same applies to ${names}`;
  variables.reject(first[0], SECURITY_REASON + rest);
}

/** Parses KAFKA_CREATE_TOPICS. The replicas have no effect: each node stores every topic. */
function parseTopics(variables: Variables): DeclaredTopic[] {
  const [key, separatorKey] = ["CREATE_TOPICS", "CREATE_TOPICS_SEPARATOR"];
  variables.used.add(key).add(separatorKey);
  // The image that defines the variable assigns it to IFS, so each character separates.
  const characters = variables.get(separatorKey)?.text;
  const separator = characters
    ? new RegExp(`[${RegExp.escape(characters)}]`)
    : TOPIC_SEPARATOR;
  // In Compose's form `- NAME="VALUE"`, the quotes are part of the value.
  const list = variables.get(key)?.text.replace(/^(["'])(.*)\1$/s, "$2");
  const elements = list?.split(separator) ?? [];
  return elements.map((text) => text.trim()).filter(Boolean).map((text) => {
    const [, name = "", partitions, policy] = DECLARED_TOPIC.exec(text) ??
      variables.reject(
        key,
        `must be a list of NAME:PARTITIONS:REPLICAS[:compact], but has ${
          quoteName(text)
        }`,
      );
    const configs: Record<string, string> = {};
    if (policy !== undefined) configs["cleanup.policy"] = policy;
    return { name, partitionCount: Number(partitions), configs };
  });
}

function isOff(text: string): boolean {
  return /^(false|no|none)$/i.test(text);
}

/** Sets the listeners of the images that listen on 9092, whichever port they advertise. */
function addDefaultListeners(variables: Variables): void {
  const host = variables.get("ADVERTISED_HOST_NAME");
  if (host !== undefined && !variables.has("ADVERTISED_LISTENERS")) {
    const [name] = variables.use("ADVERTISED_HOST_NAME");
    const [ownPort = "9092"] = variables.use("PORT");
    const [port = ownPort] = variables.use("ADVERTISED_PORT");
    if (!variables.has("LISTENERS")) {
      variables.set("LISTENERS", { ...host, text: `PLAINTEXT://:${ownPort}` });
    }
    const text = `PLAINTEXT://${name}:${port}`;
    variables.set("ADVERTISED_LISTENERS", { ...host, text });
  }
  const advertised = variables.get("ADVERTISED_LISTENERS");
  if (advertised === undefined || variables.has("LISTENERS")) return;
  // Only Apache's and Confluent's variable also chooses the ports to listen on.
  const isDefault = advertised.name !== "KAFKA_ADVERTISED_LISTENERS" &&
    /^PLAINTEXT:[^,]*$/.test(advertised.text);
  if (isDefault) {
    variables.set("LISTENERS", { ...advertised, text: "PLAINTEXT://:9092" });
  }
}

function translateListeners(variables: Variables, hostName: string): Settings {
  const key = variables.listenersKey;
  const { origin } = variables.get(key)!;
  const bound = parseListeners(variables, key);
  const advertised = parseListeners(variables, "ADVERTISED_LISTENERS");
  if (bound.size === 0) {
    variables.reject(
      key,
      "has no listener for clients. If this service is only a controller, remove it, because the broker needs none",
    );
  }
  for (const name of advertised.keys()) {
    if (bound.has(name)) continue;
    variables.reject(
      key,
      `lacks the advertised ${name}. Add ${name}://:PORT to it, or advertise one of its listeners`,
    );
  }
  const [listen, advertise]: [string[], string[]] = [[], []];
  for (const [name, own] of bound) {
    // Kafka's runtime resolves localhost to the IPv4 address.
    const ownHost = own.host.replace(/^localhost$/, "127.0.0.1");
    const bindHost = (key === "LISTENERS" && ownHost) || "0.0.0.0";
    listen.push(`${name}=plaintext://${bindHost}:${own.port}`);
    const { host, port } = advertised.get(name) ?? own;
    const isWildcard = ["", "0.0.0.0", "[::]"].includes(host);
    advertise.push(`${name}=${isWildcard ? hostName : host}:${port}`);
  }
  return {
    "kafka-addr": { text: listen.join(), origin },
    "advertise-kafka-addr": { text: advertise.join(), origin },
  };
}

/** Returns the listeners of a variable by name, without those of the controller. */
function parseListeners(variables: Variables, key: string): Listeners {
  const listeners: Listeners = new Map();
  for (const text of variables.use(key)) {
    if (text.includes("_{")) {
      variables.reject(
        key,
        "has a placeholder such as _{HOSTNAME_COMMAND}, but the image runs no such command. Replace it with its value",
      );
    }
    const [, name = "", host = "", port = ""] =
      /^([\w-]+):\/\/(\[.+\]|[\w.-]*):(\d+)$/.exec(text) ??
        variables.reject(key, "must be a list of NAME://HOST:PORT");
    listeners.set(name.toUpperCase(), { host, port });
  }
  const names = variables.use("CONTROLLER_LISTENER_NAMES");
  for (const name of [...names, "CONTROLLER"]) listeners.delete(name);
  return listeners;
}

/** Throws unless a listener is plaintext. A name without a mapping is its protocol. */
function checkProtocol(
  variables: Variables,
  { key, name }: { readonly key: string; readonly name: string },
): void {
  const mapKey = "LISTENER_SECURITY_PROTOCOL_MAP";
  const mapped = variables.use(mapKey)
    .map((pair) => pair.toUpperCase().split(/\s*:\s*/))
    .find(([listener]) => listener === name)?.[1];
  if ((mapped ?? name) === "PLAINTEXT") return;
  if (mapped === undefined && !SECURITY_KEY.test(name)) {
    variables.reject(mapKey, `has no protocol for ${name}`);
  }
  variables.reject(
    mapped === undefined ? key : mapKey,
    `asks for security that would not be enforced on the listener ${name}: this mode offers only plaintext for anonymous clients. Map ${name} to PLAINTEXT in KAFKA_${mapKey}, or set the command to \`agent\` and use --kafka-addr with certificates`,
  );
}

/** Throws if the broker is one of several servers. The error names every variable that shows it. */
function checkSingleBroker(variables: Variables): void {
  const [key, ...others] = listClusterKeys(variables);
  if (key === undefined) return;
  const names = others.map((other) => variables.get(other)!.origin);
  const removed = ["the variable", ...names].join(" and ");
  variables.reject(
    key,
    `indicates several Kafka servers, but this node would be a cluster of its own. For a single broker, remove ${removed}, and any other broker. For a cluster, start from deploy/compose/three-nodes.yaml`,
  );
}

/** Returns the keys that show that the broker is one of several servers. */
function listClusterKeys(variables: Variables): string[] {
  const get = (key: string): string => variables.get(key)?.text ?? "";
  const voters = "CONTROLLER_QUORUM_VOTERS";
  const quorumKeys = [voters, "CONTROLLER_QUORUM_BOOTSTRAP_SERVERS"]
    .filter((key) => /,\s*\w/.test(get(key)));
  // Brokers besides the only controller fail the checks below.
  if (/controller/.test(get("PROCESS_ROLES"))) return quorumKeys;
  // People count IDs from one of these, so the later brokers of a cluster fail.
  const firstIds = [-1, 0, 1, 1001];
  if (!quorumKeys.includes(voters)) firstIds.push(parseInt(get(voters)) + 1);
  return [
    ...quorumKeys,
    ...["OFFSETS_TOPIC_REPLICATION_FACTOR", "DEFAULT_REPLICATION_FACTOR"]
      .filter((key) => Number(get(key)) > 1),
    ...["NODE_ID", "BROKER_ID"].filter((key) => !firstIds.includes(+get(key))),
  ];
}

function translateDefaults(variables: Variables): Settings {
  const settings: Settings = {};
  const rack = variables.get("BROKER_RACK");
  if (rack !== undefined) {
    const text = variables.use("BROKER_RACK").join();
    settings["kafka-rack"] = { text, origin: rack.origin };
  }
  for (const [key, option, unit] of NUMERIC_KEYS) {
    const isRetention = option.startsWith("retention");
    const origin = variables.get(key)?.origin;
    if (!origin || option in settings) continue;
    const text = variables.use(key).join();
    if (!/^-?\d+$/.test(text)) variables.reject(key, "is not an integer");
    const isNone = isRetention && (text.startsWith("-") || isUnlimited(text));
    settings[option] = { text: isNone ? "none" : text + unit, origin };
  }
  const record = settings["record-bytes-max"];
  const messageBytes = Number(record?.text) + limits.RECORD_FRAMING_BYTES;
  if (record !== undefined && messageBytes > limits.MESSAGE_BYTES_DEFAULT) {
    settings["message-bytes-max"] = { ...record, text: `${messageBytes}` };
  }
  return settings;
}
