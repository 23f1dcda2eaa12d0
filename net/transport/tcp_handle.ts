/**
 * Controls the TCP connection beneath a TLS socket, where the runtime's public API
 * does not. In Deno, a paused TLS socket keeps reading from the kernel and buffers
 * the plaintext without a limit, so `pause` alone applies no back-pressure.
 */
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";

/** The runtime's internal handle of a TCP connection. */
export interface TcpHandle {
  reset(done: () => void): unknown;
  readStop(): unknown;
  readStart(): unknown;
}

const HANDLE_METHODS = ["reset", "readStop", "readStart"] as const;

/**
 * Stops reading a plain or TLS socket from the kernel. A TLS socket still delivers
 * the data that it has already read.
 */
export function pauseReading(socket: Socket): void {
  const handle = findTcpHandle(socket);
  if (handle === undefined) socket.pause();
  else handle.readStop();
}

/** Resumes reading after `pauseReading`. */
export function resumeReading(socket: Socket): void {
  const handle = findTcpHandle(socket);
  if (handle === undefined) socket.resume();
  else handle.readStart();
}

/** Returns the TCP handle beneath an open TLS socket, or undefined for any other. */
export function findTcpHandle(socket: Socket): TcpHandle | undefined {
  if (!(socket instanceof TLSSocket)) return undefined;
  const handle: unknown = Reflect.get(socket, "_handle");
  if (typeof handle !== "object" || handle === null) return undefined;
  const tcp: unknown = Reflect.get(handle, "_parent");
  return isTcpHandle(tcp) ? tcp : undefined;
}

function isTcpHandle(value: unknown): value is TcpHandle {
  return typeof value === "object" && value !== null &&
    HANDLE_METHODS.every((name) =>
      typeof Reflect.get(value, name) === "function"
    );
}
