/**
 * `proglog agent --kafka-env`: configures an agent to take the place of a Kafka
 * container. Flags, PROGLOG_ variables and the config file override all that it sets.
 */
import {
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
} from "node:fs";
import { hostname } from "node:os";
import { basename, dirname, join } from "node:path";
import {
  isValidHost,
  VALIDITY_DAYS_MAX,
} from "../../../../certs/validation.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { PROPOSAL_BYTES_MAX } from "../../../../core/limits.ts";
import type { KafkaSetup } from "../../../../net/agent/agent_config.ts";
import {
  configDirectory,
  SECURITY_FILES,
} from "../../../../net/auth/security_files.ts";
import { parseProperties } from "../../../../net/kafka_client/properties.ts";
import { readText, writeAtomically } from "../../../../net/os/files.ts";
import { getAllVariables, getEnv } from "../../../../net/os/process.ts";
import { getSystemCode } from "../../../../net/os/system_error.ts";
import type { Logger } from "../../../../net/telemetry/logger.ts";
import { optionSource, setOption } from "../../../options/commander.ts";
import { applyFallback, type Fallback } from "../../../options/settings.ts";
import type { AgentCommand } from "../agent_options.ts";
import {
  type PropertiesFile,
  translateKafkaVariables,
} from "./kafka_variables.ts";
import { chooseVolume, IMAGE_DATA_DIRECTORY } from "./volumes.ts";

const FLAG = "--kafka-env";
/** The variable with the path of server.properties. The image's entry point sets it. */
const PROPERTIES_VARIABLE = "KAFKA_SERVER_PROPERTIES";
/** The message that follows the listeners. Testcontainers waits for these phrases of Kafka. */
const READY_MESSAGE =
  "serving in place of Kafka ([KafkaServer id=1] started; Kafka Server started; Transitioning from RECOVERY to RUNNING)";
/** The directory of the scripts that Bitnami's image runs before its broker starts. */
const INIT_DIRECTORY = "/docker-entrypoint-initdb.d";
const INIT_REFUSAL =
  `The scripts in ${INIT_DIRECTORY} would not run: remove that mount, and declare topics with KAFKA_CREATE_TOPICS or run the scripts from \`command:\``;
const LOOPBACK_WARNING =
  "no variable declares a listener, so Kafka clients can connect only from inside this container: to serve anyone who reaches it, without TLS or a login, set KAFKA_LISTENERS=PLAINTEXT://:9092 and KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092, or with the name of this service for other containers";

/**
 * Sets the command's options from the KAFKA_ variables, and creates certificates if there
 * are none. Returns the settings that have no option, or undefined without a listener.
 */
export async function applyKafkaMode(command: AgentCommand, logger: Logger) {
  const values = { ...command.opts() };
  const isStandalone =
    values.join.length + values.startJoinAddrs.length === 0 &&
    (values.bootstrapExpect ?? 1) === 1;
  const isUnconfigured = isStandalone && hasNoConfiguration(command);
  const node = { hostName: hostname(), isStandalone, isUnconfigured };
  const { [PROPERTIES_VARIABLE]: path, ...environment } = getAllVariables();
  const file = path ? readPropertiesFile(path) : undefined;
  const translation = translateKafkaVariables(environment, node, file);
  if (translation === undefined) return undefined;
  if (!isEmpty(INIT_DIRECTORY)) {
    throw new ProglogError("invalid_argument", INIT_REFUSAL);
  }
  const { settings, unneeded, logDirectories, createsTopics } = translation;
  // The advertised addresses belong to the listeners of the same source.
  const hasListeners = optionSource(command, "kafkaAddr") !== "default";
  for (const [name, setting] of Object.entries(settings)) {
    if (hasListeners && name === "advertise-kafka-addr") continue;
    applyFallback(command, name, setting);
  }
  applyFallback(command, "kafka-defaults", { text: "true", origin: FLAG });
  if (isStandalone) {
    // The host name changes whenever the container is recreated.
    applyFallback(command, "node-name", { text: "kafka", origin: FLAG });
    applyFallback(command, "bootstrap", { text: "true", origin: FLAG });
  }
  if (isStandalone && translation.hasExternalController) {
    logger.warn(
      "this node is a cluster of its own: it joins no ZooKeeper, controller or other broker",
    );
  }
  if (translation.isLoopbackOnly) logger.warn(LOOPBACK_WARNING);
  else if (!hasListeners) warnOfListeners(settings["kafka-addr"]!, logger);
  if (unneeded.length > 0) {
    const names = unneeded.join(", ");
    logger.info("these Kafka variables are not needed here", { names });
  }
  const recordLimit = settings["record-bytes-max"];
  if (recordLimit && Number(recordLimit.text) > PROPOSAL_BYTES_MAX) {
    logger.warn(
      `${recordLimit.origin} applies only in part: a batch can have at most ${PROPOSAL_BYTES_MAX} bytes`,
    );
  }
  if (values.dataDir === IMAGE_DATA_DIRECTORY) {
    const mountInfo = readFileSync("/proc/self/mountinfo", "utf8");
    const volume = chooseVolume(logDirectories, mountInfo, existsSync);
    for (const warning of volume.warnings) logger.warn(warning);
    setOption(command, "dataDir", { value: volume.directory, source: "cli" });
  }
  const lacksCa = !values.insecure && !existsSync(values.serverTlsCaFile);
  const kafkaSetup: KafkaSetup = {
    grantsAnonymous: !values.insecure,
    topics: translation.topics,
    readyMessage: READY_MESSAGE,
  };
  return {
    options: { kafkaSetup, createsTopics },
    ...isStandalone && lacksCa && await useOwnCertificates(command, logger),
  };
}

/** Warns of declared listeners that a published port may not reach. */
function warnOfListeners({ text, origin }: Fallback, logger: Logger): void {
  const listeners = text.split(",");
  if (listeners.every((it) => /\/\/(127\.|\[::1\])/.test(it))) {
    logger.warn(
      `${origin} has only loopback addresses, so Kafka clients can connect only from inside this container: to serve anyone who reaches it, leave the host empty, as in PLAINTEXT://:9092`,
    );
  }
  const isAdvertisedOnly = origin === "KAFKA_ADVERTISED_LISTENERS";
  if (isAdvertisedOnly && !listeners.some((it) => it.endsWith(":9092"))) {
    logger.warn(
      `without KAFKA_LISTENERS, the node listens on the ports of ${origin}, and not on 9092: if a published port leads to 9092, set KAFKA_LISTENERS, as in PLAINTEXT://:9092`,
    );
  }
}

/**
 * Reports whether nothing suggests that the node is meant to run with certificates of its
 * operator: no option for security or Kafka, no security file, and no data from such a run.
 */
function hasNoConfiguration(command: AgentCommand): boolean {
  const { dataDir } = command.opts();
  const hasOption = command.options.some((option) =>
    /^(kafka-addr|insecure|tokens-file)$|tls|acl/.test(option.name()) &&
    (command.getOptionValueSource(option.attributeName()) ?? "default") !==
      "default"
  );
  return !hasOption && isEmpty(configDirectory(getEnv)) &&
    (isEmpty(dataDir) || existsSync(join(dataDir, "certs")));
}

/** Reports whether a directory is empty or missing. An unreadable one is neither. */
function isEmpty(directory: string): boolean {
  try {
    return readdirSync(directory).length === 0;
  } catch (error) {
    return getSystemCode(error) === "ENOENT";
  }
}

/** Names the owner of a path, or else of its closest ancestor that this process can see. */
function describeOwner(path: string): string {
  if (!existsSync(path)) return describeOwner(dirname(path));
  return `"${statSync(path).uid}", the owner of ${path}`;
}

function readPropertiesFile(path: string): PropertiesFile {
  const file = { noun: "properties file", kind: "config" } as const;
  try {
    return { path, properties: parseProperties(readText(path, file)) };
  } catch (cause) {
    if (isProglogError(cause) && "line" in cause.details) throw cause;
    const message =
      `Cannot read ${path}: mount a file there that the container's user can read`;
    throw new ProglogError("invalid_argument", message, { cause });
  }
}

/**
 * Creates the security files in the data directory once, and uses them in place of the
 * missing ones. Nobody would renew the certificates, so they have the longest validity.
 */
async function useOwnCertificates(command: AgentCommand, logger: Logger) {
  const own = join(command.opts().dataDir, "certs");
  if (!existsSync(own)) {
    const { initSecurityFiles } = await import("../../../../net/auth/pki.ts");
    const files = { directory: `${own}.new`, validityDays: VALIDITY_DAYS_MAX };
    try {
      initSecurityFiles({ ...files, existing: "replace" });
      renameSync(files.directory, own);
    } catch (cause) {
      const message =
        `Cannot create ${own}: use a named volume, or set \`user:\` to ${
          describeOwner(dirname(own))
        }`;
      throw new ProglogError("disk_failed", message, { cause });
    }
  }
  const { host } = command.opts().advertiseRpcAddr ?? {};
  if (host !== undefined) await addCertificateHost(own, { host, logger });
  for (const option of command.options) {
    const path = `${option.defaultValue}`;
    if (dirname(path) !== configDirectory(getEnv) || existsSync(path)) continue;
    const text = join(own, basename(path));
    applyFallback(command, option.name(), { text, origin: FLAG });
  }
  return { configDirectory: own };
}

/**
 * Reissues the server certificate with the same CA if it lacks the host under which other
 * containers reach the node.
 */
async function addCertificateHost(
  directory: string,
  { host, logger }: { readonly host: string; readonly logger: Logger },
): Promise<void> {
  const { ca, server } = SECURITY_FILES;
  if (!isValidHost(host) || !existsSync(join(directory, ca.key))) return;
  const { planRenewal } = await import("../../../../net/auth/pki.ts");
  const { describeCertificates } = await import(
    "../../../../net/auth/certificate_report.ts"
  );
  const isCovered = describeCertificates(directory, Date.now())
    .some(({ file, hosts }) =>
      file === server.certificate && hosts.includes(host.toLowerCase())
    );
  if (isCovered) return;
  const files = planRenewal({
    directory,
    hosts: [host.toLowerCase()],
    validityDays: VALIDITY_DAYS_MAX,
  });
  // The certificate comes last, so that the next start repeats an interrupted change.
  for (const name of [server.key, server.certificate]) {
    writeAtomically(...files.filter(({ path }) => basename(path) === name));
  }
  logger.info("added the advertised host to the server certificate", { host });
}
