/**
 * Evaluates the key conditions of a transaction. Only the leader does so, because a
 * lookup may need the disk or the archive. Every write to a key is detected:
 * 1. A watch detects the records that are queued from now on.
 * 2. The leader waits until the records that were already in flight are applied.
 * 3. It scans the withheld records, and looks up the key among the readable ones.
 * 4. `AtomicWriter` queues the transaction only if the watch is still valid.
 */
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { quoteName } from "../../../core/names.ts";
import type { KeyWatch } from "../../../core/replica/proposals/key_watches.ts";
import type {
  TransactAppend,
  TransactKeyCondition,
  TransactRequest,
} from "../../rpc/types.ts";
import { parseLogName } from "../access/guard.ts";
import { getLogId } from "../logs/live_logs.ts";
import { findLog } from "../logs/log_lookup.ts";
import type { RaftGroup } from "../raft_group.ts";
import { notCompactedError } from "../records/get.ts";
import {
  findKeyMatches,
  findWithheldKeys,
  isCompactedLog,
  type KeyMatch,
  selectNewest,
} from "../records/key_search.ts";
import type { Call } from "../types.ts";
import { invalidTransactionError, mapParts } from "./errors.ts";
import { waitForPublication } from "../records/publication.ts";

/** The logs that the conditions of an append cover: those that `get` searches. */
interface Scope {
  readonly name: string;
  readonly logIds: readonly LogId[];
  /** The partition of the first log. */
  readonly firstPartition: number;
}

/** The result of the key conditions of one append. */
export interface KeyEvaluation {
  /** The logs that were searched. */
  readonly logIds: readonly LogId[];
  /**
   * The positions in `logIds` of the logs that have a record of each key, by the key
   * in base64. The log with the newest record is first. Keys without a record are omitted.
   */
  readonly placements: ReadonlyMap<string, readonly number[]>;
  /** The error of the first condition that does not hold, if any. */
  readonly failure?: ProglogError;
}

/** Throws `invalid_argument` if a key condition of an append is malformed. */
export function validateKeyConditions({ expectKeys }: TransactAppend): void {
  const keys = new Set<string>();
  for (const [index, condition] of expectKeys.entries()) {
    const { key, offset, absent, partition } = condition;
    const fail = (problem: string): never => {
      throw invalidTransactionError(`key condition ${index} ${problem}`);
    };
    if (key.length === 0) fail("has an empty key");
    if (absent === (offset !== undefined)) {
      fail('must have exactly one of "offset" and "absent"');
    }
    if (absent && partition !== undefined) {
      fail('cannot have both "absent" and "partition"');
    }
    const encodedKey = key.toBase64();
    if (keys.has(encodedKey)) fail("repeats an earlier key");
    keys.add(encodedKey);
  }
}

/** One evaluation of the key conditions of an authorized request. */
export class KeyConditions {
  readonly #raftGroup: RaftGroup;
  readonly #call: Call;
  readonly #request: TransactRequest;
  #watch: KeyWatch | undefined;

  constructor(raftGroup: RaftGroup, call: Call, request: TransactRequest) {
    this.#raftGroup = raftGroup;
    this.#call = call;
    this.#request = request;
  }

  /** The watch that `evaluate` has opened, if any. The caller must close it. */
  get watch(): KeyWatch | undefined {
    return this.#watch;
  }

  /** Returns the result for each append that has key conditions, by its position. */
  async evaluate(): Promise<Map<number, KeyEvaluation>> {
    const { appends } = this.#request;
    const { atomicWriter } = this.#raftGroup.replica;
    const evaluations = new Map<number, KeyEvaluation>();
    const targets = mapParts(
      this.#request,
      "appends",
      (append, position) =>
        append.expectKeys.length === 0
          ? []
          : [{ position, ...this.#findScope(append) }],
    ).flat();
    if (targets.length === 0) return evaluations;
    this.#watch = atomicWriter.keyWatches.open(
      targets.flatMap(({ position, logIds }) =>
        appends[position]!.expectKeys.map(({ key }) => ({
          logId: logIds[0]!,
          key,
        }))
      ),
    );
    const logIds = [...new Set(targets.flatMap(({ logIds }) => logIds))];
    await atomicWriter.flush(logIds);
    await waitForPublication(this.#raftGroup, logIds, this.#call);
    for (const { position, ...scope } of targets) {
      const { expectKeys } = appends[position]!;
      evaluations.set(position, await this.#evaluateIn(scope, expectKeys));
    }
    return evaluations;
  }

  #findScope({ log, topic: topicName }: TransactAppend): Scope {
    const raftGroup = this.#raftGroup;
    const name = parseLogName(topicName || log);
    const logId = getLogId(
      findLog(raftGroup, { name, action: "consume" }, this.#call.peer),
    );
    const { topic, partition } = raftGroup.replica.topics.findByLog(logId)!;
    const logIds = partition === 0 ? [...topic.logIds] : [logId];
    const uncompactedId = logIds.find((id) => !isCompactedLog(raftGroup, id));
    if (uncompactedId !== undefined) {
      throw notCompactedError(
        raftGroup.replica,
        raftGroup.replica.logs.name(uncompactedId) ?? name,
      );
    }
    return { name, logIds, firstPartition: partition };
  }

  async #evaluateIn(
    scope: Scope,
    conditions: readonly TransactKeyCondition[],
  ): Promise<KeyEvaluation> {
    const { logIds } = scope;
    const keys = conditions.map(({ key }) => key.toBase64());
    const placements = new Map<string, number[]>();
    // Withheld records are searched first. In the other order, both searches would
    // miss the records of a transaction that commits in between.
    const withheldKey = await this.#findWithheldKey(logIds, new Set(keys));
    if (withheldKey !== undefined) {
      const failure = withheldError(scope, keys.indexOf(withheldKey));
      return { logIds, placements, failure };
    }
    for (const [index, condition] of conditions.entries()) {
      const search = { topic: scope, key: condition.key };
      const matches = await findKeyMatches(this.#raftGroup, this.#call, search);
      const newest = selectNewest(matches);
      const failure = checkCondition(scope, { index, condition, newest });
      if (failure !== undefined) return { logIds, placements, failure };
      if (newest === undefined) continue;
      const ordered = [...new Set([newest, ...matches])];
      placements.set(keys[index]!, ordered.map(({ partition }) => partition));
    }
    return { logIds, placements };
  }

  /** Returns one of `keys` that has a withheld record, if any. */
  async #findWithheldKey(
    logIds: readonly LogId[],
    keys: ReadonlySet<string>,
  ): Promise<string | undefined> {
    for (const logId of logIds) {
      const log = this.#raftGroup.replica.logById(logId);
      const search = { log, keys, includesTombstones: true };
      const [key] = await findWithheldKeys(this.#raftGroup, this.#call, search);
      if (key !== undefined) return key;
    }
    return undefined;
  }
}

/**
 * Returns an error unless the newest record of a key satisfies a condition. The error
 * omits the key, which may be secret.
 */
function checkCondition(
  { name, logIds, firstPartition }: Scope,
  { index, condition, newest }: {
    readonly index: number;
    readonly condition: TransactKeyCondition;
    readonly newest: KeyMatch | undefined;
  },
): ProglogError | undefined {
  const { offset, partition = firstPartition } = condition;
  const actual = newest === undefined || newest.isTombstone
    ? undefined
    : { offset: newest.offset, partition: firstPartition + newest.partition };
  if (actual?.offset === offset) {
    if (actual === undefined || actual.partition === partition) return;
    // A conflict would make a caller that never sends the partition retry forever.
    if (condition.partition === undefined) {
      return invalidTransactionError(
        `key condition ${index} needs "partition": its key is in partition ${actual.partition}`,
      );
    }
  }
  const showsPartition = logIds.length > 1 || partition !== firstPartition;
  const describe = (at: typeof actual): string =>
    at === undefined ? "absent" : `at offset ${at.offset}` +
      (showsPartition ? ` of partition ${at.partition}` : "");
  const expected = offset === undefined ? undefined : { offset, partition };
  const reason = `is ${describe(actual)}, expected ${describe(expected)}`;
  return new ProglogError(
    "conflict",
    `Key condition ${index} failed in ${quoteName(name)}: the key ${reason}`,
    {
      details: { kind: "key_changed", log: name, condition: index, ...actual },
    },
  );
}

function withheldError({ name }: Scope, index: number): ProglogError {
  const reason = "an open transaction withholds a record of the key";
  return new ProglogError(
    "conflict",
    `Key condition ${index} failed in ${quoteName(name)}: ${reason}`,
    { details: { kind: "withheld", log: name, condition: index } },
  );
}
