/**
 * Serves the Kafka protocol on the connections that the listeners accept, and
 * bounds the memory that they hold together.
 */
import { TLSSocket } from "node:tls";
import type { Clock, Scheduler } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { KafkaListener } from "../../../core/membership/kafka_tags.ts";
import { NodeBudget } from "../../../core/node_budget.ts";
import {
  IDLE_TIMEOUT_MS,
  ServerConnection,
} from "../../protocol/kafka/connection.ts";
import { PLAIN_WRITE_BYTES_MAX } from "../../protocol/kafka/output_queue.ts";
import { RequestMemory } from "../../protocol/kafka/request_memory.ts";
import type { Caller } from "../../service/types.ts";
import { AdmissionQueue } from "../../transport/admission_queue.ts";
import { MemoryBudget } from "../../transport/memory_budget.ts";
import { type PumpLimits, SocketPump } from "../../transport/socket_pump.ts";
import type {
  AcceptedConnection,
  ServedConnection,
} from "../../transport/types.ts";
import { ResponseMemory } from "./response_memory.ts";
import type { Route } from "./route.ts";
import { Session, type SessionHost } from "./session.ts";

/** The part of the request memory for small requests, which never wait behind large ones. */
const SMALL_REQUESTS_FRACTION = 0.4;
/** How long a client without a certificate has to present a token. */
const LOGIN_TIMEOUT_MS = 30_000;
/**
 * The connection applies back-pressure itself. The timeout for reading a
 * response is long, because some consumers read only between two batches of work.
 */
const PUMP_LIMITS: PumpLimits = {
  pauseReadingAboveBytes: Infinity,
  keepaliveIntervalMs: 30_000,
  keepaliveTimeoutMs: IDLE_TIMEOUT_MS,
};

/** The dependencies of a `KafkaServer`. */
export interface KafkaServerOptions
  extends Omit<SessionHost, "routes" | "reserveResponse" | "readAdmission"> {
  readonly routes: readonly Route[];
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** The memory budget of the node. By default, memory is ample. */
  readonly nodeBudget?: NodeBudget | undefined;
  /** Called with the size of each read and write. */
  readonly onBytes?: (count: number) => void;
  /** Called for each connection. The result is called when it closes. */
  readonly onConnection?: (peer: Caller) => () => void;
}

/** The handler of the connections of all Kafka listeners. */
export class KafkaServer {
  readonly #options: KafkaServerOptions;
  readonly #host: SessionHost;
  readonly #sessions = new Set<Session>();
  readonly #requestMemory: Record<"large" | "small", RequestMemory>;
  readonly #responseBudget: MemoryBudget;
  readonly #admissionQueue: AdmissionQueue;

  constructor(options: KafkaServerOptions) {
    this.#options = options;
    const { nodeBudget = new NodeBudget() } = options;
    const requestBytes = nodeBudget.limits.kafka_requests;
    const small = new RequestMemory(requestBytes * SMALL_REQUESTS_FRACTION);
    const large = new RequestMemory(
      requestBytes * (1 - SMALL_REQUESTS_FRACTION),
    );
    this.#requestMemory = { large, small };
    this.#responseBudget = new MemoryBudget(nodeBudget.limits.kafka_responses);
    nodeBudget.track("kafka_requests", () => large.heldBytes + small.heldBytes);
    nodeBudget.track("kafka_responses", () => this.#responseBudget.heldBytes);
    nodeBudget.track("kafka_responses", () => this.#responseBudget.cachedBytes);
    this.#admissionQueue = new AdmissionQueue(
      this.#responseBudget,
      options.scheduler,
    );
    const responseMemory = new ResponseMemory(this.#responseBudget);
    this.#host = {
      ...options,
      routes: new Map(options.routes.map((route) => [route.api.key, route])),
      reserveResponse: (bytes) => responseMemory.reserve(bytes),
      spareMemory: this.#responseBudget,
    };
  }

  /** The sessions of the open connections. */
  get sessions(): ReadonlySet<Session> {
    return this.#sessions;
  }

  /** Takes ownership of a connection. */
  accept(
    accepted: AcceptedConnection,
    listener: KafkaListener,
  ): ServedConnection {
    const { socket } = accepted;
    const { clock, scheduler, onBytes, onConnection } = this.#options;
    const peer = this.#identify(accepted, listener);
    const readAdmission = this.#admissionQueue.join(() => socket.destroyed);
    const session: Session = new Session(
      { ...this.#host, readAdmission },
      {
        listener,
        peer,
        requiresToken: listener.protocol !== "plaintext" &&
          peer.subject === undefined,
        isDisconnected: () => connection.isDisconnected,
        getInput: () => connection,
        finish: () => connection.finish(),
        fail: (error) => connection.fail(error),
      },
    );
    const connection: ServerConnection = new ServerConnection({
      handler: session,
      writeBytesMax: socket instanceof TLSSocket
        ? undefined
        : PLAIN_WRITE_BYTES_MAX,
      memory: this.#requestMemory,
      clock,
      scheduler,
      socket: {
        wake: () => pump.wake(),
        pause: () => pump.reader.pause(),
        resume: () => pump.reader.resume(),
        destroy: (reason) => pump.destroy(reason),
      },
    });
    this.#sessions.add(session);
    const unregister = onConnection?.(peer);
    const cancelTimeout = this.#startLoginTimeout(session, connection);
    const stopWatch = this.#options.service.watchConnection(
      () => session.caller,
      (error) => {
        session.onError(error);
        // A producer that logs in again would resend the unacknowledged batches.
        connection.drain();
      },
    );
    const pump: SocketPump = new SocketPump({
      socket,
      open: () => connection,
      clock,
      scheduler,
      limits: PUMP_LIMITS,
      budget: this.#responseBudget,
      onBytes,
      onClosed: (reason) => {
        this.#sessions.delete(session);
        cancelTimeout?.();
        stopWatch();
        unregister?.();
        if (isProglogError(reason, "overloaded")) session.onError(reason);
      },
    });
    pump.reader.push(accepted.firstBytes);
    return pump;
  }

  /** Returns the caller of a new connection. A SASL listener ignores certificates. */
  #identify(
    { identity, address }: AcceptedConnection,
    { protocol }: KafkaListener,
  ): Caller {
    const { authenticator } = this.#options.service;
    if (protocol === "plaintext" && authenticator !== undefined) {
      return authenticator.createAnonymous(address);
    }
    const { subject, keyId, validity } = protocol === "ssl" && identity?.ok
      ? identity
      : {};
    return { subject, role: "client", address, keyId, validity };
  }

  /** Closes the connection unless the client authenticates in time. */
  #startLoginTimeout(
    session: Session,
    connection: ServerConnection,
  ): (() => void) | undefined {
    if (session.isAuthenticated) return undefined;
    return this.#options.scheduler.after(LOGIN_TIMEOUT_MS, () => {
      if (session.isAuthenticated) return;
      connection.fail(
        new ProglogError(
          "unauthenticated",
          `The client did not authenticate in ${LOGIN_TIMEOUT_MS} ms`,
        ),
      );
    });
  }
}
