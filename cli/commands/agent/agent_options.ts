/**
 * Declares the options of `proglog agent`, validates them, and converts them to
 * AgentOptions.
 */
import { getEnv, getHostName } from "../../../net/os/process.ts";
import {
  addOptions,
  type AnyCommand,
  Command,
  type CommandWith,
  Option,
  type OptionsOf,
  optionSource,
} from "../../options/commander.ts";
import { join, resolve } from "node:path";
import {
  MESSAGE_BYTES_DEFAULT,
  PARTITION_COUNT_MAX,
  RECORD_BYTES_DEFAULT,
  SEGMENT_BYTES_DEFAULT,
} from "../../../core/limits.ts";
import { SUPPORTED_LEVEL } from "../../../core/cluster/features/feature_levels.ts";
import { type Endpoint, formatEndpoint } from "../../../core/address.ts";
import {
  BUDGET_BYTES_MIN,
  POOL_LIMITS_MAX,
} from "../../../core/node_budget.ts";
import type {
  AgentOptions,
  AgentSecurity,
  HttpAddress,
} from "../../../net/agent/agent_config.ts";
import { resolveKafkaListeners } from "../../../net/agent/kafka_listeners.ts";
import { OFFLOAD_MODES } from "../../../net/agent/kafka_offload.ts";
import { isProglogError } from "../../../core/errors.ts";
import { parseKafkaAddresses } from "../../options/kafka_addresses.ts";
import { isLoopback } from "../../../net/auth/loopback.ts";
import {
  configDirectory,
  SECURITY_FILES,
} from "../../../net/auth/security_files.ts";
import type { FsyncPolicy } from "../../../core/replica/fsync.ts";
import { observabilityOptions, toTraceOptions } from "./agent_log_options.ts";
import { isInvitationPath } from "../invite/invitation.ts";
import { defaultDataDirectory } from "../../options/data_directory.ts";
import {
  agentRetentionLimit,
  agentRetentionOptions,
  limitOptions,
} from "../../options/limit_options.ts";
import {
  readStoreSettings,
  storeOptions,
} from "../../options/store_options.ts";
import { findOption, listOption, valueOption } from "../../options/options.ts";
import {
  type Parsed,
  parseDelayMs,
  parseDurationMs,
  parseElectionTimeoutMs,
  parseHostPort,
  parseOrigin,
  parseSizeBytes,
  parseWholeNumber,
} from "../../text/units.ts";
import { RAFT_CONFIG_DEFAULT } from "../../../core/raft/config.ts";
import { SCRUB_DEFAULT } from "../../../core/replica/repair/scrubber.ts";
import { GOSSIP_PORT_DEFAULT } from "../../../net/settings/connection.ts";

type Environment = (name: string) => string | undefined;

/** The value that disables an option which takes a path or an address. */
const NONE = "none";
const FSYNC_INTERVAL_MAX_MS = 3_600_000;
/** The options that most people need. The help starts with them and --config-file. */
const COMMON_OPTIONS =
  "data-dir node-name bind-addr rpc-port http-addr kafka-addr join bootstrap-expect insecure retention-bytes retention-age";

/** Adds all agent options to `command`. `env` determines the default paths. */
export function addAgentOptions(
  command: Command,
  env: Environment = getEnv,
) {
  const withConfig = command.option(
    "--config-file <path>",
    "YAML or JSON config file",
  );
  const withNode = addOptions(withConfig, nodeOptions(env));
  const withKafka = addOptions(withNode, kafkaOptions());
  const withMembership = addOptions(withKafka, membershipOptions());
  const withSecurity = addOptions(withMembership, securityOptions(env));
  const withStorage = addOptions(withSecurity, storageOptions());
  const withStore = addOptions(withStorage, storeOptions());
  const withLimits = addOptions(withStore, limitOptions());
  for (const name of COMMON_OPTIONS.split(" ")) {
    findOption(withLimits, name)?.helpGroup("Options:");
  }
  return addOptions(withLimits, observabilityOptions());
}

/** The values of the options that addAgentOptions declares. */
export type AgentValues = OptionsOf<typeof addAgentOptions>;

/** A command with the options of an agent. */
export type AgentCommand = CommandWith<AgentValues>;

function nodeOptions(env: Environment) {
  return new Command().optionsGroup("Addresses:")
    .addOption(
      new Option("--data-dir <path>", "directory for records and Raft state")
        .default(defaultDataDirectory(env)),
    )
    .addOption(
      new Option(
        "--node-name <name>",
        "name of this node, unique in the cluster",
      ).default(
        getHostName(),
        "host name",
      ),
    )
    .addOption(
      valueOption(
        "--bind-addr <host:port>",
        "gossip listen address (TCP and UDP); with TLS and a remote seed, the host defaults to the local address that routes to the seed",
        parseHostPort,
      )
        .default(
          { host: "127.0.0.1", port: GOSSIP_PORT_DEFAULT },
          "127.0.0.1:8401",
        ),
    )
    .addOption(
      valueOption(
        "--rpc-port <port>",
        "port for clients and peers, on the host of --bind-addr",
        (text) => parseWholeNumber(text, { min: 0, max: 65_535 }),
      ).default(8400),
    )
    .addOption(
      valueOption(
        "--rpc-addr <host:port>",
        "listen address for clients and peers; replaces --rpc-port and the host of --bind-addr",
        parseHostPort,
      ),
    )
    .addOption(
      valueOption(
        "--advertise-addr <host:port>",
        "gossip address to advertise, if it differs from --bind-addr; clients and peers use its host with --rpc-port",
        parseHostPort,
      ),
    )
    .addOption(
      valueOption(
        "--advertise-rpc-addr <host:port>",
        "address to advertise to clients and peers, if it differs from the one derived from --advertise-addr",
        parseHostPort,
      ),
    )
    .addOption(
      valueOption(
        "--http-addr <host:port>",
        "listen address for health checks and metrics over plain HTTP; none disables it",
        orNone(parseHostPort),
      ).default({ host: "127.0.0.1", port: 8402 }, "127.0.0.1:8402"),
    );
}

function kafkaOptions() {
  return new Command().optionsGroup("Kafka:")
    .addOption(
      valueOption(
        "--kafka-addr <host:port>",
        "listen addresses for Kafka clients, as a comma-separated list of [NAME=][PROTOCOL://]HOST:PORT; PROTOCOL is ssl (the default), sasl_ssl, sasl_plaintext, or plaintext, whose clients are the user *anonymous; none disables them",
        orNone(parseKafkaAddresses),
      ).default(NONE, NONE),
    )
    .addOption(
      valueOption(
        "--advertise-kafka-addr <host:port>",
        "addresses to advertise to Kafka clients, as a list of [NAME=]HOST:PORT, if they differ from --kafka-addr; a wildcard host defaults to the advertised RPC host",
        parseKafkaAddresses,
      ),
    )
    .addOption(
      new Option(
        "--kafka-defaults",
        "behave like Kafka on the Kafka port: create topics on first use, and serve open transactions to read_uncommitted consumers",
      ).default(false),
    )
    .addOption(
      valueOption(
        "--kafka-partitions <n>",
        "partitions of a new topic if the Kafka client does not choose a number",
        (text) => parseWholeNumber(text, { min: 1, max: PARTITION_COUNT_MAX }),
      ).default(1),
    )
    .addOption(
      valueOption(
        "--transaction-timeout-max <duration>",
        "longest transaction timeout that a Kafka producer may request (default: 1h)",
        parseDurationMs,
      ),
    )
    .addOption(
      valueOption(
        "--transactional-id-expiry <duration>",
        'idle time after which a Kafka transactional ID is deleted, or "never" (default: 7d)',
        parseDelayMs,
      ),
    )
    .addOption(
      valueOption(
        "--group-expiry <duration>",
        'time without members and commits after which a consumer group and its offsets are deleted, or "never" (default: 7d, and only once retention has passed all its offsets)',
        parseDelayMs,
      ),
    )
    .addOption(
      valueOption(
        "--kafka-session-lifetime <duration>",
        'time after which a SASL client must re-authenticate, or "never" (default: never)',
        parseDelayMs,
      ),
    ).addOption(valueOption(
      "--kafka-rack <name>",
      "rack or zone of this node; Kafka consumers with the same client.rack fetch from it",
      parseRack,
    )).addOption(
      new Option(
        "--kafka-offload <when>",
        "when the leader sends Kafka consumers to followers, even without a matching client.rack (default: never)",
      ).choices(OFFLOAD_MODES),
    );
}

/** Parses a rack, which must fit in a gossip tag. An empty one stands for none. */
function parseRack(text: string): Parsed<string> {
  return /^[!-~]{0,63}$/.test(text) ? { ok: true, value: text } : {
    ok: false,
    message:
      `"${text}" is not a rack: use at most 63 printable ASCII characters, without spaces`,
  };
}

function membershipOptions() {
  return new Command().optionsGroup("Membership:")
    .addOption(
      listOption(
        "--join <seed>",
        "gossip address of a node: host[:port], dns:name:port or srv:name; or a file from `proglog invite node`, whose name contains / or ends in .invite, .txt or .eml",
        parseSeed,
      )
        .default([], "none"),
    )
    .addOption(
      listOption("--start-join-addrs <seed>", "alias of --join", parseSeed)
        .default([], "none"),
    )
    .addOption(
      valueOption(
        "--join-timeout <duration>",
        "stop trying to join after this time (default: never)",
        parseDurationMs,
      ),
    )
    .addOption(
      new Option(
        "--bootstrap",
        "start a new single-node cluster if the data directory is empty; use it once, on the first node",
      ).default(false),
    )
    .addOption(
      valueOption(
        "--bootstrap-expect <n>",
        "start a new cluster once N nodes without data have found each other; use the same N on all of them",
        (text) => parseWholeNumber(text, { min: 1, max: 99 }),
      ),
    )
    .addOption(
      valueOption(
        "--feature-level-pin <level>",
        "do not start if this release needs a feature level above this one; it replaces a stored pin",
        (text) => parseWholeNumber(text, { min: 1, max: SUPPORTED_LEVEL }),
      ),
    )
    .addOption(
      valueOption(
        "--left-grace <duration>",
        "remove a node this long after it stopped gracefully (default: 10m)",
        parseDurationMs,
      ),
    )
    .addOption(
      valueOption(
        "--failed-reap <duration>",
        "remove a node this long after it became unreachable (default: 72h)",
        parseDurationMs,
      ),
    )
    .addOption(
      valueOption(
        "--election-timeout <duration>",
        "time without contact after which a leader is replaced, from 500ms to 5s",
        parseElectionTimeoutMs,
      )
        .default(RAFT_CONFIG_DEFAULT.electionTimeoutMs, "500ms"),
    )
    .addOption(
      valueOption(
        "--force-election-after <duration>",
        "force an election when a connected majority has waited this long for a voter; may lose acknowledged records (default: never)",
        parseDelayMs,
      ),
    );
}

function securityOptions(env: Environment) {
  const directory = configDirectory(env);
  const configPath = (name: string) => join(directory, name);
  const { ca, server, peer, aclModel, aclPolicy, gossipKey } = SECURITY_FILES;
  return new Command().optionsGroup("Security:")
    .addOption(
      new Option("--acl-model-file <path>", "Casbin model").default(
        configPath(aclModel),
      ),
    )
    .addOption(
      new Option(
        "--acl-policy-file <path>",
        "Casbin policy; changes apply without a restart",
      ).default(configPath(aclPolicy)),
    )
    .addOption(
      new Option(
        "--server-tls-cert-file <path>",
        "server certificate presented to clients",
      )
        .default(configPath(server.certificate)),
    )
    .addOption(
      new Option(
        "--server-tls-key-file <path>",
        "private key of the server certificate",
      ).default(
        configPath(server.key),
      ),
    )
    .addOption(
      new Option(
        "--server-tls-ca-file <path>",
        "CA certificate for verifying clients",
      ).default(configPath(ca.certificate)),
    )
    .addOption(
      new Option(
        "--peer-tls-cert-file <path>",
        "certificate for connections to other nodes",
      ).default(configPath(peer.certificate)),
    )
    .addOption(
      new Option(
        "--peer-tls-key-file <path>",
        "private key of the peer certificate",
      ).default(
        configPath(peer.key),
      ),
    )
    .addOption(
      new Option(
        "--peer-tls-ca-file <path>",
        "CA certificate for verifying other nodes",
      ).default(configPath(ca.certificate)),
    )
    .addOption(
      new Option(
        "--gossip-key-file <path>",
        "file with the gossip encryption key (32 bytes in base64); none disables encryption",
      ).default(configPath(gossipKey)),
    )
    .addOption(
      new Option(
        "--tokens-file <path>",
        "accept bearer tokens from this file instead of client certificates; `proglog users token` needs no file",
      ),
    )
    .addOption(
      valueOption(
        "--access-max-age <duration>",
        `time after which access rules expire on a node that cannot confirm them with a leader, or "never" (default: 1m)`,
        parseAccessAge,
      ),
    )
    .addOption(
      listOption(
        "--cors-origin <origin>",
        "allow cross-origin requests from this origin, such as https://app.example.net",
        parseOrigin,
      ).default([], "none"),
    )
    .addOption(
      new Option(
        "--insecure",
        "disable TLS and authorization; loopback addresses only",
      ).default(false),
    );
}

function storageOptions() {
  const withSegments = new Command().optionsGroup("Storage:")
    .addOption(
      valueOption(
        "--fsync <policy>",
        "when to sync the Raft log to disk: always, interval:MS or never",
        parseFsync,
      )
        .default({ kind: "always" }, "always"),
    )
    .addOption(
      valueOption(
        "--segment-bytes-max <size>",
        "maximum size of a segment file; capped at 1/80 of the disk",
        parseSizeBytes,
      )
        .default(SEGMENT_BYTES_DEFAULT, "256MiB"),
    )
    .addOption(
      valueOption(
        "--segment-age-max <duration>",
        "maximum age of a segment file",
        parseDurationMs,
      ),
    );
  return addOptions(withSegments, agentRetentionOptions())
    .addOption(
      valueOption(
        "--local-bytes <size>",
        "size of the segments above which the oldest are packed (default: 4GiB plus short-lived records, or 1GiB with an archive)",
        parseSizeBytes,
      ),
    )
    .addOption(
      valueOption(
        "--memory-budget <size>",
        "memory from which the limits of caches, queues and buffers follow (default: the limit of the cgroup, or else the machine's memory)",
        parseMemoryBudget,
      ),
    )
    .addOption(
      valueOption(
        "--pack-cache <size>",
        "memory for decompressed blocks of packs; the default is lower with a memory budget below 2 GiB",
        parseSizeBytes,
      )
        .default(POOL_LIMITS_MAX.pack_cache, "64MiB"),
    )
    .addOption(
      valueOption(
        "--scrub-rate <size>",
        "bytes per second that the background scan for corruption reads; 0 disables it",
        parseSizeBytes,
      )
        .default(SCRUB_DEFAULT.bytesPerSecond, "1MiB"),
    )
    .addOption(
      new Option(
        "--auto-create",
        "create missing topics on produce, if the caller may create topics",
      ).default(false),
    )
    .addOption(
      valueOption(
        "--message-bytes-max <size>",
        "maximum size of a client message",
        parseSizeBytes,
      )
        .default(MESSAGE_BYTES_DEFAULT, "9MiB"),
    )
    .addOption(
      valueOption(
        "--record-bytes-max <size>",
        "maximum size of a record; above the default, consumers must raise their 4 MiB limit",
        parseSizeBytes,
      )
        .default(RECORD_BYTES_DEFAULT, "4MiB - 1KiB"),
    );
}

/**
 * Parses a seed address and adds the default port. DNS names are resolved
 * later, when the agent joins.
 */
function parseSeed(text: string): Parsed<string> {
  if (/^(dns|srv):./.test(text) || isInvitationPath(text)) {
    return { ok: true, value: text };
  }
  // IPv6 always needs brackets: fd00::1:8401 could be an address with or without a port.
  const hasPort = /:\d*$/.test(text);
  const parsed = parseHostPort(
    hasPort ? text : `${text}:${GOSSIP_PORT_DEFAULT}`,
  );
  if (parsed.ok && text !== "") {
    return { ok: true, value: formatEndpoint(parsed.value) };
  }
  return {
    ok: false,
    message:
      `Invalid seed "${text}": use a form such as 10.0.0.1:8401 or [fd00::1]:8401`,
  };
}

/**
 * Extends a parser by "none". That value stays a string, because Commander treats undefined
 * as an unset option.
 */
function orNone<T>(
  parse: (text: string) => Parsed<T>,
): (text: string) => Parsed<T | typeof NONE> {
  return (text) => text === NONE ? { ok: true, value: NONE } : parse(text);
}

/** Parses --access-max-age. It must cover two probes of readiness and an election. */
function parseAccessAge(text: string): Parsed<number> {
  const parsed = parseDelayMs(text);
  return !parsed.ok || parsed.value >= 5_000 ? parsed : {
    ok: false,
    message: `"${text}" is too short: use at least 5s, or "never" for no limit`,
  };
}

function parseMemoryBudget(text: string): Parsed<number> {
  const size = parseSizeBytes(text);
  return !size.ok || size.value >= BUDGET_BYTES_MIN ? size : {
    ok: false,
    message: `Invalid memory budget "${text}": an agent needs at least ${
      BUDGET_BYTES_MIN / 2 ** 20
    }MiB`,
  };
}

function parseFsync(text: string): Parsed<FsyncPolicy> {
  if (text === "always" || text === "never") {
    return { ok: true, value: { kind: text } };
  }
  const ms = /^interval:(\d+)(?:ms)?$/.exec(text)?.[1] ?? "";
  const parsed = parseWholeNumber(ms, { min: 1, max: FSYNC_INTERVAL_MAX_MS });
  if (parsed.ok) {
    return { ok: true, value: { kind: "interval", intervalMs: parsed.value } };
  }
  return {
    ok: false,
    message:
      `Invalid fsync policy "${text}": use always, never or interval:MS, such as interval:100`,
  };
}

/**
 * Returns the agent options of a parsed command. Exits with a usage error if
 * its addresses are invalid.
 */
export function readAgentOptions(command: AgentCommand): AgentOptions {
  const values = command.opts();
  const bindAddress: Endpoint = values.bindAddr;
  const rpcAddress: Endpoint = values.rpcAddr ??
    { host: bindAddress.host, port: values.rpcPort };
  const hasPortFlag = optionSource(command, "rpcPort") === "cli";
  if (hasPortFlag && rpcAddress.port !== values.rpcPort) {
    command.error("--rpc-port has no effect: --rpc-addr names another port");
  }
  const advertiseAddress: Endpoint | undefined = values.advertiseAddr;
  const advertiseRpcAddress: Endpoint | undefined = values.advertiseRpcAddr ??
    deriveAdvertisedRpcAddress(advertiseAddress, rpcAddress);
  const kafkaAddress = values.kafkaAddr === NONE ? undefined : values.kafkaAddr;
  const security = readSecurity(values);
  if (security.kind === "insecure") {
    requireLoopback(command, {
      "--bind-addr": bindAddress,
      "--rpc-addr": rpcAddress,
    });
    for (const address of kafkaAddress ?? []) {
      requireLoopback(command, { "--kafka-addr": address });
    }
  }
  rejectWildcardAddresses(command, {
    "--advertise-addr": advertiseAddress ?? bindAddress,
    "--advertise-rpc-addr": advertiseRpcAddress ?? rpcAddress,
  });
  const advertiseKafkaAddress = values.advertiseKafkaAddr;
  for (const address of advertiseKafkaAddress ?? []) {
    rejectWildcardAddresses(command, { "--advertise-kafka-addr": address });
  }
  const options: AgentOptions = {
    dataDirectory: resolve(values.dataDir),
    nodeName: values.nodeName,
    bindAddress,
    rpcAddress,
    advertiseAddress,
    advertiseRpcAddress,
    httpAddress: readHttpAddress(command),
    kafkaAddress,
    advertiseKafkaAddress,
    kafkaDefaults: values.kafkaDefaults,
    kafkaPartitions: values.kafkaPartitions,
    transactionTimeoutMaxMs: values.transactionTimeoutMax,
    transactionalIdExpiryMs: values.transactionalIdExpiry,
    groupExpiryMs: values.groupExpiry,
    accessAgeMaxMs: values.accessMaxAge,
    kafkaSessionLifetimeMs: values.kafkaSessionLifetime,
    kafkaRack: values.kafkaRack || undefined,
    kafkaOffload: values.kafkaOffload,
    featureLevelPin: values.featureLevelPin,
    joinSeeds: [...values.join, ...values.startJoinAddrs],
    joinTimeoutMs: values.joinTimeout,
    bootstrap: values.bootstrap,
    bootstrapExpect: values.bootstrapExpect,
    failedReapMs: values.failedReap,
    electionTimeoutMs: values.electionTimeout,
    forceElectionAfterMs: values.forceElectionAfter,
    leftGraceMs: values.leftGrace,
    security,
    gossipKeyFile: security.kind === "insecure" ||
        values.gossipKeyFile === NONE
      ? undefined
      : values.gossipKeyFile,
    fsync: values.fsync,
    segmentBytesMax: values.segmentBytesMax,
    segmentAgeMaxMs: values.segmentAgeMax,
    retentionBytes: agentRetentionLimit(values.retentionBytes),
    retentionAgeMs: agentRetentionLimit(values.retentionAge),
    localBytes: values.localBytes,
    memoryBudgetBytes: values.memoryBudget,
    packCacheBytes: optionSource(command, "packCache") === "default"
      ? undefined
      : values.packCache,
    storeSettings: readStoreSettings(command, values),
    scrubBytesPerSecond: values.scrubRate,
    autoCreate: values.autoCreate,
    corsOrigins: values.corsOrigin,
    messageBytesMax: values.messageBytesMax,
    recordBytesMax: values.recordBytesMax,
    limits: values.limit,
    diskFreeMinBytes: values.diskFreeMin,
    auditFile: values.auditFile,
    traces: toTraceOptions(values),
    logLevel: values.logLevel,
    logFormat: values.logFormat,
  };
  try {
    resolveKafkaListeners(options, values.insecure ? "plaintext" : "ssl");
  } catch (error) {
    if (!isProglogError(error)) throw error;
    command.error(error.message);
  }
  return options;
}

/**
 * Returns the HTTP listen address. If the default port is in use, the agent
 * runs without HTTP, so that several agents can share a machine without extra
 * flags.
 */
function readHttpAddress(command: AgentCommand): HttpAddress | undefined {
  const address = command.opts().httpAddr;
  if (address === NONE) return undefined;
  const isDefault = optionSource(command, "httpAddr") === "default";
  return { ...address, ifPortInUse: isDefault ? "skip" : "fail" };
}

function readSecurity(values: AgentValues): AgentSecurity {
  if (values.insecure) return { kind: "insecure" };
  return {
    kind: "tls",
    server: {
      certFile: values.serverTlsCertFile,
      keyFile: values.serverTlsKeyFile,
      caFile: values.serverTlsCaFile,
    },
    peer: {
      certFile: values.peerTlsCertFile,
      keyFile: values.peerTlsKeyFile,
      caFile: values.peerTlsCaFile,
    },
    acl: { modelFile: values.aclModelFile, policyFile: values.aclPolicyFile },
    tokensFile: values.tokensFile,
  };
}

/**
 * Derives the advertised RPC address from the host of the advertised gossip
 * address.
 */
function deriveAdvertisedRpcAddress(
  advertised: Endpoint | undefined,
  { port }: Endpoint,
): Endpoint | undefined {
  return advertised === undefined ? undefined : { host: advertised.host, port };
}

/**
 * Exits with a usage error if an advertised address is a wildcard, which other
 * nodes cannot connect to.
 */
function rejectWildcardAddresses(
  command: AnyCommand,
  addresses: Record<string, Endpoint>,
): void {
  for (const [flag, { host }] of Object.entries(addresses)) {
    if (host !== "0.0.0.0" && host !== "::") continue;
    command.error(
      `${
        flag === "--advertise-kafka-addr" ? "Kafka clients" : "Other nodes"
      } cannot reach this node at ${host}: set a routable address with ${flag}`,
    );
  }
}

/**
 * Exits with a usage error if an address is not a loopback address. Used with
 * --insecure.
 */
function requireLoopback(
  command: AnyCommand,
  addresses: Record<string, Endpoint>,
): void {
  for (const [flag, { host }] of Object.entries(addresses)) {
    if (isLoopback(host)) continue;
    command.error(
      `--insecure is for loopback addresses only, and ${flag} is ${host}. To use the network, omit --insecure. On the first machine, run \`proglog certs init\`, start the agent, and run \`proglog invite node HOST\` for each other machine`,
    );
  }
}
