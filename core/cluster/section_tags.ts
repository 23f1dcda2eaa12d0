/**
 * The tags that identify the sections of the replicated state, in snapshots and in
 * commands. They are stored, so a tag is never changed or reused.
 */

export const PRODUCERS = 1;
export const LOGS = 2;
export const CURSORS = 3;
export const RESTORE = 4;
export const QUEUES = 5;
export const FEATURE_LEVEL = 6;
export const STORAGE = 7;
export const TOPICS = 8;
export const CONSUMER_GROUPS = 9;
export const TRANSACTIONS = 10;
export const ATOMIC_WRITES = 11;
export const IDEMPOTENCY_KEYS = 12;
export const QUEUE_PAUSES = 13;
export const IDLE_TRANSACTIONAL_IDS = 20;
export const FINISHED_PRODUCERS = 21;
export const ACCESS = 22;
export const STREAM_BASES = 23;
export const NAMED_SETTINGS = 24;
export const JOB_STORES = 25;
export const LOGOUTS = 26;
