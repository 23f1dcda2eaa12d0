/**
 * Admission control for the connections of a port. A connection is pending
 * until its certificate is known. When there are too many pending connections,
 * the oldest one from the busiest network is evicted, so unauthenticated
 * clients cannot lock others out. Some slots are reserved for peers (other
 * cluster nodes), and no certificate subject may take all client slots.
 *
 * A live reader is a request that waits for new records, by long polling or
 * server-sent events. Over HTTP/1.1 it occupies a whole connection, so each
 * live reader raises the limits by one, as far as the file descriptor limit
 * allows.
 */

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
  /** The number of admitted connections of each subject. */
  readonly #subjectCounts = new Map<string, number>();
  readonly #counts: Record<ConnectionClass, number> = {
    anonymous: 0,
    client: 0,
    peer: 0,
  };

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
    const evicted = this.#networkByConnection.size >= this.#limits.pendingMax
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
    this.leave(connection);
    const { admittedMax, reservedPeerSlots, readerSlots = 0 } = this.#limits;
    const extraSlots = Math.min(this.#countReaders(), readerSlots);
    const { anonymous, client } = this.#counts;
    const clientsMax = admittedMax - reservedPeerSlots;
    if (kind !== "peer" && anonymous + client >= clientsMax + extraSlots) {
      return `reached the limit of ${
        clientsMax + extraSlots
      } client connections`;
    }
    const anonymousMax = this.#raiseQuota(Math.floor(clientsMax / 2));
    if (kind === "anonymous" && anonymous >= anonymousMax) {
      return `reached the limit of ${anonymousMax} connections without a certificate`;
    }
    // Count at most `clientsMax` clients, so that connections left open by
    // finished live readers cannot take the slots reserved for peers.
    const clients = Math.min(anonymous + client, clientsMax);
    if (clients + this.#counts.peer >= admittedMax) {
      return `reached the limit of ${this.#admitted.size} connections`;
    }
    const clientSubject = kind === "client" ? subject : undefined;
    const quota = Math.floor(clientsMax * SUBJECT_QUOTA_FRACTION);
    const subjectMax = this.#raiseQuota(
      Math.max(SUBJECT_SLOTS_MIN, quota),
      subject,
    );
    if (this.#getSubjectCount(clientSubject) >= subjectMax) {
      return `reached the limit of ${subjectMax} connections for subject ${clientSubject}`;
    }
    this.#admitted.set(connection, { kind, subject: clientSubject });
    this.#counts[kind] += 1;
    if (clientSubject !== undefined) {
      this.#subjectCounts.set(
        clientSubject,
        this.#getSubjectCount(clientSubject) + 1,
      );
    }
    return undefined;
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

  #getSubjectCount(subject: string | undefined): number {
    return subject === undefined ? 0 : this.#subjectCounts.get(subject) ?? 0;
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
    const { kind, subject } = admitted;
    this.#counts[kind] -= 1;
    if (subject === undefined) return;
    const remaining = this.#getSubjectCount(subject) - 1;
    if (remaining === 0) this.#subjectCounts.delete(subject);
    else this.#subjectCounts.set(subject, remaining);
  }

  #findEvictionCandidate(): Connection | undefined {
    let busiest: Set<Connection> | undefined;
    for (const group of this.#pendingByNetwork.values()) {
      if (busiest === undefined || group.size > busiest.size) busiest = group;
    }
    return busiest?.values().next().value;
  }
}

/**
 * Returns the key by which addresses are grouped: an IPv4 address, or the /64
 * prefix of an IPv6 address, since one site controls all of it.
 */
export function toNetworkKey(address: string): string {
  const mapped = /^::ffff:(\d+\.\d+\.\d+\.\d+)$/i.exec(address)?.[1];
  if (mapped !== undefined) return mapped;
  if (!address.includes(":")) return address;
  const [head = "", tail] = address.split("::");
  const groups = head === "" ? [] : head.split(":");
  if (tail !== undefined) {
    const tailGroupCount = tail === "" ? 0 : tail.split(":").length;
    while (groups.length < 8 - tailGroupCount) groups.push("0");
  }
  return groups.slice(0, 4).join(":");
}
