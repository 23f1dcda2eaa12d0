/**
 * Defines the limits on what a peer can make the gossip core store, decode or
 * send. Where memberlist or Serf has a corresponding limit, its name is given
 * in parentheses.
 */

/** Maximum size of an outgoing packet (memberlist UDPBufferSize). */
export const PACKET_BYTES_MAX = 1400;
/** Maximum size of a packet after decompression. */
export const PACKET_EXPANDED_BYTES_MAX = 64 * 1024;
/** Maximum number of messages in a packet, across nested compound messages. */
export const PACKET_MESSAGES_MAX = 1024;
/** Maximum nesting depth of compound and compressed messages. */
export const PACKET_NESTING_MAX = 4;
/**
 * Maximum number of messages in an outgoing compound message. Versions of
 * memberlist before 0.2.4 double the count in 8-bit arithmetic, which overflows
 * above 127.
 */
export const COMPOUND_PARTS_SENT_MAX = 127;

/**
 * Maximum size of a stream message, whether plain, encrypted or decompressed.
 */
export const STREAM_BYTES_MAX = 20 * 1024 * 1024;
/** Maximum total size of the receive buffers of all streams. */
export const STREAM_TOTAL_BYTES_MAX = 64 * 1024 * 1024;
/** Maximum number of concurrent inbound streams. */
export const STREAMS_INBOUND_MAX = 128;
/** Maximum size of a msgpack header or node entry in a stream. */
export const STREAM_STRUCT_BYTES_MAX = 64 * 1024;
/** Maximum number of nodes in a push/pull message. */
export const PUSH_PULL_NODES_MAX = 65_536;

/** Maximum size of a member's metadata (memberlist MetaMaxSize). */
export const META_BYTES_MAX = 512;
/** Maximum size of a member's name. */
export const NAME_BYTES_MAX = 128;
/** Maximum number of members, regardless of their status. */
export const MEMBERS_MAX = 16_384;
/** Maximum number of intents buffered for members that are not known yet. */
export const RECENT_INTENTS_MAX = 4096;
/** Maximum number of messages in a broadcast queue (Serf MaxQueueDepth). */
export const BROADCASTS_MAX = 4096;
/** Maximum number of concurrent probes on behalf of other members. */
export const RELAYED_PROBES_MAX = 1024;

/** Maximum nesting depth of msgpack arrays and maps. */
export const MSGPACK_NESTING_MAX = 16;
/** Number of slots in the rings that deduplicate user events and queries. */
export const EVENT_RING_SLOTS = 512;
/** Maximum number of messages with the same Lamport time in such a ring. */
export const EVENT_RING_SLOT_MESSAGES_MAX = 256;
/**
 * Maximum size of the name and payload of an outgoing user event (Serf
 * UserEventSizeLimit).
 */
export const USER_EVENT_BYTES_MAX = 512;
/**
 * Maximum size of an incoming user event, which is the highest limit that Serf
 * allows.
 */
export const USER_EVENT_RECEIVED_BYTES_MAX = 9 * 1024;
/** Maximum total size of the recent user events included in a push/pull. */
export const RECENT_EVENTS_BYTES_MAX = 256 * 1024;
/** Maximum number of queries waiting for the tag matcher to load. */
export const DEFERRED_QUERIES_MAX = 64;
/** Maximum size of an encoded query (Serf QuerySizeLimit). */
export const QUERY_BYTES_MAX = 1024;
/** Maximum size of an encoded query response (Serf QueryResponseSizeLimit). */
export const QUERY_RESPONSE_BYTES_MAX = 1024;
