/** The limits of schemas, of the records that they describe, and of their cache. */

/** Maximum size of a schema together with all schemas that it refers to. */
export const SCHEMA_BYTES_MAX = 2 * 1024 * 1024;
/** Maximum number of schemas that a schema refers to, directly or indirectly. */
export const REFERENCES_MAX = 200;
/** Maximum nesting depth of the text of a schema. */
export const SCHEMA_DEPTH_MAX = 200;
/** Maximum number of fields and types of an Avro schema and its references. */
export const AVRO_DEFINITIONS_MAX = 50_000;
/** Maximum number of Avro records, enums and fixed types. avsc generates code for each. */
export const AVRO_NAMED_TYPES_MAX = 5_000;
/** Maximum length of the name or namespace of an Avro type. */
export const AVRO_NAME_LENGTH_MAX = 500;
/** Maximum size of a response of the registry. Escapes enlarge the schema in it. */
export const RESPONSE_BYTES_MAX = 2 * SCHEMA_BYTES_MAX;

/** Maximum nesting depth of the JSON of a key or value. */
export const VALUE_DEPTH_MAX = 100;
/** Maximum number of fields and items in a key or value, at all depths. */
export const VALUE_ITEMS_MAX = 1_000_000;
/** Maximum length of the JSON of a key or value. */
export const JSON_LENGTH_MAX = 32 * 1024 * 1024;
/** Maximum size of an encoded key or value. */
export const PAYLOAD_BYTES_MAX = 32 * 1024 * 1024;
/** Maximum number of digits of a decimal, and its maximum scale. */
export const DECIMAL_DIGITS_MAX = 1_000;

/** Maximum number of cached schemas. */
export const CACHED_SCHEMAS_MAX = 1_000;
/** Maximum total size of the texts of the cached schemas. */
export const CACHED_BYTES_MAX = 16 * 1024 * 1024;
/** The number of times that a request is repeated after a transient failure. */
export const RETRIES_MAX = 3;
/** The longest delay before the first repetition. It doubles with each further one. */
export const RETRY_DELAY_MS = 1_000;
/** The time after which the use of a cached schema checks that its ID still names it. */
export const RECHECK_INTERVAL_MS = 5_000;
/** The time for which a record waits for that check. */
export const RECHECK_WAIT_MS = 1_000;
/** The time for which the cache remembers that a schema is missing or invalid. */
export const MISS_TTL_MS = 10_000;
/** The number of failed lookups within `MISS_TTL_MS` after which lookups pause. */
export const MISSES_MAX = 100;
