/**
 * `proglog agent --console-addr`: serves the console to the anonymous subject. It runs in
 * a child process, so that neither its decoding nor its failure can affect the node.
 */
import { type Endpoint, formatEndpoint } from "../../../../core/address.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { sleep } from "../../../../core/timing/time.ts";
import type { AgentOptions } from "../../../../net/agent/agent_config.ts";
import { isLoopback } from "../../../../net/auth/loopback.ts";
import { createScheduler } from "../../../../net/os/clock.ts";
import { getProgramCommand, startProcess } from "../../../../net/os/process.ts";
import type { Logger } from "../../../../net/telemetry/logger.ts";
import {
  AcceptSocket,
  WATCHDOG_LIMITS,
} from "../../../../net/transport/accept_socket.ts";
import type { RegistryOptions } from "../../../schemas/types.ts";
import {
  CONSOLE_CHILD_ARGUMENT,
  type ConsoleChildSettings,
  LISTENING_PREFIX,
} from "../../../shared/console_child.ts";
import { COMMAND_V8_FLAGS } from "../../../shared/v8_flags.ts";
import { CONSOLE_TIMEOUT_MS, type ConsoleRequest } from "./console_options.ts";

const RESTART_DELAY_MIN_MS = 250;
/** The longest delay of a restart. A child that has run this long resets the delay. */
const RESTART_DELAY_MAX_MS = 30_000;

/** Runs the console's process, and restarts it whenever it exits. */
export class ConsoleProcess implements AsyncDisposable {
  readonly #address: Endpoint;
  readonly #registry: RegistryOptions | undefined;
  readonly #options: AgentOptions;
  readonly #logger: Logger;
  readonly #stopping = new AbortController();
  #supervising: Promise<void> | undefined;

  /**
   * Checks that the console can use its address, before the node starts. Throws
   * `ProglogError` if it cannot.
   */
  static async prepare(
    request: ConsoleRequest,
    { options, logger }: {
      readonly options: AgentOptions;
      readonly logger: Logger;
    },
  ): Promise<ConsoleProcess> {
    const problem = findConflict(request.address, options) ??
      await tryListen(request.address);
    if (problem === undefined) {
      return new ConsoleProcess(request, options, logger);
    }
    throw new ProglogError(
      "invalid_argument",
      `Cannot serve the console on ${
        formatEndpoint(request.address)
      }: ${problem}`,
      { details: { kind: "console_address" } },
    );
  }

  private constructor(
    { address, registry }: ConsoleRequest,
    options: AgentOptions,
    logger: Logger,
  ) {
    this.#address = address;
    this.#registry = registry;
    this.#options = options;
    this.#logger = logger;
  }

  /** Starts the console in the background, for the node at `nodeAddress`. */
  start(nodeAddress: string): void {
    const { security } = this.#options;
    this.#logger.warn(describeExposure(this.#address));
    this.#supervising = this.#supervise({
      address: this.#address,
      hosts: listHosts(this.#address, this.#options),
      connection: {
        addrs: [nodeAddress],
        // Nodes let only a peer call on behalf of the anonymous subject.
        tls: security.kind === "tls" ? security.peer : undefined,
        timeoutMs: CONSOLE_TIMEOUT_MS,
        clusterId: undefined,
        json: false,
      },
      registry: this.#registry,
    });
  }

  /** Ends the console's process, and waits for its exit. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.abort();
    await this.#supervising;
  }

  async #supervise(settings: ConsoleChildSettings): Promise<void> {
    const { signal } = this.#stopping;
    const scheduler = createScheduler();
    let delayMs = RESTART_DELAY_MIN_MS;
    while (!signal.aborted) {
      const startMs = performance.now();
      await this.#runChild(settings).catch((error) =>
        this.#logger.error("cannot run the console", { error })
      );
      if (signal.aborted) return;
      if (performance.now() - startMs >= RESTART_DELAY_MAX_MS) {
        delayMs = RESTART_DELAY_MIN_MS;
      }
      this.#logger.warn("the console has exited: restarting it", {
        delay_ms: delayMs,
      });
      await sleep(scheduler, delayMs, signal);
      delayMs = Math.min(2 * delayMs, RESTART_DELAY_MAX_MS);
    }
  }

  /** Runs one child until it exits. */
  async #runChild(settings: ConsoleChildSettings): Promise<void> {
    const program = getProgramCommand([COMMAND_V8_FLAGS, "--quiet"]);
    const child = startProcess([...program, CONSOLE_CHILD_ARGUMENT], {
      env: {},
      input: `${JSON.stringify(settings)}\n`,
      onLine: (line) => this.#logLine(line),
    });
    // The console stores nothing, and a busy one would not handle SIGTERM.
    const kill = (): void => child.kill("SIGKILL");
    const { signal } = this.#stopping;
    signal.addEventListener("abort", kill);
    await child.exited.finally(() => signal.removeEventListener("abort", kill));
  }

  #logLine(line: string): void {
    if (!line.startsWith(LISTENING_PREFIX)) {
      return this.#logger.warn("output of the console", { text: line });
    }
    const port = Number(line.slice(LISTENING_PREFIX.length));
    this.#logger.info("serving the console", {
      console_addr: formatEndpoint({ ...this.#address, port }),
      ...this.#registry && { schema_registry: this.#registry.url },
    });
  }
}

/** Returns the reason why the node's own settings rule out an address, if they do. */
function findConflict(
  { host, port }: Endpoint,
  options: AgentOptions,
): string | undefined {
  if (options.security.kind === "insecure" && !isLoopback(host)) {
    return "--insecure is for loopback addresses only";
  }
  // The node opens its Kafka listeners later, so the console could take their port.
  const { rpcAddress, bindAddress, httpAddress, kafkaAddress } = options;
  const isTaken = [rpcAddress, bindAddress, httpAddress, kafkaAddress].flat()
    .some((address) => address?.port === port);
  return isTaken && port !== 0 ? "the node itself uses the port" : undefined;
}

/** Opens and closes a port, and returns the reason if that fails. */
async function tryListen(address: Endpoint): Promise<string | undefined> {
  const socket = new AcceptSocket({
    ...address,
    scheduler: createScheduler(),
    watchdog: WATCHDOG_LIMITS,
    onSocket: (client) => client.destroy(),
    onError: () => undefined,
  });
  try {
    await socket.open();
    return undefined;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return error.message.replace(/^Cannot listen on \S+ /, "");
  } finally {
    await socket.close();
  }
}

/** Returns the warning that says who can use the console. */
function describeExposure({ host }: Endpoint): string {
  return isLoopback(host)
    ? "the console listens on loopback, which a published port does not reach, and gives every local program the rights of *anonymous: for other clients, leave the host of --console-addr empty, as in :8500"
    : "the console has no login and no TLS: anyone who reaches its port has the rights of *anonymous, which by default can read, change and delete all topics. For logins, run `proglog console --login` instead";
}

/** Returns the names under which clients know this node. */
function listHosts(address: Endpoint, options: AgentOptions): string[] {
  const { advertiseKafkaAddress, kafkaAddress, advertiseRpcAddress } = options;
  const hosts = [address, advertiseKafkaAddress, kafkaAddress]
    .concat(advertiseRpcAddress).flat()
    .flatMap((endpoint) => endpoint?.host.toLowerCase() ?? []);
  return [...new Set(hosts)];
}
