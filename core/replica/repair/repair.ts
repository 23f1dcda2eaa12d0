/**
 * All that a replica does about damaged entries on its disk: finds them, asks
 * the others for them, gives others theirs, and knows what could not be replayed
 * because of them. Builds the parts and wires them.
 */
import { type AppliedState, encodeState } from "../../cluster/applied_state.ts";
import type { DamagedRange } from "../../log/damage.ts";
import type { Log } from "../../log/log.ts";
import { votersOf } from "../../raft/configuration.ts";
import type { Abstention } from "../../raft/state.ts";
import type { DamageRepair } from "../stored/snapshot_store.ts";
import type { Recovered } from "../stored/recover.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { ReplicaOptions } from "../types.ts";
import {
  encodeEntryMessage,
  type EntryMessage,
  type EntryRequest,
  type EntryResponse,
} from "./entry_messages.ts";
import { Repairer } from "./repairer.ts";
import { Scrubber } from "./scrubber.ts";
import { Unread } from "./unread.ts";
import type { Clock } from "../../env.ts";
import { isDamage } from "../errors.ts";

export interface RepairParts {
  readonly options: ReplicaOptions;
  readonly recovered: Recovered;
  readonly loop: ReplicaLoop;
  /** While it is at work the log must not be read. */
  readonly installer: { readonly isResetting: boolean };
  readonly onFailure: (cause: unknown) => void;
}

export class Repair implements DamageRepair {
  readonly unread: Unread;
  onDead: (base: AppliedState) => void = () => {};
  readonly #log: Log;
  readonly #parts: RepairParts;
  readonly #repairer: Repairer;
  readonly #answers: EntryAnswers;
  readonly #scrubber: Scrubber;

  constructor(parts: RepairParts) {
    const { options, recovered, loop, installer } = parts;
    const isResetting = () => installer.isResetting;
    this.#parts = parts;
    this.#log = recovered.log;
    this.#repairer = new Repairer({
      ...options,
      ...recovered,
      ...parts,
      isResetting,
      onDead: (base) => this.onDead(base),
      startIndex: () => recovered.snapshots.current.at.index,
      peers: () => {
        const { configuration, id, leaderId } = loop.raft.status;
        const members = configuration.members.map((member) => member.id);
        // Who leads is one, also where damage hides the members.
        const all = new Set(
          leaderId === undefined ? members : [leaderId, ...members],
        );
        all.delete(id);
        return [...all];
      },
      onRound: () => {
        this.unread.look();
        // Followers may wait for what was repaired.
        loop.wake();
      },
      onUnwritable: (peer) => {
        loop.call((raft, nowMs) => raft.transferLeadership(peer, nowMs))
          .catch(() => undefined);
      },
    });
    this.unread = new Unread({
      ...options,
      ...recovered,
      ...parts,
      base: () => recovered.snapshots.current,
      isDenied: (range) => this.#repairer.isDenied(range),
    }, recovered.unread);
    this.#answers = new EntryAnswers({
      ...options,
      log: recovered.log,
      deadBase: () => this.#deadBase,
    });
    const { scheduler, scrub } = options;
    this.#scrubber = new Scrubber({
      ...parts,
      isResetting,
      log: recovered.log,
      scheduler,
      scrub,
    });
  }

  /** Something is missing from the applied state. */
  get isIncomplete(): boolean {
    return !this.unread.isEmpty;
  }

  /**
   * No other voter has it whole, or knows better where logs end: what these
   * entries did is lost.
   */
  isLost(range: DamagedRange): boolean {
    const { loop, recovered } = this.#parts;
    const { configuration, id, leaderId } = loop.raft.status;
    const { ends } = recovered.openEntries;
    // The damage may hide the other voters, so the configuration is no proof.
    const isAlone = leaderId === id &&
      votersOf(configuration).every((voter) => voter === id);
    return isAlone || (this.#repairer.isDenied(range) && ends.areAllKnown);
  }

  /** The log begins behind these now, without what they did. */
  dropped(ranges: readonly DamagedRange[]): void {
    this.unread.add(ranges);
  }

  get abstention(): Abstention {
    return this.unread.abstention();
  }

  start(): void {
    const { damage } = this.#log;
    damage.onFound = (range) => this.#repairer.found(range);
    for (const range of damage.ranges) this.#repairer.found(range);
    this.#scrubber.start();
    this.unread.start();
  }

  async stop(): Promise<void> {
    this.#scrubber.stop();
    await this.#repairer.stop();
  }

  /** Resolves when all damage that is known was tried to be repaired once. */
  run(): Promise<void> {
    return this.#repairer.run();
  }

  /** A node that forgot for itself has another base: what is before that may live. */
  get #deadBase(): AppliedState | undefined {
    const { sections, snapshots } = this.#parts.recovered;
    const { current } = snapshots;
    const isDead = !sections.isSuspended &&
      sections.logs.firstLiveIndex() > current.at.index;
    return isDead ? current : undefined;
  }

  receive(message: EntryMessage): void {
    if (this.#parts.installer.isResetting) return;
    if (message.kind === "entry_response") {
      return this.#repairer.receive(message);
    }
    const answer = this.#answers.answer(message);
    if (answer === undefined) return;
    const { network } = this.#parts.options;
    network.sendBeside(answer.to, encodeEntryMessage(answer));
  }
}

/** One entry is given in any case, however long. */
const ANSWER_BYTES_MAX = 4 * 1024 * 1024;
/** A larger state is not given. */
const STATE_BYTES_MAX = 32 * 1024 * 1024;
/** Answers in one second, to all peers together. */
const ANSWERS_MAX = 16;
const WINDOW_MS = 1_000;

type Content = Pick<EntryResponse, "outcome" | "raw">;

const NOTHING = new Uint8Array(0);

interface EntryAnswersParts {
  readonly log: Log;
  readonly clock: Clock;
  /** With which the log begins, where nothing before it lives in any log. */
  readonly deadBase: () => AppliedState | undefined;
}

/**
 * Gives entries to a peer on whose disk they are damaged: off the log, without
 * Raft. Bounded, because a damaged node asks again: a request above the bound gets no
 * answer, and long reads delay the others.
 */
export class EntryAnswers {
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #deadBase: EntryAnswersParts["deadBase"];
  #windowEndMs = 0;
  #answersInWindow = 0;

  constructor({ log, clock, deadBase }: EntryAnswersParts) {
    this.#log = log;
    this.#clock = clock;
    this.#deadBase = deadBase;
  }

  /** Undefined where there were too many. */
  answer(request: EntryRequest): EntryResponse | undefined {
    if (!this.#hasRoom()) return undefined;
    const { group, from, to, id } = request;
    const envelope = { group, from: to, to: from, id };
    return {
      ...envelope,
      kind: "entry_response",
      ...this.#contentFor(request),
    };
  }

  #contentFor(request: EntryRequest): Content {
    try {
      return this.#read(request);
    } catch (error) {
      if (!isDamage(error)) throw error;
      return { outcome: "damaged", raw: NOTHING };
    }
  }

  #read({ first, last, anchor }: EntryRequest): Content {
    const log = this.#log;
    const base = this.#deadBase();
    if (base !== undefined && last <= base.at.index) {
      return { outcome: "not_here", raw: stateOf(base) };
    }
    if (first < log.firstIndex || last < first || last > log.lastIndex) {
      return { outcome: "not_here", raw: NOTHING };
    }
    // Logs that have one entry in common are equal before it (Log Matching).
    if (anchor.index < last || log.termAt(anchor.index) !== anchor.term) {
      return { outcome: "another_history", raw: NOTHING };
    }
    const read = log.entriesFrom({
      from: first,
      bytesMax: ANSWER_BYTES_MAX,
      countMax: last - first + 1,
    });
    return read === undefined
      ? { outcome: "not_here", raw: NOTHING }
      : { outcome: "entries", raw: read.bytes };
  }

  #hasRoom(): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#windowEndMs) {
      this.#windowEndMs = nowMs + WINDOW_MS;
      this.#answersInWindow = 0;
    }
    this.#answersInWindow += 1;
    return this.#answersInWindow <= ANSWERS_MAX;
  }
}

function stateOf(base: AppliedState): Uint8Array {
  const bytes = encodeState(base);
  return bytes.length > STATE_BYTES_MAX ? NOTHING : bytes;
}
