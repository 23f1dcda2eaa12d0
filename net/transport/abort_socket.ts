/**
 * Aborts a TCP connection so that unsent data is discarded. After a normal
 * close, the kernel keeps that data and delivers it when the network recovers.
 * A request could then take effect minutes after its caller saw it fail.
 */
import { Socket } from "node:net";
import { TLSSocket } from "node:tls";

/** Closes a plain or TLS socket with a TCP reset. */
export function abortSocket(socket: Socket): void {
  if (socket instanceof TLSSocket) {
    findTcpHandle(socket)?.reset(() => undefined);
  } else if (!socket.destroyed) socket.resetAndDestroy();
  socket.destroy();
}

interface Resettable {
  reset(done: () => void): unknown;
}

/**
 * Returns the TCP handle beneath a TLS socket. The runtime's public API can
 * reset only plain sockets.
 */
function findTcpHandle(socket: TLSSocket): Resettable | undefined {
  const handle: unknown = Reflect.get(socket, "_handle");
  if (typeof handle !== "object" || handle === null) return undefined;
  const tcp: unknown = Reflect.get(handle, "_parent");
  return isResettable(tcp) ? tcp : undefined;
}

function isResettable(value: unknown): value is Resettable {
  return typeof value === "object" && value !== null && "reset" in value &&
    typeof value.reset === "function";
}
