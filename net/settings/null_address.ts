/** A marker that the readers of settings can import without loading the YAML parser. */

/**
 * The value of a context's `addr` that is null. It is reported like an empty list, but
 * does not override the top level of the file. It is compared by identity.
 */
export const NULL_ADDRESS: readonly string[] = [];
