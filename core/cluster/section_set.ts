/** Names the built-in sections, for code that `Sections` itself depends on. */
import type { IdempotencyKeyTable } from "../migration/idempotency_key_table.ts";
import type { Rules } from "../migration/rules.ts";
import type { AccessState } from "./access/access_state.ts";
import type { AtomicWrites } from "./atomic_writes/atomic_writes.ts";
import type { Cursors } from "./cursors/cursors.ts";
import type { FeatureState } from "./features/feature_state.ts";
import type { ConsumerGroups } from "./groups/consumer_groups.ts";
import type { Logs } from "./logs/logs.ts";
import type { NamedSettings } from "./named_settings.ts";
import type { ProducerTable } from "./producers/producer_table.ts";
import type { Queues } from "./queues/queues.ts";
import type { RestoreState } from "./restore_state.ts";
import type { StorageState } from "./storage/storage_state.ts";
import type { StreamBases } from "./streams/stream_bases.ts";
import type { Topics } from "./topics/topics.ts";
import type { Transactions } from "./transactions/transactions.ts";

/** The built-in sections of one replicated state. */
export interface SectionSet {
  /** The rules by which the next entry is applied. */
  readonly rules: Rules;
  readonly producers: ProducerTable;
  readonly logs: Logs;
  readonly cursors: Cursors;
  readonly restored: RestoreState;
  readonly queues: Queues;
  readonly features: FeatureState;
  readonly storage: StorageState;
  readonly topics: Topics;
  readonly consumerGroups: ConsumerGroups;
  readonly transactions: Transactions;
  readonly atomicWrites: AtomicWrites;
  readonly idempotencyKeys: IdempotencyKeyTable;
  readonly access: AccessState;
  readonly streamBases: StreamBases;
  readonly namedSettings: NamedSettings;
}
