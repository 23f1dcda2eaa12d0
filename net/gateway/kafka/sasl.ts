/**
 * The SASL exchange of one connection. The only mechanism is PLAIN (RFC 4616),
 * whose password is a proglog token. The user name is not used.
 */
import { ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import {
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
} from "../../protocol/kafka/messages/connection.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";

const MECHANISM = "PLAIN";
const UTF8 = new TextDecoder();

/** The callbacks of a `SaslExchange`. */
export interface SaslOptions {
  /** Authenticates the connection with a token. Throws `unauthenticated`. */
  logIn(token: string): void;
  /** Reports a failure, and closes the connection after the response. */
  onFailure(error: ProglogError): void;
}

/** The state of the exchange, which happens at most once. */
export class SaslExchange {
  readonly #options: SaslOptions;
  #expected: "handshake" | "request" | "raw_message" | "nothing" = "handshake";

  constructor(options: SaslOptions) {
    this.#options = options;
  }

  /** Whether the next message is a SASL message without a Kafka header. */
  get expectsRawMessage(): boolean {
    return this.#expected === "raw_message";
  }

  /** Serves a SaslHandshake request. */
  handshake(
    apiVersion: number,
    { mechanism }: RequestOf<typeof SASL_HANDSHAKE>,
  ): ResponseOf<typeof SASL_HANDSHAKE> {
    const mechanisms = [MECHANISM];
    if (this.#expected !== "handshake") {
      this.#options.onFailure(unexpectedError(SASL_HANDSHAKE.name));
      return { errorCode: KAFKA_ERROR.ILLEGAL_SASL_STATE, mechanisms };
    }
    if (mechanism !== MECHANISM) {
      this.#options.onFailure(authenticationError(
        `Unsupported SASL mechanism ${quoteName(mechanism)}: use ${MECHANISM}`,
      ));
      return { errorCode: KAFKA_ERROR.UNSUPPORTED_SASL_MECHANISM, mechanisms };
    }
    this.#expected = apiVersion === 0 ? "raw_message" : "request";
    return { mechanisms };
  }

  /** Serves a SaslAuthenticate request. */
  authenticate(
    { authBytes }: RequestOf<typeof SASL_AUTHENTICATE>,
  ): ResponseOf<typeof SASL_AUTHENTICATE> {
    const isExpected = this.#expected === "request";
    try {
      if (!isExpected) throw unexpectedError(SASL_AUTHENTICATE.name);
      this.receiveMessage(authBytes);
      return {};
    } catch (error) {
      if (!(error instanceof ProglogError)) throw error;
      this.#options.onFailure(error);
      return {
        errorCode: isExpected
          ? KAFKA_ERROR.SASL_AUTHENTICATION_FAILED
          : KAFKA_ERROR.ILLEGAL_SASL_STATE,
        errorMessage: error.message,
      };
    }
  }

  /** Logs in with a PLAIN message. Throws `unauthenticated`. */
  receiveMessage(message: Uint8Array): void {
    this.#expected = "nothing";
    const fields = UTF8.decode(message).split("\0");
    const [authorizationId, user, password = ""] = fields;
    if (fields.length !== 3) {
      throw authenticationError("The SASL PLAIN message is malformed");
    }
    if (authorizationId !== "" && authorizationId !== user) {
      throw authenticationError(
        "The SASL authorization ID must be empty or equal to the user name",
      );
    }
    this.#options.logIn(password);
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
