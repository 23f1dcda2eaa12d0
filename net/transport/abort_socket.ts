/**
 * Aborts a TCP connection so that unsent data is discarded. After a normal
 * close, the kernel keeps that data and delivers it when the network recovers.
 * A request could then take effect minutes after its caller saw it fail.
 */
import { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { findTcpHandle } from "./tcp_handle.ts";

/** Closes a plain or TLS socket with a TCP reset. */
export function abortSocket(socket: Socket): void {
  if (socket instanceof TLSSocket) {
    findTcpHandle(socket)?.reset(() => undefined);
  } else if (!socket.destroyed) socket.resetAndDestroy();
  socket.destroy();
}
