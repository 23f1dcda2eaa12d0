/** Helpers for the client's unary gRPC calls. */
import type {
  DescMessage,
  DescMethodUnary,
  MessageInitShape,
  MessageShape,
} from "../rpc/protobuf.ts";

/**
 * Makes `$typeName` non-enumerable in a protobuf message and its nested
 * messages, so that it does not appear when the message is printed or converted
 * to JSON. Modifies and returns `message`.
 */
export function hideTypeNames<T extends object>(message: T): T {
  for (const [name, value] of Object.entries(message)) {
    if (name === "$typeName") {
      Object.defineProperty(message, name, { enumerable: false });
    } else if (typeof value === "object" && value !== null) {
      hideTypeNames(value);
    }
  }
  return message;
}

/**
 * Makes a unary call to the leader, and retries it when that is safe. Rejects
 * with a `ProglogError`.
 */
export type LeaderCall = <I extends DescMessage, O extends DescMessage>(
  method: DescMethodUnary<I, O>,
  request: MessageInitShape<I>,
) => Promise<MessageShape<O>>;
