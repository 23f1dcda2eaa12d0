// deno-lint-ignore-file no-console
/**
 * Uses Raft as a library: three nodes in one process elect a leader and
 * replicate values. The library supplies the protocol. This file supplies an
 * in-memory log and network, which a real program would replace:
 *
 *   deno run -A examples/embedded_raft.ts one two three
 */
import process from "node:process";
import {
  createRandom,
  LOG_START,
  type LogIndex,
  logIndex,
  type LogView,
  makeBootstrap,
  type Message,
  type Outgoing,
  type Persist,
  type Proposal,
  Raft,
  type ReceivedEntry,
} from "../net/embed/raft.ts";

interface ValueProposal extends Proposal {
  readonly value: string;
}

/** An entry as it is stored and sent. `raw` is its JSON encoding. */
type Entry = ReceivedEntry & { readonly value?: string };

const encoder = new TextEncoder();
const parseEntry = (raw: Uint8Array): Entry => ({
  ...JSON.parse(new TextDecoder().decode(raw)),
  raw,
});

/**
 * An in-memory Raft log. A real one must write its entries to disk and sync
 * them.
 */
class MemoryLog implements LogView {
  readonly start = LOG_START;
  entries: Entry[] = [];

  get lastIndex(): LogIndex {
    return logIndex(this.entries.length);
  }

  termAt(index: LogIndex) {
    return index === 0 ? LOG_START.term : this.entries[index - 1]?.term;
  }

  measure({ from, to }: { from: LogIndex; to: LogIndex }) {
    const sizeBytes = this.entries.slice(from - 1, to)
      .reduce((sum, { raw }) => sum + raw.length, 0);
    return { to, sizeBytes };
  }

  write({ truncateFrom, entries }: Persist<ValueProposal>): void {
    if (truncateFrom !== undefined) this.entries.length = truncateFrom - 1;
    for (const entry of entries) {
      if (entry.kind === "raw") this.entries.push(parseEntry(entry.raw));
      else {
        const { proposal, ...fields } = { proposal: undefined, ...entry };
        const stored = { ...fields, value: proposal?.value };
        this.entries.push(parseEntry(encoder.encode(JSON.stringify(stored))));
      }
    }
  }
}

/** A Raft node with its log and its state machine, a list of values. */
class ExampleNode {
  readonly id: string;
  readonly log = new MemoryLog();
  readonly raft: Raft<ValueProposal>;
  readonly #send: (message: Message) => void;
  /** The committed values, in order. */
  readonly committed: string[] = [];
  #appliedIndex = 0;

  constructor(
    id: string,
    members: readonly string[],
    send: (message: Message) => void,
  ) {
    this.id = id;
    this.#send = send;
    const { hardState, entry } = makeBootstrap(
      members.map((id) => ({ id, name: id, address: id })),
    );
    this.log.write({
      hardState,
      reset: undefined,
      truncateFrom: undefined,
      entries: [entry],
    });
    this.raft = Raft.create<ValueProposal>({
      id,
      group: "example",
      log: this.log,
      random: createRandom(),
      nowMs: performance.now(),
      hardState,
      configurations: [
        { index: logIndex(0), configuration: { members: [] } },
        entry,
      ],
    });
  }

  /**
   * Performs the work that Raft requests, in the required order: write, send,
   * sync, send, apply. It must be called after every input.
   */
  processReady(): void {
    for (let ready = this.raft.ready(); ready; ready = this.raft.ready()) {
      if (ready.persist !== undefined) this.log.write(ready.persist);
      ready.sendNow.forEach((message) => this.#dispatch(message));
      this.raft.persisted(ready.number, performance.now());
      ready.sendAfterPersist.forEach((message) => this.#dispatch(message));
      while (this.#appliedIndex < ready.committedIndex) {
        const { value } = this.log.entries[this.#appliedIndex++]!;
        if (value !== undefined) this.committed.push(value);
      }
      this.raft.applied(ready.committedIndex);
    }
  }

  /**
   * Sends a message. For an append, Raft supplies only an index range, and the
   * entries are attached here.
   */
  #dispatch(message: Outgoing): void {
    if (message.kind === "snapshot") return; // This example never compacts its log.
    if (message.kind !== "append") return this.#send(message);
    const { range, ...header } = message;
    const entries = range === undefined
      ? []
      : this.log.entries.slice(range.from - 1, range.to);
    this.#send({ ...header, entries });
  }
}

/**
 * Proposes the values in order, and resolves to each node's committed values.
 */
export async function replicate(
  values: readonly string[],
): Promise<string[][]> {
  const ids = ["a", "b", "c"];
  const nodes: ExampleNode[] = ids.map((id) =>
    new ExampleNode(id, ids, (message) =>
      setTimeout(() => {
        const recipient = nodes.find(({ id }) => id === message.to);
        recipient?.raft.step(message, performance.now());
        recipient?.processReady();
      }))
  );
  const remaining = [...values];
  while (nodes.some(({ committed }) => committed.length < values.length)) {
    for (const node of nodes) {
      node.raft.tick(performance.now());
      const [value] = remaining;
      const result = value === undefined ? undefined : node.raft.propose(
        { value, sizeBytes: value.length },
        performance.now(),
      );
      if (result?.ok) remaining.shift();
      node.processReady();
    }
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
  return nodes.map(({ committed }) => committed);
}

if (import.meta.main) console.log(await replicate(process.argv.slice(2)));
