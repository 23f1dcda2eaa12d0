/**
 * Finds the topics that match the regular expressions of consumers. The members of
 * one subject share a scan of the topics, which is repeated after the topics or the
 * permissions have changed.
 */
import type { Clock, Scheduler } from "../../../../core/env.ts";
import { LinkedMap } from "../../../../core/collections/linked_map.ts";
import { compareText } from "../../../../core/pack/sorted_list.ts";
import { filterInSteps, sortInSteps } from "../../../../core/timing/steps.ts";
import type { TimeSlicer } from "../../../../core/timing/time_slicer.ts";
import type { GroupReplica } from "../../replica.ts";
import type { Caller } from "../../types.ts";
import { compileTopicPattern, type TopicPattern } from "./topic_pattern.ts";
import { type Guard, isDenial } from "../../access/guard.ts";

/** The sorted names that match a pattern, or the reason why there is no result. */
export type MatchResult =
  | { readonly kind: "matched"; readonly topics: readonly string[] }
  | { readonly kind: "invalid"; readonly reason: string }
  | { readonly kind: "pending" };

/** The parts of a Raft group that a scan needs. */
interface Host {
  readonly replica: Pick<GroupReplica, "logs">;
  readonly guard: Guard;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly timeSlicer: TimeSlicer;
}

/** The scans for one subject and pattern. */
interface Entry {
  /** The result of the last complete scan. */
  topics: readonly string[] | undefined;
  /** The state of the topics and permissions at the start of the last scan. */
  version: string;
  /** The earliest time of the next scan. It is Infinity during a scan. */
  nextScanAtMs: number;
  /** Resolves when the last scan ends or has taken `SCAN_WAIT_MS`. */
  ready: Promise<void> | undefined;
}

/** The time for which heartbeats wait for a scan before they use the previous result. */
const SCAN_WAIT_MS = 500;
/** The pause between two scans for one pattern, per log. It is 10 s for 100,000 logs. */
const PAUSE_PER_LOG_MS = 0.1;
/** Maximum number of concurrent scans of one subject. */
const SCANS_MAX = 4;
/** Maximum number of cached results, and of the names in all of them. */
const ENTRIES_MAX = 2_000;
const NAMES_MAX = 1_000_000;

/** A cache of the topics that match a pattern and that a subject may consume. */
export class PatternMatches {
  readonly #host: Host;
  /** The entries by subject and pattern, least recently used first. */
  readonly #entries = new LinkedMap<string, Entry>();
  /** The subject of each scan in flight. */
  readonly #scans = new Map<Entry, string | undefined>();

  constructor(host: Host) {
    this.#host = host;
  }

  /** Returns the matches of a pattern. It waits for at most `SCAN_WAIT_MS`. */
  async find(
    { subject, role, address }: Caller,
    source: string,
  ): Promise<MatchResult> {
    const { replica: { logs }, guard, clock } = this.#host;
    const key = JSON.stringify([subject, source]);
    const entry = this.#entries.get(key) ??
      {
        topics: undefined,
        version: "",
        nextScanAtMs: -Infinity,
        ready: undefined,
      };
    const version =
      `${logs.nextId} ${logs.nameChangeCount} ${guard.generation}`;
    const isDue = entry.version !== version &&
      entry.nextScanAtMs <= clock.monotonicMs();
    if (isDue && this.#mayScan(subject)) {
      const compiled = compileTopicPattern(source);
      if (!compiled.ok) return { kind: "invalid", reason: compiled.reason };
      entry.version = version;
      // The result is shared, so it must not depend on the expiry of one token.
      this.#startScan(entry, { subject, role, address }, compiled.pattern);
    }
    if (entry.ready === undefined) return { kind: "pending" };
    this.#entries.setLast(key, entry);
    await entry.ready;
    const { topics } = entry;
    return topics === undefined
      ? { kind: "pending" }
      : { kind: "matched", topics };
  }

  #mayScan(subject: string | undefined): boolean {
    return [...this.#scans.values()].filter((other) => other === subject)
      .length < SCANS_MAX;
  }

  #startScan(entry: Entry, caller: Caller, pattern: TopicPattern): void {
    const { replica, clock, scheduler } = this.#host;
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancelTimer = scheduler.after(SCAN_WAIT_MS, resolve);
    entry.ready = promise;
    entry.nextScanAtMs = Infinity;
    this.#scans.set(entry, caller.subject);
    void this.#scan(caller, pattern).then((topics) => {
      entry.topics = topics;
      entry.nextScanAtMs = clock.monotonicMs() +
        Math.floor(replica.logs.size * PAUSE_PER_LOG_MS);
      this.#scans.delete(entry);
      this.#evict();
      cancelTimer();
      resolve();
    });
  }

  async #scan(caller: Caller, pattern: TopicPattern): Promise<string[]> {
    const { replica, timeSlicer } = this.#host;
    // Metadata does not list these logs, which include the partitions after the first.
    const names = await timeSlicer.run(
      filterInSteps([...replica.logs.names()], (name) => !name.includes("/")),
    );
    const permitted: string[] = [];
    for (
      const name of await pattern.filter(
        names,
        timeSlicer,
      )
    ) {
      const nextSlice = timeSlicer.yieldIfDue();
      if (nextSlice !== undefined) await nextSlice;
      if (mayConsume(this.#host, caller, name)) permitted.push(name);
    }
    return await timeSlicer.run(sortInSteps(permitted, compareText));
  }

  #evict(): void {
    let nameCount = this.#entries.values().reduce(
      (sum, { topics = [] }) => sum + topics.length,
      0,
    );
    for (const [key, { topics = [] }] of this.#entries) {
      if (this.#entries.size <= ENTRIES_MAX && nameCount <= NAMES_MAX) return;
      this.#entries.delete(key);
      nameCount -= topics.length;
    }
  }
}

/** Reports whether a caller may consume a topic. */
export function mayConsume(
  { guard }: Pick<Host, "guard">,
  caller: Caller,
  topic: string,
): boolean {
  try {
    guard.authorize(caller, topic, "describe-offsets");
    return true;
  } catch (error) {
    if (isDenial(error)) return false;
    throw error;
  }
}
