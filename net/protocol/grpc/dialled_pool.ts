/**
 * Open connections by address: calls share them, and another one is dialled where
 * all are full. Callers that need a connection during a dial wait for that dial.
 * Users: net/client, and the way to leaders in net/rpc.
 */
import { deferred } from "../../../core/deferred.ts";
import type { ProglogError } from "../../../core/errors.ts";
import type { GrpcClient } from "./grpc_client.ts";

/** A connection and the means to end it. */
export interface DialledConnection {
  readonly client: GrpcClient;
  /** Closes at once; open calls fail. */
  close(): void;
}

/** Connects to "host:port", or rejects with ProglogError (`unavailable`, `unauthenticated`). */
export type Dial = (address: string) => Promise<DialledConnection>;

export interface PoolOptions {
  readonly dial: Dial;
  /** Calls on one connection; with more it is full. */
  readonly callsMax: number;
  /** To one address; beyond it calls go on full ones. */
  readonly connectionsMax?: number;
}

interface Dialling {
  readonly promise: Promise<DialledConnection>;
  readonly abandon: (reason: ProglogError) => void;
}

export class DialledPool {
  readonly #options: PoolOptions;
  /** In the order in which they are filled. */
  readonly #open = new Map<string, DialledConnection[]>();
  readonly #dialling = new Map<string, Dialling>();
  #isClosed = false;

  constructor(options: PoolOptions) {
    this.#options = options;
  }

  /** Where connections are, or are being made. */
  get addresses(): string[] {
    return [...new Set([...this.#open.keys(), ...this.#dialling.keys()])];
  }

  /** Those to an address; or to all. */
  open(address?: string): DialledConnection[] {
    return address === undefined
      ? [...this.#open.values()].flat()
      : this.#open.get(address) ?? [];
  }

  /** A connection that takes calls; rejects as `dial` does. */
  to(address: string): Promise<DialledConnection> {
    const { callsMax, connectionsMax = Infinity } = this.#options;
    const open = this.open(address).filter(({ client }) => isUsable(client));
    this.#set(address, open);
    const free = open.find(({ client }) => client.callCount < callsMax) ??
      (open.length < connectionsMax ? undefined : leastBusy(open));
    return free === undefined ? this.#dialOnce(address) : Promise.resolve(free);
  }

  /** Puts `next` in the place of `known`, which is closed; false if that is not there. */
  replace(
    address: string,
    { known, next }: { known: DialledConnection; next: DialledConnection },
  ): boolean {
    const open = this.open(address);
    if (!open.includes(known)) return false;
    this.#set(address, open.map((one) => one === known ? next : one));
    known.close();
    return true;
  }

  /** Closes what carries no call, but for the first one to each needed address. */
  keepOnly(needed: ReadonlySet<string>): void {
    for (const [address, open] of this.#open) {
      const isKept = (one: DialledConnection, at: number) =>
        one.client.callCount > 0 || (at === 0 && needed.has(address));
      this.#set(address, open.filter(isKept));
      for (const one of open.filter((it, at) => !isKept(it, at))) one.close();
    }
  }

  /** Closes the connections to an address; callers that wait for one get `reason`. */
  drop(address: string, reason: ProglogError): void {
    this.#dialling.get(address)?.abandon(reason);
    const open = this.open(address);
    this.#open.delete(address);
    for (const connection of open) connection.close();
  }

  close(reason: ProglogError): void {
    this.#isClosed = true;
    for (const address of this.addresses) this.drop(address, reason);
  }

  #set(address: string, open: DialledConnection[]): void {
    if (open.length > 0) this.#open.set(address, open);
    else this.#open.delete(address);
  }

  #dialOnce(address: string): Promise<DialledConnection> {
    const running = this.#dialling.get(address);
    if (running !== undefined) return running.promise;
    const abandoned = deferred<never>();
    const promise = Promise.race([this.#dial(address), abandoned.promise])
      .finally(() => this.#dialling.delete(address));
    this.#dialling.set(address, { promise, abandon: abandoned.reject });
    return promise;
  }

  /** What comes after the end is closed: nobody waits for it. */
  async #dial(address: string): Promise<DialledConnection> {
    const connection = await this.#options.dial(address);
    if (this.#isClosed) connection.close();
    else this.#set(address, [...this.open(address), connection]);
    return connection;
  }
}

export function isUsable(client: GrpcClient): boolean {
  return client.state === "connecting" || client.state === "ready";
}

function leastBusy(open: readonly DialledConnection[]) {
  return open.toSorted((left, right) =>
    left.client.callCount - right.client.callCount
  )[0];
}
