/**
 * The SASL state of one connection: its login, and its re-authentications (KIP-368).
 * mechanisms.ts verifies the messages.
 */
import type { Clock } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import {
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
} from "../../protocol/kafka/messages/connection.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import type { Caller } from "../../service/types.ts";
import {
  type LoginContext,
  MECHANISMS,
  startMechanism,
  type Step,
} from "./mechanisms.ts";

/** Maximum size of a SASL message. */
const MESSAGE_BYTES_MAX = 64 * 1024;
const UTF8 = new TextEncoder();

/** The dependencies of a `SaslExchange`. */
export interface SaslOptions extends LoginContext {
  readonly clock: Pick<Clock, "monotonicMs">;
  /** The time after which a client must authenticate again, or Infinity. */
  readonly lifetimeMs: number;
  /** Records a rejected login. */
  onRejected(error: ProglogError): void;
  /** Reports an error, and closes the connection after the response. */
  onFailure(error: ProglogError): void;
}

/** The identity of a connection, and the exchange that is in progress. */
export class SaslExchange {
  readonly #options: SaslOptions;
  #caller: Caller;
  #mechanism: string | undefined;
  #step: Step | undefined;
  #isRaw = false;
  #expiresAtMs = Infinity;

  constructor(options: SaslOptions) {
    this.#options = options;
    this.#caller = options.peer;
  }

  /** The identity of the client. Until it logs in, it is the connection's peer. */
  get caller(): Caller {
    return this.#caller;
  }

  /** Whether the next message is a SASL message without a Kafka header. */
  get expectsRawMessage(): boolean {
    return this.#isRaw && this.#step !== undefined;
  }

  /** Throws `unauthenticated` if the client has not re-authenticated in time. */
  checkLifetime(): void {
    if (this.#expiresAtMs === Infinity) return;
    if (this.#options.clock.monotonicMs() <= this.#expiresAtMs) return;
    throw authenticationError(
      "The SASL session has expired: the client did not re-authenticate within --kafka-session-lifetime",
    );
  }

  /** Extends the session by a quota's delay, during which the client cannot re-authenticate. */
  extendLifetime(delayMs: number): void {
    this.#expiresAtMs += delayMs;
  }

  /** Serves a SaslHandshake request. */
  handshake(
    apiVersion: number,
    { mechanism }: RequestOf<typeof SASL_HANDSHAKE>,
  ): ResponseOf<typeof SASL_HANDSHAKE> {
    // Re-authentication cannot change the mechanism.
    const mechanisms = this.#mechanism ? [this.#mechanism] : [...MECHANISMS];
    if (this.#step !== undefined) {
      this.#options.onFailure(unexpectedError(SASL_HANDSHAKE.name));
      return { errorCode: KAFKA_ERROR.ILLEGAL_SASL_STATE, mechanisms };
    }
    if (this.#caller.credential?.kind === "anonymous") {
      this.#options.onFailure(authenticationError(
        "Cannot log in on a plaintext listener: use one with the protocol sasl_plaintext",
      ));
      return { errorCode: KAFKA_ERROR.ILLEGAL_SASL_STATE, mechanisms: [] };
    }
    if (!mechanisms.includes(mechanism)) {
      this.#options.onFailure(authenticationError(
        `Unsupported SASL mechanism ${quoteName(mechanism)}: use ${
          mechanisms.join(" or ")
        }`,
      ));
      return { errorCode: KAFKA_ERROR.UNSUPPORTED_SASL_MECHANISM, mechanisms };
    }
    this.#mechanism = mechanism;
    this.#isRaw = apiVersion === 0;
    this.#step = startMechanism(mechanism, this.#options);
    return { mechanisms };
  }

  /**
   * Serves a SaslAuthenticate request. Clients treat every error code as final, so a
   * temporary failure rejects instead, which closes the connection.
   */
  async authenticate(
    { authBytes }: RequestOf<typeof SASL_AUTHENTICATE>,
    signal: AbortSignal,
  ): Promise<ResponseOf<typeof SASL_AUTHENTICATE>> {
    const isExpected = this.#step !== undefined;
    try {
      const reply = await this.receiveMessage(authBytes, signal);
      const { lifetimeMs } = this.#options;
      const hasLifetime = this.#step === undefined && lifetimeMs < Infinity;
      return {
        authBytes: reply,
        sessionLifetimeMs: hasLifetime ? Math.floor(lifetimeMs) : 0,
      };
    } catch (error) {
      if (!isProglogError(error, "unauthenticated")) throw error;
      this.#options.onFailure(error);
      return {
        errorCode: isExpected
          ? KAFKA_ERROR.SASL_AUTHENTICATION_FAILED
          : KAFKA_ERROR.ILLEGAL_SASL_STATE,
        errorMessage: error.message,
      };
    }
  }

  /** Processes a message of the client, and returns the server's. */
  async receiveMessage(
    message: Uint8Array,
    signal: AbortSignal,
  ): Promise<Uint8Array> {
    const step = this.#step;
    if (step === undefined) throw unexpectedError(SASL_AUTHENTICATE.name);
    try {
      if (message.length > MESSAGE_BYTES_MAX) {
        throw authenticationError(
          `The SASL message exceeds ${MESSAGE_BYTES_MAX} bytes`,
        );
      }
      const result = await step(message, signal);
      if ("next" in result) this.#step = result.next;
      else this.#complete(result.caller);
      return UTF8.encode(result.reply);
    } catch (error) {
      this.#step = undefined;
      const reason = isProglogError(error, "unavailable") ? error.cause : error;
      if (isProglogError(reason, "unauthenticated")) {
        this.#options.onRejected(reason);
      }
      throw error;
    }
  }

  #complete(caller: Caller): void {
    const { requiresLogin, clock, lifetimeMs } = this.#options;
    const { subject } = this.#caller;
    if (subject !== undefined && subject !== caller.subject) {
      const source = requiresLogin ? "first login" : "client certificate";
      throw authenticationError(
        `Cannot log in as ${
          quoteName(caller.subject ?? "")
        }: the connection's ${source} belongs to the user ${
          quoteName(subject)
        }`,
      );
    }
    if (requiresLogin) this.#caller = caller;
    this.#step = undefined;
    this.#expiresAtMs = clock.monotonicMs() + lifetimeMs;
  }
}

function unexpectedError(apiName: string): ProglogError {
  return authenticationError(
    `Unexpected ${apiName} request in this state of the SASL exchange`,
  );
}

function authenticationError(message: string): ProglogError {
  return new ProglogError("unauthenticated", message);
}
