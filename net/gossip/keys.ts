/**
 * Implements cluster-wide key management with Serf's key queries. It applies
 * incoming queries to the local keyring, and aggregates the responses to
 * outgoing ones.
 */
import { deferred } from "../../core/deferred.ts";
import { toBase64 } from "../../core/base64.ts";
import type {
  GossipEvent,
  ReceivedQuery,
} from "../../core/swim/serf/events.ts";
import {
  decodeKeyAnswer,
  decodeKeyRequest,
  encodeKeyAnswer,
  type KeyAnswer,
  type KeyOperation,
  type KeyReport,
} from "../../core/swim/wire/serf_keys.ts";

/** The keyring operations that key queries need. Keys are in base64. */
export interface GossipKeys {
  list(): readonly string[];
  add(key: string): Promise<void>;
  use(key: string): Promise<void>;
  remove(key: string): Promise<void>;
}

/**
 * Applies a key query to the local keyring and returns the encoded response.
 * Errors are reported in the response.
 */
export async function answerKeyQuery(
  operation: KeyOperation,
  query: ReceivedQuery,
  keys: GossipKeys | undefined,
): Promise<Uint8Array> {
  return encodeKeyAnswer(await changeKeys(operation, query.payload, keys));
}

async function changeKeys(
  operation: KeyOperation,
  payload: Uint8Array,
  keys: GossipKeys | undefined,
): Promise<KeyAnswer> {
  if (keys === undefined) {
    return refusal("gossip is not encrypted on this node");
  }
  try {
    if (operation === "list") {
      const all = keys.list();
      const primaryKey = all[0] ?? "";
      return { isDone: true, message: "", keys: all, primaryKey };
    }
    const key = decodeKeyRequest(payload);
    if (key === undefined) return refusal("the request is malformed");
    const text = toBase64(key);
    if (operation === "install") await keys.add(text);
    else if (operation === "use") await keys.use(text);
    else await keys.remove(text);
    return { isDone: true, message: "", keys: [], primaryKey: "" };
  } catch (error) {
    return refusal(error instanceof Error ? error.message : `${error}`);
  }
}

function refusal(message: string): KeyAnswer {
  return { isDone: false, message, keys: [], primaryKey: "" };
}

/** Aggregates the responses to one key query. */
export class KeyPoll {
  readonly #nodeCount: number;
  readonly #answers = new Map<string, KeyAnswer>();
  readonly #done = deferred<KeyReport>();

  constructor(nodeCount: number) {
    this.#nodeCount = nodeCount;
  }

  /**
   * The report, which resolves when all members have responded or the query has
   * timed out.
   */
  get report(): Promise<KeyReport> {
    return this.#done.promise;
  }

  /** Handles an event that belongs to this query. */
  take(event: GossipEvent): void {
    if (event.kind === "query_done") this.#finish();
    if (event.kind !== "query_response") return;
    const answer = decodeKeyAnswer(event.payload) ??
      refusal("the response is malformed");
    this.#answers.set(event.from, answer);
    if (this.#answers.size >= this.#nodeCount) this.#finish();
  }

  #finish(): void {
    const counts = new Map<string, { installed: number; primary: number }>();
    const failures: { node: string; message: string }[] = [];
    for (const [node, answer] of this.#answers) {
      if (!answer.isDone) failures.push({ node, message: answer.message });
      for (const key of answer.keys) {
        const count = counts.get(key) ?? { installed: 0, primary: 0 };
        count.installed++;
        if (key === answer.primaryKey) count.primary++;
        counts.set(key, count);
      }
    }
    this.#done.resolve({
      nodeCount: this.#nodeCount,
      answerCount: this.#answers.size,
      failures,
      keys: [...counts].map(([key, { installed, primary }]) => ({
        key,
        installedCount: installed,
        primaryCount: primary,
      })),
    });
  }
}
