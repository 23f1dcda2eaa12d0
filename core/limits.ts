/**
 * The limits of proglog, grouped by the component that enforces them. Formats
 * and protocols must not exceed them, and configuration can only lower a
 * maximum. The limits that depend on a node's memory are in node_budget.ts.
 */
import { DAY_MS, HOUR_MS } from "./timing/time.ts";

// Log engine (core/log), which stores the Raft log in segments. Its entries
// hold the records of many named logs.

/**
 * Maximum size of an entry, including its header. A larger length on disk
 * indicates damage.
 */
export const ENTRY_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Maximum size of a segment, also with its records decoded. It keeps file positions
 * and the sizes in an index within 4 bytes.
 */
export const SEGMENT_BYTES_MAX = 1024 * 1024 * 1024;
/** Default size at which a segment is rolled. */
export const SEGMENT_BYTES_DEFAULT = 256 * 1024 * 1024;
/** Distance in bytes between two samples of a segment's sparse index. */
export const INDEX_INTERVAL_BYTES = 16 * 1024;
/**
 * The number of index samples at which a segment is rolled, regardless of its
 * size. It bounds the active segment's index in memory, at about 40 bytes per
 * sample, and the time to write it. The limit is reached only when small
 * entries of different named logs are interleaved.
 */
export const SEGMENT_SAMPLES_MAX = 250_000;
/**
 * Maximum size of the entry summaries of one segment. It bounds their memory while
 * the segment is active. Entries beyond it are replayed from the segment.
 */
export const SEGMENT_SUMMARY_BYTES_MAX = 16 * 1024 * 1024;
/** Maximum number of index files kept open. */
export const INDEX_FILES_OPEN_MAX = 16;
/**
 * Maximum number of named logs whose gaps are cached. A gap is a range of
 * sealed segments that holds no records of the log.
 */
export const LOGS_WITH_GAPS_MAX = 4_096;
/** Maximum number of cached gaps per named log. */
export const GAPS_PER_LOG_MAX = 16;
/**
 * Maximum number of cached sizes of named logs, at 100 bytes each. There is one
 * per named log and sealed segment.
 */
export const LOG_SIZES_CACHED_MAX = 100_000;
/** Maximum number of sealed segment files kept open. */
export const SEGMENT_FILES_OPEN_MAX = 64;
/**
 * Maximum memory for the chunk checksums of large entries, which permit partial
 * reads. It covers 2 GiB of entries of 1 MiB, among which lookups by key jump.
 */
export const LARGE_ENTRY_CACHE_BYTES = 8 * 1024 * 1024;
/**
 * Maximum decompressed size of a Kafka batch that is stored compressed. It bounds the
 * work of reading one record. A larger batch is stored decompressed.
 */
export const COMPRESSED_BATCH_BYTES_MAX = 4 * 1024 * 1024;
/** Maximum number of compressed batches that are cached in decoded form. */
export const DECODED_ENTRIES_CACHED_MAX = 2_048;
/**
 * Maximum number of cached file positions at which sequential reads can resume.
 */
export const READ_CURSORS_MAX = 256;
/** The number of bytes that a background rebuild of an index scans at a time. */
export const INDEX_REBUILD_STEP_BYTES = 1024 * 1024;
/** Maximum number of terms whose index ranges are cached. */
export const TERMS_CACHED_MAX = 256;
/**
 * Maximum number of file reads in one non-blocking read of records, which bounds
 * the time that it takes on the event loop.
 */
export const FILE_READS_PER_READ_MAX = 128;
/** Maximum number of entries in one such read. Small ones cost far more than their bytes. */
export const ENTRIES_PER_READ_MAX = 1_024;
/**
 * Maximum number of runs whose first entries one reader prefetches in parallel.
 * A run is a sequence of consecutive entries of the same named log.
 */
export const PREFETCHED_RUNS_MAX = 16;
/** Maximum number of concurrent background reads per Raft log. */
export const FETCHES_RUNNING_MAX = 32;
/** Total size of the running background reads at which no more are started. */
export const FETCH_BYTES_RUNNING_MAX = 4 * 1024 * 1024;
/** Maximum number of queued background reads. */
export const FETCHES_QUEUED_MAX = 128;
/**
 * Maximum number of blocks from background reads that are cached per Raft log.
 */
export const BLOCKS_CACHED_MAX = 256;
/** Maximum total size of the cached blocks. */
export const BLOCK_BYTES_CACHED_MAX = 8 * 1024 * 1024;
/**
 * Maximum number of blocks retained for a read that is retried after a cache
 * miss.
 */
export const BLOCKS_PER_READ_MAX = 256;
/** Maximum total size of the blocks retained for one such read. */
export const BLOCK_BYTES_PER_READ_MAX = 16 * 1024 * 1024;
/** Maximum number of bytes that are fetched ahead of a sequential reader. */
export const READ_AHEAD_BYTES_MAX = 1024 * 1024;

// Proposals (core/replica).

/**
 * Maximum size of the records in one proposal. It leaves space in the entry for
 * the header and metadata.
 */
export const PROPOSAL_BYTES_MAX = 32 * 1024 * 1024;
/**
 * Maximum size of a command for the replicated state. Each command is one
 * entry.
 */
export const COMMAND_BYTES_MAX = 64 * 1024;
/** Maximum size of an atomic change of access, which fits about 10,000 grants. */
export const ACCESS_COMMAND_BYTES_MAX = 512 * 1024;
/** Maximum size of a cluster's users, credentials and rules, or about 500,000 entries. */
export const ACCESS_BYTES_MAX = 32 * 1024 * 1024;
/** Proposals are batched into one entry up to this size. */
export const BATCH_BYTES_TARGET = 256 * 1024;
/**
 * Memory charged per pending request in addition to its payload, which bounds
 * the number of tiny requests.
 */
export const REQUEST_OVERHEAD_BYTES = 256;
/** Maximum size of an AppendToStream request, which a follower sends to the leader. */
export const APPEND_TO_STREAM_BYTES_MAX = 64 * 1024 * 1024;

// Idempotent producers (core/cluster/producers/producer_table.ts). These limits affect
// the replicated state, so they must be the same on every replica.

/**
 * Maximum number of recent requests per producer that are deduplicated. A client
 * must not have more requests than this in flight.
 */
export const PRODUCER_RECENT_REQUESTS_MAX = 128;
/** Idle time after which a producer is evicted. */
export const PRODUCER_AGE_MAX_MS = 7 * DAY_MS;
/**
 * Maximum number of tracked producers. The one that has been idle longest is
 * evicted first.
 */
export const PRODUCER_COUNT_MAX = 100_000;
/** Maximum number of tracked requests across all producers, about 100 MB. */
export const PRODUCER_REQUESTS_MAX = 1_280_000;

// Logs of a group (core/cluster/logs/logs.ts). These limits also affect the
// replicated state. core/cluster/tables.ts adds headroom to the numbers of logs,
// cursors, queues and consumer groups.

/** Maximum number of logs, not counting "default". */
export const LOG_COUNT_MAX = 100_000;
/** Maximum number of partitions of a topic. */
export const PARTITION_COUNT_MAX = 10_000;
/** Maximum number of labels per log. */
export const LOG_LABELS_MAX = 32;
/**
 * Maximum total length of the labels of all logs. Without it, 100,000 logs
 * could use 1.6 GB.
 */
export const LABEL_CHARS_MAX = 16 * 1024 * 1024;
/** Maximum number of cursors across all logs. */
export const CURSOR_COUNT_MAX = 100_000;
/**
 * Maximum number of cursors that one authenticated client can create in one
 * log, so that one reader cannot exhaust `CURSOR_COUNT_MAX`.
 */
export const CURSORS_PER_CREATOR_MAX = 10_000;
/** Maximum number of consumer groups. One authenticated client can own half. */
export const CONSUMER_GROUP_COUNT_MAX = 50_000;
/**
 * Maximum size of the members and commit metadata of all consumer groups. One
 * authenticated client can use half.
 */
export const CONSUMER_GROUP_BYTES_MAX = 32 * 1024 * 1024;
/** Maximum size of a Kafka transactional ID in UTF-8. */
export const TRANSACTIONAL_ID_BYTES_MAX = 255;
/**
 * Maximum number of transactional IDs that are not compacted. Further IDs wait for
 * the compaction. It must never change, because old entries replay by it.
 */
export const TRANSACTIONAL_ID_COUNT_MAX = 200_000;
/** Maximum size of the compacted transactional IDs. One authenticated client can use half. */
export const COMPACT_ID_BYTES_MAX = 32 * 1024 * 1024;
/** The default time after which a transactional ID without an open transaction is deleted. */
export const TRANSACTIONAL_ID_EXPIRY_DEFAULT_MS = 7 * DAY_MS;
/** The time without members and commits after which a consumer group that has no position is deleted. */
export const EMPTY_GROUP_EXPIRY_MS = 7 * DAY_MS;
/** The default limit on the timeout of a transaction. It admits Flink's default. */
export const TRANSACTION_TIMEOUT_MAX_DEFAULT_MS = 3_600_000;
/** Maximum number of open Kafka transactions. */
export const OPEN_TRANSACTION_COUNT_MAX = 10_000;
/**
 * Maximum number of open and aborted offset ranges. It also limits the sum of the
 * partition counts of the open transactions.
 */
export const TRANSACTION_RANGE_COUNT_MAX = 1_000_000;
/** Size of the group offsets in open transactions at which no more are accepted. */
export const PENDING_OFFSET_BYTES_MAX = 8 * 1024 * 1024;
/** Maximum encoded size of the members and assignments of one consumer group. */
export const GENERATION_BYTES_MAX = 4 * 1024 * 1024;
/** Maximum size of the ID of a consumer group, as in Kafka. */
export const GROUP_ID_BYTES_MAX = 32_767;
/** Maximum length of the metadata of a committed offset in UTF-16 code units, as in Kafka. */
export const COMMIT_METADATA_LENGTH_MAX = 4_096;
/** Maximum number of work queues across all logs. */
export const QUEUE_COUNT_MAX = 20_000;
/** Maximum number of concurrent workers per queue. */
export const QUEUE_WORKERS_MAX = 1_000;
/** Maximum number of jobs that one worker runs at a time. */
export const QUEUE_JOBS_PER_WORKER_MAX = 1_000;
/** Default duration of a worker's lease. */
export const QUEUE_LEASE_DEFAULT_MS = 10_000;
/** Minimum duration of a worker's lease. */
export const QUEUE_LEASE_MIN_MS = 1_000;
/** Maximum duration of a worker's lease. */
export const QUEUE_LEASE_MAX_MS = 12 * HOUR_MS;
/**
 * Maximum number of waiting jobs that the leader tracks per queue: jobs that
 * are delayed, await a retry, or are blocked by an earlier job with the same
 * key. At the limit, later jobs are not dispatched. A queue with a store stays below it.
 */
export const QUEUE_WAITING_JOBS_MAX = 250_000;
/**
 * Maximum number of delayed jobs that the leader leaves in the log, per queue. Those
 * that are adjacent in the log count as one toward `QUEUE_WAITING_JOBS_MAX`.
 */
export const QUEUE_DEFERRED_JOBS_MAX = 10_000_000;
/**
 * Maximum size of the expired records that a log retains for the unfinished jobs of an
 * abandoned queue.
 */
export const QUEUE_EXPIRED_BYTES_MAX = 1024 * 1024 * 1024;
/** The time without a worker or progress after which a queue counts as abandoned. */
export const QUEUE_IDLE_MAX_MS = 7 * DAY_MS;
/** Maximum time for which a queue keeps the result of a job. */
export const QUEUE_RESULT_TTL_MAX_MS = 30 * DAY_MS;
/** Maximum number of names with stored settings, such as queues with limits. */
export const SETTINGS_ROWS_MAX = 4_096;
/** Maximum number of groups whose settings one subject has created. */
export const SETTINGS_ROWS_PER_SUBJECT_MAX = 1_024;
/** Maximum size of the stored settings of one name. */
export const SETTINGS_ROW_BYTES_MAX = 1_024;
/** Maximum number of job failure reasons stored per queue. */
export const QUEUE_REASONS_MAX = 10_000;
/** Minimum time for which a job ID is known after its job was added. */
export const JOB_ID_TTL_MS = 24 * HOUR_MS;
/** Maximum size of a job ID in UTF-8. */
export const JOB_ID_BYTES_MAX = 255;
/** Maximum delay of a job that is added with an ID: 100 years. */
export const JOB_DELAY_MAX_MS = 36_525 * 24 * HOUR_MS;

/** Maximum backoff of a failed job, unless its queue's first delay is longer. */
export const JOB_BACKOFF_MAX_MS = 3_600_000;
/** Maximum size of a job's result. */
export const JOB_RESULT_BYTES_MAX = 256 * 1024;
/** Maximum number of schedules of a topic. */
export const SCHEDULES_PER_TOPIC_MAX = 1_000;
/** Maximum size of a schedule's ID, which leaves room for the time in a job ID. */
export const SCHEDULE_ID_BYTES_MAX = 200;
/** Maximum size of a schedule's record. */
export const SCHEDULE_RECORD_BYTES_MAX = 64 * 1024;
/**
 * Maximum size of the log, cursor and producer metadata in a backup. At the
 * limits above it is about 40 MB.
 */
export const RESTORED_STATE_BYTES_MAX = 128 * 1024 * 1024;

// Service (net/service).

/** Default maximum size of a gRPC or HTTP request: an 8 MiB batch and its overhead. */
export const MESSAGE_BYTES_DEFAULT = 9 * 1024 * 1024;
/** An upper bound on the bytes of a message with one record, besides that record. */
export const RECORD_FRAMING_BYTES = 1024;
/**
 * Default maximum size of a record. With its framing, it fits the 4 MiB default
 * message limit of gRPC clients.
 */
export const RECORD_BYTES_DEFAULT = 4 * 1024 * 1024 - RECORD_FRAMING_BYTES;
/**
 * Maximum size of one batch sent to a consumer, regardless of the requested
 * size.
 */
export const CONSUME_BATCH_BYTES_MAX = 1024 * 1024;
/** Maximum size of the unacknowledged records of one ProduceStream. */
export const STREAM_IN_FLIGHT_BYTES_MAX = 16 * 1024 * 1024;
/**
 * Maximum number of open streams per node. An idle stream uses 8 KB, and
 * opening one allocates another 8 KB.
 */
export const STREAMS_MAX = 6_144;
/**
 * Maximum number of open streams per authenticated client, so that one client
 * cannot starve the others. It equals the limit per connection.
 */
export const STREAMS_PER_SUBJECT_MAX = 4_096;
/** Maximum number of clients whose write epochs a leader holds before it starts a new table. */
export const FENCED_CLIENTS_MAX = 50_000;
/** Maximum number of live readers of HTTP streams per node. */
export const LIVE_READERS_MAX = 12_288;
/** Maximum number of live readers of HTTP streams per subject. */
export const LIVE_READERS_PER_SUBJECT_MAX = 10_240;

/**
 * Maximum number of runs of consecutive offsets that are proposed together when
 * a log with gaps is copied or restored. Each run becomes one entry.
 */
export const APPEND_RUNS_MAX = 1_024;
/**
 * The highest offset to which an append may skip. It leaves enough safe
 * integers for all later records.
 */
export const SKIPPED_OFFSET_MAX = 2 ** 52;

/** Maximum number of appends in an atomic write. */
export const ATOMIC_WRITE_APPENDS_MAX = 100;
/** Maximum number of partitions, of cursors and of jobs in an atomic write. */
export const ATOMIC_WRITE_PARTS_MAX = 1_000;
/** Maximum size of the records of an atomic write. */
export const ATOMIC_WRITE_BYTES_MAX = 4 * 1024 * 1024;
/** Maximum size of the command of an atomic write: its records and its other parts. */
export const ATOMIC_COMMAND_BYTES_MAX = ATOMIC_WRITE_BYTES_MAX + 1024 * 1024;
/** Maximum size of the atomic writes whose records are not in their logs yet. */
export const UNPUBLISHED_BYTES_MAX = 32 * 1024 * 1024;
/** Maximum size of the stored results of atomic writes. It must never change. */
export const ATOMIC_RESULT_BYTES_MAX = 8 * 1024 * 1024;
/** Maximum number of key conditions in an atomic write. */
export const KEY_CONDITIONS_MAX = 100;
/** The time for which an idempotency key is stored by default. */
export const IDEMPOTENCY_TTL_DEFAULT_MS = 24 * 3_600_000;
/** Maximum time for which a request can have its idempotency key stored. */
export const IDEMPOTENCY_TTL_MAX_MS = 30 * 24 * 3_600_000;

/** Maximum size of a request to log in, which a client sends before it is authenticated. */
export const LOGIN_BYTES_MAX = 4 * 1024;

/** Maximum length of a key, value, result, reason or stack in a listing of jobs or schedules. */
export const JOB_PREVIEW_BYTES = 256;
