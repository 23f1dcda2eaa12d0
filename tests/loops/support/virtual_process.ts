/**
 * Connects this process to a simulated cluster. It replaces the timers, clocks,
 * randomness, sockets, signals and child processes of the runtime, so that the
 * unmodified CLI and client run in virtual time.
 */
import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { connect, Socket } from "node:net";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { PROTOCOL_GRPC } from "../../../net/transport/types.ts";
import { replace } from "../../cli/support/proglog.ts";
import type { ClientMachine } from "../../sim/node/client_machine.ts";
import { KAFKA_PORT } from "../../sim/node/sim_sockets.ts";
import type { SimSocket } from "../../sim/node/tcp.ts";
import { createClock } from "../../sim/world/host.ts";

/** The subject of the process's connections. */
export const SUBJECT = "throttled";

/** A function that stands in for a child process. It returns the child's stdout. */
export type Child = (
  input: string,
  env: Readonly<Record<string, string>>,
) => Promise<string>;

/** The replacements of the runtime. Only one instance may exist at a time. */
export class VirtualProcess implements Disposable {
  /** The number of writes to sockets. */
  writeCount = 0;
  /** Called for each connection attempt. */
  onDial = (): void => {};
  /** The machine that connects to Kafka ports, which are in another cluster. */
  kafkaMachine: ClientMachine | undefined;
  readonly #machine: ClientMachine;
  readonly #signals = new EventEmitter();
  readonly #timers = new Map<number, () => void>();
  readonly #restore: (() => void)[];
  #lastTimerId = 0;

  constructor(machine: ClientMachine, child: Child) {
    this.#machine = machine;
    const { random } = machine;
    const clock = createClock({
      nowMs: () => Math.floor(machine.nowMs),
      wallOffsetMs: () => 0,
    });
    const signals = this.#signals;
    const clearTimer = (timer: unknown) => this.#timers.get(Number(timer))?.();
    const fillRandom = (array: ArrayBufferView) => {
      const bytes = new Uint8Array(
        array.buffer,
        array.byteOffset,
        array.byteLength,
      );
      bytes.forEach((_, index) => bytes[index] = random.below(256));
      return array;
    };
    this.#restore = ([
      [globalThis, "setTimeout", this.#startTimer.bind(this, "once")],
      [globalThis, "setInterval", this.#startTimer.bind(this, "repeated")],
      [globalThis, "clearTimeout", clearTimer],
      [globalThis, "clearInterval", clearTimer],
      [Deno, "unrefTimer", () => {}],
      [Date, "now", clock.wallMs],
      [performance, "now", () => machine.nowMs],
      [Math, "random", () => random.below(2 ** 30) / 2 ** 30],
      [crypto, "getRandomValues", fillRandom],
      [Deno, "addSignalListener", signals.on.bind(signals)],
      [Deno, "removeSignalListener", signals.off.bind(signals)],
      [Deno, "kill", () => {
        throw new Deno.errors.NotFound("A virtual child receives no signals");
      }],
      [Deno, "Command", createCommandClass(child)],
      [
        Socket.prototype,
        "connect",
        ([address, onConnect]) =>
          this.#connect(address).once("connect", () => onConnect?.()),
      ],
    ] as const).map(([target, name, value]) => replace(target, name, value));
    // The addresses of simulated nodes must never reach a real network.
    assert.ok(
      connect({ path: import.meta.filename! }) instanceof PendingSocket,
    );
  }

  /** Delivers a signal, and reports whether the process handles it. */
  kill(signal: Deno.Signal): boolean {
    return this.#signals.emit(signal);
  }

  [Symbol.dispose](): void {
    for (const restore of this.#restore) restore();
  }

  #startTimer(
    mode: "once" | "repeated",
    callback: () => void,
    delayMs = 0,
  ) {
    const id = ++this.#lastTimerId;
    const { events } = this.#machine.world;
    const schedule = () =>
      this.#timers.set(
        id,
        events.after(Math.max(delayMs, 1), () => {
          if (mode === "repeated") schedule();
          callback();
        }),
      );
    schedule();
    const refresh = () => {
      this.#timers.get(id)!();
      schedule();
    };
    return { refresh, valueOf: () => id };
  }

  #connect({ host, port }: { host?: string; port: number }): PendingSocket {
    const socket = new PendingSocket(() => this.writeCount++);
    if (host === undefined) return socket;
    this.onDial();
    const machine = port === KAFKA_PORT ? this.kafkaMachine! : this.#machine;
    machine.connect({
      host,
      port,
      protocol: PROTOCOL_GRPC,
      subject: SUBJECT,
    })
      .then(
        (connected) => socket.attach(connected),
        (error) => socket.emit("error", error),
      );
    return socket;
  }
}

/** A socket that delegates to a simulated socket once that is connected. */
class PendingSocket extends EventEmitter {
  readonly #onWrite: () => void;
  /** The writes that precede the connection. */
  readonly #queued: Uint8Array[] = [];
  #socket: SimSocket | undefined;
  #isDestroyed = false;

  constructor(onWrite: () => void) {
    super();
    this.#onWrite = onWrite;
  }

  attach(socket: SimSocket): void {
    if (this.#isDestroyed) return socket.destroy();
    this.#socket = socket;
    for (const event of ["data", "drain", "end", "error", "close"]) {
      socket.on(event, (value) => this.emit(event, value));
    }
    for (const method of ["setNoDelay", "pause", "resume", "end"]) {
      this[method] = socket[method].bind(socket);
    }
    for (const bytes of this.#queued.splice(0)) socket.write(bytes);
    this.emit("connect");
  }

  setNoDelay(): this {
    return this;
  }

  get destroyed(): boolean {
    return this.#socket?.destroyed ?? this.#isDestroyed;
  }

  get writableLength(): number {
    return this.#socket!.writableLength;
  }

  write(bytes: Uint8Array): boolean {
    this.#onWrite();
    if (this.#socket) return this.#socket.write(bytes);
    this.#queued.push(bytes);
    return true;
  }

  destroy(): void {
    this.#isDestroyed = true;
    this.#socket?.destroy();
  }
}

/** Returns a replacement for `Deno.Command` whose processes run `child` and exit with 0. */
function createCommandClass(child: Child) {
  return class {
    constructor(_program: string, readonly options: Deno.CommandOptions) {}

    spawn() {
      const chunks: Uint8Array[] = [];
      const { promise: output, resolve } = Promise.withResolvers<string>();
      const stdin = new WritableStream({
        write: (chunk) => void chunks.push(chunk),
        close: () =>
          resolve(
            child(
              new TextDecoder().decode(concatBytes(chunks)),
              this.options.env!,
            ),
          ),
      });
      return {
        stdin,
        stdout: ReadableStream.from([
          output.then((text) => new TextEncoder().encode(text)),
        ]),
        stderr: ReadableStream.from([]),
        status: output.then(() => ({ code: 0, signal: null })),
      };
    }
  };
}
