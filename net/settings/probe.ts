/** Checks whether an address accepts TCP connections. */
import { connect } from "node:net";
import type { Endpoint } from "../../core/address.ts";

const CONNECT_TIMEOUT_MS = 2_000;

/**
 * Tries to connect. Resolves to the reason for a failure, or to undefined on
 * success.
 */
export function probeAddress(
  { host, port }: Endpoint,
): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    const finish = (failure: string | undefined) => {
      clearTimeout(timer);
      socket.destroy();
      resolve(failure);
    };
    const timer = setTimeout(
      () => finish(`no response within ${CONNECT_TIMEOUT_MS} ms`),
      CONNECT_TIMEOUT_MS,
    );
    socket.once("connect", () => finish(undefined));
    socket.on("error", (error) => finish(error.message));
  });
}
