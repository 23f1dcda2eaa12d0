/**
 * `proglog agent`: runs a node until it receives a stop signal, fails or leaves
 * the cluster. SIGHUP reloads the settings.
 */
import { resolve } from "node:path";
import { createMemory } from "../../../net/os/memory.ts";
import { getEnv, onSignal, type Signal } from "../../../net/os/process.ts";
import { isTerminal } from "../../../net/os/terminal.ts";
import {
  type AnyCommand,
  Command,
  CommanderError,
  type CommandWith,
  optionSource,
} from "../../options/commander.ts";
import { requireEndpoint } from "../../../core/address.ts";
import { Agent } from "../../../net/agent/agent.ts";
import type {
  AgentOptions,
  ReloadableOptions,
} from "../../../net/agent/agent_config.ts";
import {
  createLogger,
  type Logger,
  type RootLogger,
} from "../../../net/telemetry/logger.ts";
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import {
  addAgentOptions,
  type AgentCommand,
  type AgentValues,
  readAgentOptions,
} from "./agent_options.ts";
import { resolveAgentAddresses, withStartHint } from "./agent_start.ts";
import {
  type ConsoleValues,
  readConsoleRequest,
} from "./container/console_options.ts";
import { joinByInvitation, readNodeSettings } from "./agent_join.ts";
import { defaultConfigFile } from "../../../net/settings/sources.ts";
import { zeroRetentionWarnings } from "../../options/limit_options.ts";
import { chooseDataDirectory } from "../../options/data_directory.ts";
import { writeAgentRecord } from "../../../net/settings/local_agent.ts";
import { SETTING_NAMES } from "../../options/setting_names.ts";
import { isProglogError } from "../../../core/errors.ts";
import {
  applySettings,
  configurableOptions,
  literalPathWarnings,
} from "../../options/settings.ts";

/** The info messages that an agent prints on a terminal, unless --log-level is set. */
const BRIEF_MESSAGES =
  /^(opened data|serving|waiting for|accepted the invitation|ready$|stopped$)/;

/**
 * Starts an agent, and stops it after a signal or when it leaves the cluster.
 */
export async function runAgent(
  command: CommandWith<AgentValues & ConsoleValues>,
): Promise<void> {
  const requestedOptions = readAgentOptions(command);
  const consoleRequest = readConsoleRequest(command);
  const isBrief = isTerminal("stderr") &&
    requestedOptions.logFormat === "text" &&
    optionSource(command, "logLevel") === "default";
  const logger = createLogger({
    level: requestedOptions.logLevel,
    format: requestedOptions.logFormat,
    ...isBrief && { infoFilter: BRIEF_MESSAGES },
  });
  const kafkaMode = command.opts().kafkaEnv &&
    await (await import("./container/kafka_mode.ts"))
      .applyKafkaMode(command, logger);
  const isDataDirSet = optionSource(command, "dataDir") !== "default";
  const { directory: dataDirectory, warnings: dataDirectoryWarnings } =
    isDataDirSet
      ? { directory: resolve(command.opts().dataDir), warnings: [] }
      : chooseDataDirectory(getEnv);
  const warnings = [
    ...dataDirectoryWarnings,
    ...zeroRetentionWarnings(command.opts()),
    ...literalPathWarnings(command, getEnv),
  ];
  for (const warning of warnings) logger.warn(warning);
  await joinByInvitation(command, { dataDirectory, logger });
  let handleReloadSignal = () =>
    logger.warn("ignoring the reload signal: the agent is still starting");
  using signals = listenForSignals(() => handleReloadSignal());
  const { stopSignal } = signals;
  const pendingOptions = resolveAgentAddresses({
    ...readAgentOptions(command),
    ...kafkaMode?.options,
    dataDirectory,
  }, {
    command,
    logger,
  });
  const options = await Promise.race([pendingOptions, stopSignal]);
  if (typeof options === "string") {
    return logger.info("stopped", { cause: options });
  }
  await using consoleProcess = consoleRequest &&
    await (await import("./container/console_process.ts")).ConsoleProcess
      .prepare(consoleRequest, { options, logger });
  const agent = await Agent.start(options, logger).catch((error) => {
    throw withStartHint(error, options);
  });
  consoleProcess?.start(agent.address);
  // Loading the code leaves about 15 MB of free pages in the allocator.
  createMemory().releaseFreePages();
  handleReloadSignal = () => reloadSettings(command, { agent, logger });
  const register = () =>
    registerLocalAgent(agent, { ...kafkaMode, command, options, logger });
  let unregister = register();
  try {
    const { failure, leftCluster, joinedCluster } = agent;
    // If the agent fails, this throws and skips the graceful stop, during which
    // the agent could acknowledge further writes and then lose them.
    const ended = Promise.race([stopSignal, failure, leftCluster]);
    if (await Promise.race([ended, joinedCluster]) === undefined) {
      // The first record may lack the ID of the cluster.
      unregister = register();
    }
    const cause = await ended;
    logger.info(LOG_MESSAGES.stopping, { cause });
  } catch (error) {
    // In a container, the Kafka listeners open after the start.
    throw withStartHint(error, options);
  } finally {
    unregister();
  }
  await agent.stop();
  logger.info("stopped");
}

/**
 * Registers the agent so that local commands can find it, and returns a
 * function that unregisters it. A failure is logged and otherwise ignored.
 */
function registerLocalAgent(
  agent: Agent,
  { command, options, logger, configDirectory }: {
    readonly configDirectory?: string | undefined;
    readonly command: AgentCommand;
    readonly options: AgentOptions;
    readonly logger: Logger;
  },
): () => void {
  const { nodeName: name, dataDirectory, rpcAddress: { host } } = options;
  const address = requireEndpoint(agent.address);
  const listenAddress = { host, port: agent.rpcPort };
  try {
    return writeAgentRecord(
      {
        name,
        dataDirectory,
        configDirectory,
        listenAddress,
        address,
        clusterId: agent.clusterId,
        configFile: resolve(
          command.opts().configFile ?? defaultConfigFile(getEnv),
        ),
        settings: readNodeSettings(command),
      },
      getEnv,
    );
  } catch (error) {
    logger.debug("cannot register the agent: local commands need --addr", {
      error,
    });
    return () => undefined;
  }
}

/**
 * Listens for stop and reload signals. SIGHUP triggers a reload, unless stderr
 * is a terminal, in which case it means that the terminal was closed and is
 * treated as a stop signal.
 */
function listenForSignals(
  onReload: () => void,
): { stopSignal: Promise<Signal> } & Disposable {
  const stop = Promise.withResolvers<Signal>();
  const unlisten = onSignal(["SIGINT", "SIGTERM", "SIGHUP"], (signal) => {
    if (signal === "SIGHUP" && !isTerminal("stderr")) onReload();
    else stop.resolve(signal);
  }, { handlesIgnoredHangup: !isTerminal("stderr") });
  return { stopSignal: stop.promise, [Symbol.dispose]: unlisten };
}

/**
 * The options that can change without a restart, mapped to their fields in
 * `ReloadableOptions`.
 */
const RELOADABLE_OPTIONS: Readonly<Record<string, keyof ReloadableOptions>> = {
  "log-level": "logLevel",
  "limit": "limits",
  "disk-free-min": "diskFreeMinBytes",
};

/**
 * Reads the settings again from the command line, the environment and the
 * config file. Applies those that can change at run time, and logs the changed
 * ones that need a restart. If the new settings are invalid, the current ones
 * stay in effect.
 */
function reloadSettings(
  command: AnyCommand,
  { agent, logger }: {
    readonly agent: Pick<Agent, "reload">;
    readonly logger: RootLogger;
  },
): void {
  try {
    const reloadedCommand = rereadCommand(command);
    agent.reload(readAgentOptions(reloadedCommand));
    const changed = configurableOptions(reloadedCommand)
      .filter((option) => {
        const key = option.attributeName();
        return serializeOption(command, key) !==
          serializeOption(reloadedCommand, key);
      }).map((option) => option.name());
    const restartRequiredNames = changed.filter((name) =>
      !Object.hasOwn(RELOADABLE_OPTIONS, name)
    );
    if (restartRequiredNames.length > 0) {
      logger.warn("some changed settings need a restart", {
        settings: restartRequiredNames.join(", "),
      });
    }
    logger.info("reloaded the settings", {
      in_force: Object.keys(RELOADABLE_OPTIONS).join(", "),
    });
  } catch (error) {
    if (!(error instanceof CommanderError) && !isProglogError(error)) {
      throw error;
    }
    logger.error("cannot reload the settings: keeping the current ones", {
      error,
    });
  }
}

/**
 * Returns a new command with the original flags and freshly read values for all
 * other options.
 */
function rereadCommand(command: AnyCommand): AgentCommand {
  const reloadedCommand = addAgentOptions(new Command("agent"))
    .exitOverride()
    .configureOutput({ writeErr: () => undefined });
  for (const option of configurableOptions(command)) {
    const key = option.attributeName();
    if (command.getOptionValueSource(key) !== "cli") continue;
    reloadedCommand.setOptionValueWithSource(
      key,
      command.getOptionValue(key),
      "cli",
    );
  }
  applySettings(reloadedCommand, { env: getEnv, knownKeys: SETTING_NAMES });
  return reloadedCommand;
}

function serializeOption(command: AnyCommand, key: string): string {
  return JSON.stringify(command.getOptionValue(key)) ?? "";
}
