/**
 * Admission control for the connections of a port. A connection is pending
 * until its certificate is known. When there are too many pending connections,
 * the oldest one from the busiest network is evicted, so unauthenticated
 * clients cannot lock others out. Some slots are reserved for peers (other
 * cluster nodes), and subjects that hold few connections have headroom above
 * the limit. It takes its file descriptors from the pending connections.
 *
 * A live reader is a request that waits for new records, by long polling or
 * server-sent events. Over HTTP/1.1 it occupies a whole connection, so each
 * live reader raises the limits by one, as far as the file descriptor limit
 * allows.
 */
import { toNetworkKey } from "../../core/address.ts";
import {
  SubjectCounts,
  type TableCounts,
} from "../../core/cluster/subject_counts.ts";
import { fitsTable, TABLE_REMEDIES } from "../../core/cluster/tables.ts";

/** The connection limits of a port. */
export interface AdmissionLimits {
  /** Maximum number of pending connections, whose identity is not known yet. */
  readonly pendingMax: number;
  /**
   * Maximum number of admitted connections, from clients and peers together.
   */
  readonly admittedMax: number;
  /** The part of `admittedMax` that only peers may use. */
  readonly reservedPeerSlots: number;
  /** Maximum number of connections that live readers add to `admittedMax`. */
  readonly readerSlots?: number;
}

/**
 * Returns the number of live readers of a certificate subject, or the total if
 * `subject` is omitted.
 */
export type ReaderCounter = (subject?: string) => number;

/**
 * The class of an admitted connection. An "anonymous" client has no
 * certificate, but may authenticate with a token.
 */
export type ConnectionClass = "anonymous" | "client" | "peer";

/** Upper bound on admitted connections, regardless of the file limit. */
const ADMITTED_MAX = 10_000;
/**
 * Upper bound on pending connections. An idle one costs only 8 KB, and closing
 * it early just triggers a reconnect.
 */
const PENDING_MAX = 2_560;
const RESERVED_PEER_SLOTS_MAX = 256;
/**
 * File descriptors reserved for log segments, state files, gossip and outgoing
 * connections.
 */
const RESERVED_FILE_DESCRIPTORS = 512;

/**
 * Returns the limits for a process that may open `filesMax` file descriptors.
 */
export function admissionLimits(filesMax: number): AdmissionLimits {
  const available = Math.max(
    16,
    filesMax - RESERVED_FILE_DESCRIPTORS,
    Math.floor(filesMax / 2),
  );
  const pendingMax = Math.min(PENDING_MAX, Math.floor(available / 2));
  const admittedMax = Math.min(ADMITTED_MAX, available - pendingMax);
  return {
    pendingMax,
    admittedMax,
    readerSlots: available - pendingMax - admittedMax,
    reservedPeerSlots: Math.min(
      RESERVED_PEER_SLOTS_MAX,
      Math.floor(admittedMax / 4),
    ),
  };
}

/**
 * The fraction of the client slots that one subject may use. A subject's quota
 * is never less than `SUBJECT_SLOTS_MIN`.
 */
const SUBJECT_QUOTA_FRACTION = 1 / 4;
const SUBJECT_SLOTS_MIN = 1_000;
/**
 * Upper bound on a quota that live readers have raised, as a fraction of all
 * client and reader slots.
 */
const RAISED_QUOTA_FRACTION_MAX = 3 / 4;

interface AdmittedConnection {
  readonly kind: ConnectionClass;
  readonly network: string;
  /**
   * The subject of a client's certificate; undefined for peers and anonymous
   * clients.
   */
  readonly subject: string | undefined;
}

/**
 * Counts pending and admitted connections, and decides which to reject. It does
 * no I/O.
 */
export class Admission<Connection> {
  readonly #limits: AdmissionLimits;
  readonly #countReaders: ReaderCounter;
  /** The pending connections by network, each set in order of arrival. */
  readonly #pendingByNetwork = new Map<string, Set<Connection>>();
  /** The network of each pending connection. */
  readonly #networkByConnection = new Map<Connection, string>();
  readonly #admitted = new Map<Connection, AdmittedConnection>();
  /** The admitted connections of clients, with or without a certificate. */
  readonly #bySubject = new SubjectCounts();
  readonly #anonymousByNetwork = new SubjectCounts();

  constructor(limits: AdmissionLimits, countReaders: ReaderCounter = () => 0) {
    this.#countReaders = countReaders;
    this.#limits = limits;
  }

  /** The number of pending and admitted connections. */
  get count(): number {
    return this.#networkByConnection.size + this.#admitted.size;
  }

  /**
   * Adds a pending connection. Returns the connection that was evicted for it,
   * which the caller must close.
   */
  enter(connection: Connection, address: string): Connection | undefined {
    const evicted = this.#networkByConnection.size >= this.#pendingSlots
      ? this.#findEvictionCandidate()
      : undefined;
    if (evicted !== undefined) this.leave(evicted);
    const network = toNetworkKey(address);
    const group = this.#pendingByNetwork.get(network) ?? new Set();
    this.#pendingByNetwork.set(network, group.add(connection));
    this.#networkByConnection.set(connection, network);
    return evicted;
  }

  /**
   * Admits a connection whose identity is known. Returns undefined on success,
   * or the reason for rejection if a limit has been reached.
   */
  admit(
    connection: Connection,
    kind: ConnectionClass,
    subject?: string,
  ): string | undefined {
    const network = this.#networkByConnection.get(connection) ?? "";
    this.leave(connection);
    const admitted = {
      kind,
      network,
      subject: kind === "client" ? subject : undefined,
    };
    const reason = this.#checkTotal(admitted) ?? this.#checkQuota(admitted);
    if (reason !== undefined) return `${reason}. ${TABLE_REMEDIES.connections}`;
    this.#admitted.set(connection, admitted);
    this.#count(admitted, 1);
    return undefined;
  }

  /** The client connections. Those without a certificate have the empty subject. */
  get clients(): TableCounts {
    return {
      used: this.#bySubject.total,
      limit: this.#clientLimit,
      holdings: this.#bySubject,
      getQuota: (subject) => {
        if (subject !== "") return this.#getSubjectQuota(subject);
        return this.#anonymousByNetwork.total > 0
          ? this.#anonymousQuota
          : Infinity;
      },
    };
  }

  /** The number of client slots without those of live readers. */
  get #clientSlots(): number {
    return this.#limits.admittedMax - this.#limits.reservedPeerSlots;
  }

  get #clientLimit(): number {
    const { readerSlots = 0 } = this.#limits;
    return this.#clientSlots + Math.min(this.#countReaders(), readerSlots);
  }

  get #anonymousQuota(): number {
    return this.#raiseQuota(Math.floor(this.#clientSlots / 2));
  }

  #getSubjectQuota(subject: string): number {
    const quota = Math.floor(this.#clientSlots * SUBJECT_QUOTA_FRACTION);
    return this.#raiseQuota(Math.max(SUBJECT_SLOTS_MIN, quota), subject);
  }

  /** Returns the reason why the port has no slot for a connection, if any. */
  #checkTotal({ kind, subject }: AdmittedConnection): string | undefined {
    const { total } = this.#bySubject;
    const limit = this.#clientLimit;
    if (kind !== "peer" && total >= limit) {
      const held = subject === undefined
        ? Infinity
        : this.#bySubject.get(subject);
      const fits = total - limit < this.#borrowedMax &&
        fitsTable({ total: total + 1, held: held + 1 }, limit);
      if (!fits) return `reached the limit of ${limit} client connections`;
    }
    // Count at most the client slots, so that connections left open by finished
    // live readers cannot take the slots reserved for peers.
    const peerCount = this.#admitted.size - total;
    const count = Math.min(total, this.#clientSlots) + peerCount;
    if (count < this.#limits.admittedMax) return undefined;
    return `reached the limit of ${this.#admitted.size} connections`;
  }

  /** Returns the reason why a connection exceeds the quota of its holder, if any. */
  #checkQuota(
    { kind, subject, network }: AdmittedConnection,
  ): string | undefined {
    if (kind === "anonymous") {
      // The subject of a token is not known yet, so its network stands for it.
      const total = this.#anonymousByNetwork.total + 1;
      const held = this.#anonymousByNetwork.get(network) + 1;
      const quota = this.#anonymousQuota;
      if (fitsTable({ total, held }, quota)) return undefined;
      return `reached the limit of ${quota} connections without a certificate`;
    }
    if (subject === undefined) return undefined;
    const quota = this.#getSubjectQuota(subject);
    if (this.#bySubject.get(subject) < quota) return undefined;
    return `reached the limit of ${quota} connections for user ${subject}`;
  }

  /** Maximum number of pending slots that connections in the headroom may take. */
  get #borrowedMax(): number {
    return Math.floor(this.#limits.pendingMax / 2);
  }

  /** The number of pending slots, without those that the headroom has taken. */
  get #pendingSlots(): number {
    const { pendingMax, readerSlots = 0 } = this.#limits;
    const borrowed = this.#bySubject.total - this.#clientSlots - readerSlots;
    return pendingMax - Math.max(0, borrowed);
  }

  #count(
    { kind, subject = "", network }: AdmittedConnection,
    delta: 1 | -1,
  ): void {
    if (kind !== "peer") this.#bySubject.add(subject, delta);
    if (kind === "anonymous") this.#anonymousByNetwork.add(network, delta);
  }

  /**
   * Returns `quota` plus one slot for each live reader of `subject`, up to an
   * upper bound. If `subject` is omitted, all live readers count.
   */
  #raiseQuota(quota: number, subject?: string): number {
    const { admittedMax, reservedPeerSlots, readerSlots = 0 } = this.#limits;
    const slots = admittedMax - reservedPeerSlots + readerSlots;
    const raisedMax = Math.floor(slots * RAISED_QUOTA_FRACTION_MAX);
    const raised = Math.min(quota + this.#countReaders(subject), raisedMax);
    return Math.max(quota, raised);
  }

  /**
   * Removes a pending or admitted connection. Unknown connections are ignored.
   */
  leave(connection: Connection): void {
    this.#removeAdmitted(connection);
    const network = this.#networkByConnection.get(connection);
    if (network === undefined) return;
    this.#networkByConnection.delete(connection);
    const group = this.#pendingByNetwork.get(network);
    group?.delete(connection);
    if (group?.size === 0) this.#pendingByNetwork.delete(network);
  }

  #removeAdmitted(connection: Connection): void {
    const admitted = this.#admitted.get(connection);
    if (admitted === undefined) return;
    this.#admitted.delete(connection);
    this.#count(admitted, -1);
  }

  #findEvictionCandidate(): Connection | undefined {
    let busiest: Set<Connection> | undefined;
    for (const group of this.#pendingByNetwork.values()) {
      if (busiest === undefined || group.size > busiest.size) busiest = group;
    }
    return busiest?.values().next().value;
  }
}
