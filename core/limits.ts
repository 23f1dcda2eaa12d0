/**
 * Every bound of proglog by name, grouped by the part that enforces it.
 * Formats and protocols may not exceed them; configuration may only go lower.
 */

// Log engine (core/log).

/** One entry in a segment, header included; longer lengths on disk are damage. */
export const ENTRY_BYTES_MAX = 64 * 1024 * 1024;
/** A segment is rolled before it would grow past this; positions fit 4 bytes. */
export const SEGMENT_BYTES_MAX = 1024 * 1024 * 1024;
/** Roll size where the configuration gives none. */
export const SEGMENT_BYTES_DEFAULT = 256 * 1024 * 1024;
/** Bytes of a segment between two samples of its sparse index. */
export const INDEX_INTERVAL_BYTES = 16 * 1024;
/** Samples of the indexes of sealed segments that are kept in memory: 32 bytes each. */
export const INDEX_SAMPLES_CACHED_MAX = 1_000_000;
/** Sizes of one log in one sealed segment that are kept in memory: 100 bytes each. */
export const LOG_SIZES_CACHED_MAX = 100_000;
/** Sealed segments that are held open. */
export const SEGMENT_FILES_OPEN_MAX = 64;
/** Large entries whose parts can be read alone, as all of them was checked. */
export const LARGE_ENTRIES_REMEMBERED_MAX = 64;
/** Places where sequential readers stopped, remembered for their next read. */
export const READ_CURSORS_MAX = 256;

// Proposals (core/replica).

/** Records of one proposal: less than an entry by room for header and meta. */
export const PROPOSAL_BYTES_MAX = 32 * 1024 * 1024;
/** One command for a section of the replicated state; each is an entry. */
export const COMMAND_BYTES_MAX = 64 * 1024;
/** Proposals are merged into one entry up to this size. */
export const BATCH_BYTES_TARGET = 256 * 1024;
/** What one waiting request counts for besides its bytes: many may be tiny. */
export const REQUEST_OVERHEAD_BYTES = 256;
/**
 * Record bytes of all groups that may wait for the disk; more are refused as
 * `overloaded`.
 */
export const PENDING_BYTES_MAX = 128 * 1024 * 1024;
/** Of one log, once half of that is taken: others find room, whatever it does. */
export const LOG_PENDING_BYTES_MAX = 32 * 1024 * 1024;
/** Payload of messages that wait for their turn, of all groups; more are dropped. */
export const MESSAGE_BYTES_MAX = 64 * 1024 * 1024;

// Producers with sequence numbers (core/cluster/producer_table.ts): part of the
// replicated state, so the same on every replica.

/**
 * How many of its last requests each producer may repeat: no client may have
 * more than this without an answer.
 */
export const PRODUCER_RECENT_COUNT = 128;
/** A producer that is silent for longer is forgotten. */
export const PRODUCER_AGE_MAX_MS = 7 * 24 * 60 * 60 * 1000;
/** Producers remembered; the longest silent is forgotten first. */
export const PRODUCER_COUNT_MAX = 100_000;
/** Requests of all of them together: about 100 MB. */
export const PRODUCER_REQUESTS_MAX = 1_280_000;

// Logs of a group (core/cluster/logs.ts): part of the replicated state too.

/** Besides "default". */
export const LOG_COUNT_MAX = 100_000;
export const LOG_LABELS_MAX = 32;
/** Characters of the labels of all logs together: 100,000 logs could have 1.6 GB. */
export const LABEL_CHARS_MAX = 16 * 1024 * 1024;
/** Of all logs together. */
export const CURSOR_COUNT_MAX = 100_000;
/** Of one subject in one log: who may read one log cannot take them all. */
export const CURSORS_OF_CREATOR_MAX = 10_000;
/** Work queues of all logs together. */
export const QUEUE_COUNT_MAX = 1_000;
/** Of one queue, at one time. */
export const QUEUE_WORKERS_MAX = 1_000;
/** Maximum number of jobs that one worker runs at a time. */
export const QUEUE_CAPACITY_MAX = 1_000;
/** The default lease of a worker, and its bounds. */
export const QUEUE_LEASE_DEFAULT_MS = 10_000;
export const QUEUE_LEASE_MIN_MS = 1_000;
export const QUEUE_LEASE_MAX_MS = 12 * 3_600_000;
/**
 * Maximum number of jobs of one queue that the leader tracks while they are delayed,
 * wait for a retry or are blocked by their key. Later jobs wait.
 */
export const QUEUE_WAITING_JOBS_MAX = 250_000;
/** Maximum size of the records that a log keeps beyond its age limit for open jobs. */
export const QUEUE_EXPIRED_BYTES_MAX = 1024 * 1024 * 1024;
/** Maximum number of failed jobs of one queue whose reason is stored. */
export const QUEUE_REASONS_MAX = 10_000;
/** What a backup says of logs, cursors and producers; as many as may be are 40 MB. */
export const RESTORED_STATE_BYTES_MAX = 128 * 1024 * 1024;

// Service (net/rpc).

/**
 * One record, unless the configuration says otherwise: with its head it fits the
 * 4 MiB that clients take of a message by default.
 */
export const RECORD_BYTES_DEFAULT = 4 * 1024 * 1024 - 1024;
/** What one message of a batch consumer holds, whatever the request says. */
export const CONSUME_BATCH_BYTES_MAX = 1024 * 1024;
/** Record bytes of one ProduceStream that wait for their acknowledgement. */
export const STREAM_IN_FLIGHT_BYTES_MAX = 16 * 1024 * 1024;
/**
 * Places for streams that are open on a node. A waiting stream takes 8 KB, and
 * opening one takes as much again.
 */
export const STREAMS_MAX = 6_144;
/** Of one subject, as many as a connection has: others find room, whatever it does. */
export const STREAMS_OF_SUBJECT_MAX = 4_096;
