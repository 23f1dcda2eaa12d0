/**
 * A Raft runtime for tests, with an in-memory log. It follows the processing
 * order in core/raft/ready.ts, and the test decides when each sync completes.
 */
import { crc32 } from "../../../../core/bytes/crc32.ts";
import type { Random } from "../../../../core/env.ts";
import { type LogIndex, logIndex } from "../../../../core/ids.ts";
import type { RaftConfig } from "../../../../core/raft/config.ts";
import { makeBootstrap } from "../../../../core/raft/bootstrap.ts";
import type { Message, Outgoing } from "../../../../core/raft/messages.ts";
import { Raft } from "../../../../core/raft/raft.ts";
import type { Ready } from "../../../../core/raft/ready.ts";
import { type DiskImage, MemoryLog, type TextProposal } from "./memory_log.ts";

export interface MemoryNodeOptions {
  readonly id: string;
  readonly random: Random;
  readonly nowMs: number;
  readonly config?: Partial<RaftConfig>;
}

export type NodeReady = Ready<TextProposal>;

/** A sync in progress, with the state that it will make durable. */
export interface Sync {
  readonly number: number;
  readonly image: DiskImage;
}

/** A Raft node with an in-memory log. */
export class MemoryNode {
  readonly id: string;
  readonly log = new MemoryLog();
  readonly #options: MemoryNodeOptions;
  raft: Raft<TextProposal>;
  committedIndex: LogIndex = logIndex(0);
  isDiskFull = false;
  #waiting: { number: number; messages: readonly Outgoing[] }[] = [];
  #writtenNumber = 0;
  #durableNumber = 0;

  constructor(options: MemoryNodeOptions, initialMembers: readonly string[]) {
    this.id = options.id;
    this.#options = options;
    if (initialMembers.length > 0) bootstrapLog(this.log, initialMembers);
    this.raft = this.#createRaft(options.nowMs);
  }

  get needsSync(): boolean {
    return this.#writtenNumber > this.#durableNumber;
  }

  /**
   * Takes and writes the next `Ready`. Returns it with the messages to send
   * now.
   */
  takeReady(
    nowMs: number,
  ): { ready: NodeReady; messages: Message[] } | undefined {
    const ready = this.raft.ready();
    if (ready === undefined) return undefined;
    if (this.isDiskFull && (ready.persist?.entries.length ?? 0) > 0) {
      return { ready: this.#failToAppend(ready, nowMs), messages: [] };
    }
    if (ready.persist) {
      this.log.write(ready.persist);
      this.#writtenNumber = ready.number;
    }
    const messages = this.#attachAll(ready.sendNow);
    const { number, sendAfterPersist } = ready;
    if (sendAfterPersist.length > 0) {
      if (this.needsSync) {
        this.#waiting.push({ number, messages: sendAfterPersist });
      } else messages.push(...this.#attachAll(sendAfterPersist));
    }
    this.committedIndex = ready.committedIndex;
    this.raft.applied(ready.committedIndex);
    return { ready, messages };
  }

  /**
   * Simulates a full disk: writes everything except the entries, and returns
   * the remaining work.
   */
  #failToAppend(ready: NodeReady, nowMs: number): NodeReady {
    const persist = ready.persist && { ...ready.persist, entries: [] };
    if (persist) {
      this.log.write(persist);
      this.#writtenNumber = ready.number;
    }
    this.raft.writeFailed(nowMs);
    return { ...ready, persist, sendNow: [], sendAfterPersist: [] };
  }

  startSync(): Sync {
    return { number: this.#writtenNumber, image: this.log.image() };
  }

  /** Completes a sync and returns the messages that were waiting for it. */
  finishSync(sync: Sync, nowMs: number): Message[] {
    this.log.synced(sync.image);
    this.#durableNumber = sync.number;
    this.raft.persisted(sync.number, nowMs);
    // Messages that depend on a later write keep waiting.
    const next = this.#waiting.findIndex(({ number }) =>
      this.needsSync && number > sync.number
    );
    const count = next === -1 ? this.#waiting.length : next;
    const done = this.#waiting.splice(0, count);
    return this.#attachAll(done.flatMap(({ messages }) => messages));
  }

  /** Crashes the node and restarts it from its synced state. */
  restart(nowMs: number): void {
    this.log.crash();
    this.#waiting = [];
    this.#writtenNumber = 0;
    this.#durableNumber = 0;
    this.committedIndex = this.log.start.index;
    this.raft = this.#createRaft(nowMs);
  }

  compact(index: LogIndex): void {
    const configuration =
      this.log.configurations().findLast((entry) => entry.index <= index)
        ?.configuration ?? { members: [] };
    this.log.compact({ index, configuration });
  }

  #createRaft(nowMs: number): Raft<TextProposal> {
    const { hardState } = this.log;
    return Raft.create<TextProposal>({
      id: this.id,
      group: "0",
      log: this.log,
      random: this.#options.random,
      nowMs,
      ...(hardState && { hardState }),
      configurations: this.log.configurations(),
      ...(this.#options.config && { config: this.#options.config }),
    });
  }

  #attachAll(messages: readonly Outgoing[]): Message[] {
    return messages.flatMap((message) => this.#attach(message) ?? []);
  }

  /**
   * Attaches the entries or snapshot chunk to a message. Returns undefined if
   * they are no longer in the log.
   */
  #attach(message: Outgoing): Message | undefined {
    if (message.kind === "snapshot") {
      const { chunkBytesMax, ...head } = message;
      if (head.start.index !== this.log.start.index) return undefined;
      const { state } = this.log;
      const end = head.position + chunkBytesMax;
      const chunk = state.slice(head.position, end);
      const stateChecksum = crc32(state);
      return { ...head, stateSizeBytes: state.length, stateChecksum, chunk };
    }
    if (message.kind !== "append") return message;
    const { range, ...head } = message;
    if (range === undefined) return { ...head, entries: [] };
    const isInLog = range.from > this.log.start.index &&
      range.to <= this.log.lastIndex;
    return isInLog ? { ...head, entries: this.log.read(range) } : undefined;
  }
}

function bootstrapLog(log: MemoryLog, ids: readonly string[]): void {
  const { hardState, entry } = makeBootstrap(
    ids.map((id) => ({ id, name: id, address: `${id}:8400` })),
  );
  log.write({
    hardState,
    reset: undefined,
    truncateFrom: undefined,
    entries: [entry],
  });
  log.synced(log.image());
}
