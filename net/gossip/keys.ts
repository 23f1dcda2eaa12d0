/**
 * Implements cluster-wide key management with Serf's key queries. It applies
 * incoming queries to the local keyring, and aggregates the responses to
 * outgoing ones.
 */
import type {
  GossipEvent,
  ReceivedQuery,
} from "../../core/swim/serf/events.ts";
import {
  decodeKeyRequest,
  decodeKeyResponse,
  encodeKeyResponse,
  type KeyOperation,
  type KeyReport,
  type KeyResponse,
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
export async function handleKeyQuery(
  operation: KeyOperation,
  query: ReceivedQuery,
  keys: GossipKeys | undefined,
): Promise<Uint8Array> {
  return encodeKeyResponse(
    await applyKeyOperation(operation, query.payload, keys),
  );
}

async function applyKeyOperation(
  operation: KeyOperation,
  payload: Uint8Array,
  keys: GossipKeys | undefined,
): Promise<KeyResponse> {
  if (keys === undefined) {
    return createFailureResponse("gossip is not encrypted on this node");
  }
  try {
    if (operation === "list") {
      const installedKeys = keys.list();
      const primaryKey = installedKeys[0] ?? "";
      return { isSuccess: true, message: "", keys: installedKeys, primaryKey };
    }
    const key = decodeKeyRequest(payload);
    if (key === undefined) {
      return createFailureResponse("the request is malformed");
    }
    const text = key.toBase64();
    if (operation === "install") await keys.add(text);
    else if (operation === "use") await keys.use(text);
    else await keys.remove(text);
    return { isSuccess: true, message: "", keys: [], primaryKey: "" };
  } catch (error) {
    return createFailureResponse(
      error instanceof Error ? error.message : `${error}`,
    );
  }
}

function createFailureResponse(message: string): KeyResponse {
  return { isSuccess: false, message, keys: [], primaryKey: "" };
}

/** Aggregates the responses to one key query. */
export class KeyResponseCollector {
  readonly #nodeCount: number;
  readonly #responses = new Map<string, KeyResponse>();
  readonly #pendingReport = Promise.withResolvers<KeyReport>();

  constructor(nodeCount: number) {
    this.#nodeCount = nodeCount;
  }

  /**
   * The report, which resolves when all members have responded or the query has
   * timed out.
   */
  get report(): Promise<KeyReport> {
    return this.#pendingReport.promise;
  }

  /** Handles an event that belongs to this query. */
  handleEvent(event: GossipEvent): void {
    if (event.kind === "query_done") this.#finish();
    if (event.kind !== "query_response") return;
    const response = decodeKeyResponse(event.payload) ??
      createFailureResponse("the response is malformed");
    this.#responses.set(event.from, response);
    if (this.#responses.size >= this.#nodeCount) this.#finish();
  }

  #finish(): void {
    const counts = new Map<string, { installed: number; primary: number }>();
    const failures: { node: string; message: string }[] = [];
    for (const [node, response] of this.#responses) {
      if (!response.isSuccess) {
        failures.push({ node, message: response.message });
      }
      for (const key of response.keys) {
        const count = counts.get(key) ?? { installed: 0, primary: 0 };
        count.installed++;
        if (key === response.primaryKey) count.primary++;
        counts.set(key, count);
      }
    }
    this.#pendingReport.resolve({
      nodeCount: this.#nodeCount,
      answerCount: this.#responses.size,
      failures,
      keys: [...counts].map(([key, { installed, primary }]) => ({
        key,
        installedCount: installed,
        primaryCount: primary,
      })),
    });
  }
}
