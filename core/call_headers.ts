/**
 * The names of proglog's own request and response headers. They are part of the
 * wire protocol and must not change.
 */

/**
 * The ID of the cluster that a request is meant for, or that sent a response.
 */
export const CLUSTER_ID = "proglog-cluster-id";
/**
 * Marks a request that a node has forwarded, so that it is not forwarded again.
 */
export const FORWARDED = "proglog-forwarded";
/**
 * The value of `FORWARDED` in a request that a node makes for the anonymous subject. The
 * receiver treats it as the request of a client, and may forward it.
 */
export const ANONYMOUS_ORIGIN = "anonymous";
/** The percent-encoded identity of the client whose request a node forwards. */
export const ON_BEHALF_OF = "proglog-on-behalf-of";
/**
 * The deadline of a forwarded request, on the forwarding node's monotonic
 * clock.
 */
export const CALLER_DEADLINE = "proglog-caller-deadline";

/** The kind and ID of the credential of the client whose request a node forwards. */
export const CREDENTIAL = "proglog-credential";

/** The stamp that orders a write after the earlier ones of its client. */
export const WRITE_FENCE = "proglog-write-fence";
