/**
 * Rejects the backup of a client that omits the stores of queues. A client before 0.9.0
 * takes a store for a plain log, so it includes one only in a backup of all logs.
 *
 * An agent does not learn the client's selection. It compares the first request for
 * records on a connection with the state that it has sent there. That request has all
 * compacted logs, and so all stores, before any other log.
 */
import { FEATURES } from "../../../core/cluster/features/feature_levels.ts";
import { storeName } from "../../../core/cluster/logs/ledger_names.ts";
import { hasStoredJobs } from "../../../core/cluster/queues/store_state.ts";
import { ProglogError } from "../../../core/errors.ts";
import { describeLogQueue } from "../../../core/cluster/logs/log_descriptions.ts";
import type { GroupReplica } from "../replica.ts";
import type { Call } from "../types.ts";

/** Maximum number of connections that are remembered. */
const CONNECTIONS_MAX = 16;

/** A store with jobs, and the log of its queue. */
interface UsedStore {
  readonly id: number;
  readonly ownerId: number;
  readonly description: string;
}

/** The stores that the running backups of older clients must include. */
export class OmittedStores {
  /** The stores by the remote address of a connection. */
  readonly #expected = new Map<string, readonly UsedStore[]>();

  /** Records the stores that have jobs. Call it before a client's state is captured. */
  expect(
    { queues, logs, topics }: GroupReplica,
    { peer: { address } }: Call,
    clientLevel: number,
  ): void {
    this.#expected.delete(address);
    if (clientLevel >= FEATURES.jobStores.level) return;
    const stores = [...queues.values()]
      .filter(({ store }) => hasStoredJobs(store))
      .flatMap(({ logId: ownerId, name, epoch }) => {
        const id = logs.findId(storeName(ownerId, epoch));
        const description = describeLogQueue({ logs, topics }, {
          logId: ownerId,
          name,
        });
        return id === undefined ? [] : [{ id, ownerId, description }];
      });
    if (stores.length > 0) this.#expected.set(address, stores);
    if (this.#expected.size > CONNECTIONS_MAX) {
      this.#expected.delete(this.#expected.keys().next().value!);
    }
  }

  /** Throws `invalid_argument` if `owners` has a log whose store is not in `logIds`. */
  check(
    { peer: { address } }: Call,
    { owners, logIds }: {
      readonly owners: readonly number[];
      readonly logIds: readonly number[];
    },
  ): void {
    const omitted = this.#expected.get(address)?.find(({ id, ownerId }) =>
      owners.includes(ownerId) && !logIds.includes(id)
    );
    this.#expected.delete(address);
    if (omitted === undefined) return;
    throw new ProglogError(
      "invalid_argument",
      `Cannot back up selected topics with this client: it would omit the waiting jobs of ${omitted.description}; use version ${FEATURES.jobStores.version} or later, or back up all topics`,
    );
  }
}
