/** Checks whether an address accepts TCP connections. */
import { connect } from "node:net";
import type { Endpoint } from "../../core/address.ts";

const CONNECT_MS_MAX = 2_000;

/**
 * Tries to connect. Resolves to the reason for a failure, or to undefined on
 * success.
 */
export function probeAddress(
  { host, port }: Endpoint,
): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    const end = (failure: string | undefined) => {
      clearTimeout(timer);
      socket.destroy();
      resolve(failure);
    };
    const timer = setTimeout(
      () => end(`no response within ${CONNECT_MS_MAX} ms`),
      CONNECT_MS_MAX,
    );
    socket.once("connect", () => end(undefined));
    socket.on("error", (error) => end(error.message));
  });
}
