/**
 * Instruments an unmodified agent for legs.ts. Loaded with `deno run
 * --preload`, it records the time of every socket read, socket write and sync
 * in the file that `LEGS_FILE` names.
 */
import { appendFileSync } from "node:fs";
import { Socket } from "node:net";
import type { TLSSocket } from "node:tls";

/**
 * The kind of an event. "request" and "response" are client traffic, and
 * "received" and "sent" are peer traffic.
 */
export type ProbeKind =
  | "request"
  | "response"
  | "received"
  | "sent"
  | "sync"
  | "synced";

/**
 * An event with its time in fractional milliseconds since the Unix epoch, which
 * is comparable across processes.
 */
export type ProbeEvent = readonly [atMs: number, kind: ProbeKind];

const FLUSH_EVERY_MS = 250;
const file = Deno.env.get("LEGS_FILE");
const events: ProbeEvent[] = [];

if (file !== undefined) {
  watchSockets();
  await watchSyncs(new URL("../net/os/disk.ts", Deno.mainModule).href);
  Deno.unrefTimer(setInterval(() => {
    const lines = events.splice(0).map((event) => JSON.stringify(event) + "\n");
    if (lines.length > 0) appendFileSync(file, lines.join(""));
  }, FLUSH_EVERY_MS));
}

function record(kind: ProbeKind): void {
  events.push([performance.timeOrigin + performance.now(), kind]);
}

function watchSockets(): void {
  const { emit, write } = Socket.prototype;
  Socket.prototype.emit = function (this: Socket, ...args: unknown[]) {
    if (args[0] === "data") recordSocket(this, "request", "received");
    return Reflect.apply(emit, this, args);
  } as typeof emit;
  Socket.prototype.write = function (this: Socket, ...args: unknown[]) {
    recordSocket(this, "response", "sent");
    return Reflect.apply(write, this, args);
  } as typeof write;
}

function recordSocket(
  socket: Socket,
  clientKind: ProbeKind,
  peerKind: ProbeKind,
): void {
  const { alpnProtocol } = socket as TLSSocket;
  if (alpnProtocol === "h2") record(clientKind);
  else if (alpnProtocol === "proglog-raft/1") record(peerKind);
}

/**
 * Patches `sync()` on the prototype of open files. The class is not exported,
 * so it is reached through an instance.
 */
async function watchSyncs(diskModule: string): Promise<void> {
  const { createDisk } = await import(diskModule);
  const path = await Deno.makeTempFile();
  const opened = createDisk().open(path, "existing");
  const files = Object.getPrototypeOf(opened);
  opened.close();
  await Deno.remove(path);
  const { sync } = files;
  files.sync = async function (...args: unknown[]): Promise<void> {
    record("sync");
    await Reflect.apply(sync, this, args);
    record("synced");
  };
}
