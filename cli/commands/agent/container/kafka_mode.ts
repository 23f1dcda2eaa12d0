/**
 * `proglog agent --kafka-env`: configures an agent to take the place of a Kafka
 * container. Flags, PROGLOG_ variables and the config file override all that it sets.
 */
import { existsSync, readFileSync, renameSync } from "node:fs";
import { hostname } from "node:os";
import { basename, dirname, join } from "node:path";
import { VALIDITY_DAYS_MAX } from "../../../../certs/validation.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { configDirectory } from "../../../../net/auth/security_files.ts";
import { getAllVariables, getEnv } from "../../../../net/os/process.ts";
import type { Logger } from "../../../../net/telemetry/logger.ts";
import { optionSource, setOption } from "../../../options/commander.ts";
import { applyFallback } from "../../../options/settings.ts";
import type { AgentCommand } from "../agent_options.ts";
import { translateKafkaVariables } from "./kafka_variables.ts";
import { chooseVolume, IMAGE_DATA_DIRECTORY } from "./volumes.ts";

const FLAG = "--kafka-env";

/**
 * Sets the command's options from the KAFKA_ variables, and creates certificates if there
 * are none. Returns the settings that have no option, or undefined without a listener.
 */
export async function applyKafkaMode(command: AgentCommand, logger: Logger) {
  const values = { ...command.opts() };
  const isStandalone =
    values.join.length + values.startJoinAddrs.length === 0 &&
    (values.bootstrapExpect ?? 1) === 1;
  const node = { hostName: hostname(), isStandalone };
  const translation = translateKafkaVariables(getAllVariables(), node);
  if (translation === undefined) return undefined;
  const { settings, ignored, logDirectories, createsTopics } = translation;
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
  if (ignored.length > 0) {
    logger.warn("ignoring Kafka variables", { names: ignored.join(", ") });
  }
  if (values.dataDir === IMAGE_DATA_DIRECTORY) {
    const mountInfo = readFileSync("/proc/self/mountinfo", "utf8");
    const volume = chooseVolume(logDirectories, mountInfo, existsSync);
    for (const warning of volume.warnings) logger.warn(warning);
    setOption(command, "dataDir", { value: volume.directory, source: "cli" });
  }
  const lacksCa = !values.insecure && !existsSync(values.serverTlsCaFile);
  return {
    options: { grantsAnonymous: !values.insecure, createsTopics },
    ...isStandalone && lacksCa && await useOwnCertificates(command),
  };
}

/**
 * Creates the security files in the data directory once, and uses them in place of the
 * missing ones. Nobody would renew the certificates, so they have the longest validity.
 */
async function useOwnCertificates(command: AgentCommand) {
  const own = join(command.opts().dataDir, "certs");
  if (!existsSync(own)) {
    const { initSecurityFiles } = await import("../../../../net/auth/pki.ts");
    const files = { directory: `${own}.new`, validityDays: VALIDITY_DAYS_MAX };
    try {
      initSecurityFiles({ ...files, existing: "replace" });
      renameSync(files.directory, own);
    } catch (cause) {
      const message =
        `Cannot create ${own}: mount a volume that the container's user can write to, or set that user to the volume's owner`;
      throw new ProglogError("disk_failed", message, { cause });
    }
  }
  for (const option of command.options) {
    const path = `${option.defaultValue}`;
    if (dirname(path) !== configDirectory(getEnv) || existsSync(path)) continue;
    const text = join(own, basename(path));
    applyFallback(command, option.name(), { text, origin: FLAG });
  }
  return { configDirectory: own };
}
