/**
 * A listening TCP socket with a watchdog. When the process runs out of file
 * descriptors, the runtime stops accepting permanently and reports no error.
 * The watchdog therefore probes an idle port by connecting to it, and reopens
 * the port if the probes are not accepted.
 */
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import net, { type AddressInfo, type Server, type Socket } from "node:net";
import type { Scheduler } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";

/**
 * The listen backlog. It is set to the maximum of most systems, because a
 * connection flood fills the backlog before it reaches any other limit.
 */
const BACKLOG = 4_096;

/** The timing of the watchdog. */
export interface WatchdogLimits {
  /**
   * The time without a new connection after which the port is probed. The
   * interval doubles after each successful probe, because an idle port rarely
   * fails.
   */
  readonly intervalMs: number;
  /** Maximum time for a probe to be accepted. */
  readonly probeTimeoutMs: number;
}

/** The default timing of the watchdog. */
export const WATCHDOG_LIMITS: WatchdogLimits = {
  intervalMs: 5_000,
  probeTimeoutMs: 1_000,
};
/** Maximum multiple of `intervalMs` between probes. */
const INTERVAL_FACTOR_MAX = 8;
/**
 * The number of consecutive missed probes after which the port is reopened. A
 * single miss may be due to a stalled process.
 */
const PROBES_MISSED_MAX = 2;

/** Options for an `AcceptSocket`. */
export interface AcceptSocketOptions {
  readonly host: string;
  readonly port: number;
  readonly scheduler: Scheduler;
  readonly watchdog: WatchdogLimits;
  /** Called with each accepted socket, except the watchdog's probes. */
  readonly onSocket: (socket: Socket) => void;
  /** Called with a description when the port fails or cannot be reopened. */
  readonly onError: (reason: string) => void;
}

/**
 * Accepts TCP connections on one port, and reopens the port if it stops
 * working.
 */
export class AcceptSocket {
  readonly #options: AcceptSocketOptions;
  #server: Server | undefined;
  #host: string;
  #port = 0;
  #acceptCount = 0;
  #missedProbes = 0;
  #intervalFactor = 1;
  #isClosed = false;
  #cancelTimer: () => void = () => undefined;
  #probe: Socket | undefined;

  constructor(options: AcceptSocketOptions) {
    this.#options = options;
    this.#host = options.host;
  }

  /**
   * The bound host. It changes from "::" to "0.0.0.0" if the system has no
   * IPv6.
   */
  get host(): string {
    return this.#host;
  }

  /** The bound port; 0 before `open`. */
  get port(): number {
    return this.#port;
  }

  /**
   * Binds the port and starts the watchdog.
   *
   * @throws ProglogError `unavailable` if the port cannot be bound.
   */
  async open(): Promise<void> {
    this.#server = await this.#listen(this.#options.port);
    this.#port = (this.#server.address() as AddressInfo).port;
    this.#scheduleProbe();
  }

  /** Stops accepting. Resolves when all accepted sockets have closed. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelTimer();
    this.#probe?.destroy();
    const server = this.#server;
    if (server === undefined) return;
    await new Promise<void>((resolve) => server.close(() => resolve()));
  }

  async #listen(port: number): Promise<Server> {
    try {
      return await this.#listenOnce(port);
    } catch (error) {
      if (this.#host !== "::" || !isIpv6Unsupported(error)) throw error;
      this.#host = "0.0.0.0";
      return await this.#listenOnce(port);
    }
  }

  #listenOnce(port: number): Promise<Server> {
    const host = this.#host;
    const server = net.createServer((socket) => {
      this.#acceptCount += 1;
      this.#onAccepted(socket);
    });
    return new Promise((resolve, reject) => {
      const fail = (error: Error) => reject(listenError({ host, port }, error));
      server.once("error", fail);
      server.listen({ host, port, backlog: BACKLOG }, () => {
        server.off("error", fail);
        server.on("error", (error) => this.#options.onError(error.message));
        resolve(server);
      });
    });
  }

  /**
   * Passes an accepted socket to `onSocket`, unless it is the watchdog's probe.
   * The probe is recognized by its local port, which is known only once it has
   * connected.
   */
  #onAccepted(socket: Socket): void {
    const probe = this.#probe;
    if (probe === undefined) return this.#options.onSocket(socket);
    let isHandled = false;
    const handle = () => {
      if (isHandled) return;
      isHandled = true;
      const isProbe = socket.remotePort === probe.localPort;
      if (!isProbe) return this.#options.onSocket(socket);
      socket.on("error", () => undefined);
      socket.destroy();
    };
    if (!probe.connecting) return handle();
    probe.once("connect", handle);
    probe.once("close", handle);
  }

  /** Schedules a probe, which is skipped if a connection is accepted first. */
  #scheduleProbe(): void {
    if (this.#isClosed) return;
    const acceptCount = this.#acceptCount;
    this.#cancelTimer = this.#options.scheduler.after(
      this.#options.watchdog.intervalMs * this.#intervalFactor,
      () => {
        if (this.#acceptCount === acceptCount) return this.#sendProbe();
        this.#missedProbes = 0;
        this.#intervalFactor = 1;
        this.#scheduleProbe();
      },
    );
  }

  #sendProbe(): void {
    const acceptCount = this.#acceptCount;
    const host = toDialableHost(this.#host);
    const probe = net.connect({ host, port: this.#port });
    let isOutOfFiles = false;
    probe.on("error", (error) => {
      isOutOfFiles = "code" in error && error.code === "EMFILE";
    });
    this.#probe = probe;
    this.#cancelTimer = this.#options.scheduler.after(
      this.#options.watchdog.probeTimeoutMs,
      () => {
        probe.destroy();
        this.#probe = undefined;
        // The probe could not get a file descriptor, so it did not test the
        // port.
        if (isOutOfFiles) return this.#scheduleProbe();
        this.#missedProbes = this.#acceptCount === acceptCount
          ? this.#missedProbes + 1
          : 0;
        this.#intervalFactor = this.#missedProbes > 0
          ? 1
          : Math.min(2 * this.#intervalFactor, INTERVAL_FACTOR_MAX);
        if (this.#missedProbes < PROBES_MISSED_MAX) {
          return this.#scheduleProbe();
        }
        this.#reopen();
      },
    );
  }

  #reopen(): void {
    const { onError } = this.#options;
    onError("the port is not accepting connections: reopening it");
    this.#missedProbes = 0;
    this.#server?.close();
    this.#listen(this.#port).then(
      (server) => {
        this.#server = server;
        if (this.#isClosed) server.close();
        else this.#scheduleProbe();
      },
      (error: Error) => {
        onError(error.message);
        if (this.#isClosed) return;
        this.#cancelTimer = this.#options.scheduler.after(
          this.#options.watchdog.probeTimeoutMs,
          () => this.#reopen(),
        );
      },
    );
  }
}

/**
 * Returns the address to probe. A wildcard host uses 127.0.0.1, because many
 * containers have no ::1 and "::" accepts IPv4 too.
 */
function toDialableHost(host: string): string {
  return host === "0.0.0.0" || host === "::" ? "127.0.0.1" : host;
}

function listenError(endpoint: Endpoint, cause: Error): ProglogError {
  const isPortInUse = "code" in cause && cause.code === "EADDRINUSE";
  return new ProglogError(
    "unavailable",
    `Cannot listen on ${formatEndpoint(endpoint)}: ${
      isPortInUse ? "another process uses the port" : cause.message
    }`,
    { details: { kind: "listen" }, cause },
  );
}

function isIpv6Unsupported(error: unknown): boolean {
  const cause = isProglogError(error) ? error.cause : undefined;
  return cause instanceof Error && "code" in cause &&
    cause.code === "EAFNOSUPPORT";
}
