/**
 * Controls the runtime's handles beneath a socket, where its public API does not. Each
 * function probes for the internals that it needs, and works without them.
 *
 * - In Deno, a paused TLS socket keeps reading from the kernel and buffers the
 *   plaintext without a limit, so `pause` alone applies no back-pressure.
 * - The `onread` option reads into the caller's memory, but it is not available for an
 *   accepted socket, and does not apply to ciphertext.
 * - Deno never frees a TLS socket that closes before it has connected.
 *
 * socket_reader_test.ts, abort_socket_test.ts and failed_handshakes_test.ts fail if a
 * version of Deno lacks these internals.
 */
import type { Socket } from "node:net";
import process from "node:process";
import { TLSSocket } from "node:tls";

/** The runtime's internal handle of a TCP connection. */
export interface TcpHandle {
  reset(done: () => void): unknown;
  readStop(): unknown;
  readStart(): unknown;
}

const HANDLE_METHODS = ["reset", "readStop", "readStart"] as const;

/** Returns the TCP handle beneath an open TLS socket, or undefined for any other. */
export function findTcpHandle(socket: Socket): TcpHandle | undefined {
  if (!(socket instanceof TLSSocket)) return undefined;
  const tcp = getProperty(getProperty(socket, "_handle"), "_parent");
  return hasMethods<TcpHandle>(tcp, HANDLE_METHODS) ? tcp : undefined;
}

/**
 * Receives `count` bytes. They are in `allocated` if the runtime has allocated a
 * buffer, and otherwise at the start of the buffer that was set last.
 */
export type ReadCallback = (count: number, allocated?: ArrayBuffer) => void;

/** The runtime's internal handle of a TCP or TLS stream. */
interface StreamHandle extends Omit<TcpHandle, "reset"> {
  onread(allocated?: ArrayBuffer): void;
  useUserBuffer(buffer: Uint8Array): void;
  /** Decrypts a copy of the input. Only a TLS handle has this method. */
  receive(ciphertext: Uint8Array): void;
}

const STREAM_METHODS = ["readStop", "readStart", "onread", "useUserBuffer"];
/** Node's handles have methods of the same names, which follow other conventions. */
const IS_DENO = "deno" in process.versions;
/** The size of a read beneath TLS, which bounds the input that follows a pause. */
const CIPHERTEXT_BYTES = 64 * 1024;

/** The owner of the TLS handles whose sockets have closed. */
const NO_OWNER = {};

/** The buffer for the ciphertext of all sockets, which is allocated on first use. */
let ciphertext: Uint8Array | undefined;

/**
 * Passes the input of a flowing socket to `onRead` instead of its stream, which still
 * reports errors and the end of the input. Returns a function that sets the buffer for
 * later reads, or undefined if the runtime lacks the handles.
 */
export function interceptReads(
  socket: Socket,
  onRead: ReadCallback,
): ((buffer: Uint8Array) => void) | undefined {
  const handle = getProperty(socket, "_handle");
  if (!hasMethods<StreamHandle>(handle, STREAM_METHODS)) return undefined;
  const getCount = findReadCount();
  if (getCount === undefined) return undefined;
  const tcp = getProperty(handle, "_parent");
  if (hasMethods<StreamHandle>(tcp, STREAM_METHODS) && "receive" in handle) {
    const shared = ciphertext ??= new Uint8Array(CIPHERTEXT_BYTES);
    tcp.useUserBuffer(shared);
    replaceOnRead(tcp, getCount, (count, allocated) => {
      handle.receive(new Uint8Array(allocated ?? shared.buffer, 0, count));
    });
  }
  replaceOnRead(handle, getCount, (count, allocated) => {
    // A TLS handle delivers a read in parts, and the first may close the socket.
    if (!socket.destroyed) onRead(count, allocated);
  });
  return (buffer) => handle.useUserBuffer(buffer);
}

/** The runtime's internal handle of a TLS stream, which refers to its owner. */
interface OwnedHandle {
  setHandle(owner: object): void;
}

/**
 * Lets an outgoing TLS socket be collected once it has closed. If it never connected,
 * its native handle would keep it alive, at about 10 kB of heap for each attempt.
 */
export function freeWhenClosed(socket: TLSSocket): void {
  if (!IS_DENO) return;
  const handle = getProperty(socket, "_handle");
  if (!hasMethods<OwnedHandle>(handle, ["setHandle"])) return;
  socket.once("close", () => handle.setHandle(NO_OWNER));
}

function replaceOnRead(
  handle: StreamHandle,
  getCount: () => number,
  onRead: ReadCallback,
): void {
  const { onread } = handle;
  handle.onread = (allocated) => {
    const count = getCount();
    if (count > 0) onRead(count, allocated);
    else onread.call(handle, allocated);
  };
  // The runtime looks up the callback when reading starts.
  handle.readStop();
  handle.readStart();
}

/** Returns a function for the size of the current read, which is negative for an error. */
function findReadCount(): (() => number) | undefined {
  if (!IS_DENO) return undefined;
  const binding: unknown = Reflect.get(process, "binding")?.("stream_wrap");
  const state = getProperty(binding, "streamBaseState");
  const index = getProperty(binding, "kReadBytesOrError");
  const isKnown = state instanceof Int32Array && typeof index === "number";
  return isKnown ? () => state[index]! : undefined;
}

function getProperty(value: unknown, name: string): unknown {
  const isObject = typeof value === "object" && value !== null;
  return isObject ? Reflect.get(value, name) : undefined;
}

function hasMethods<T>(value: unknown, names: readonly string[]): value is T {
  return names.every((name) => typeof getProperty(value, name) === "function");
}
