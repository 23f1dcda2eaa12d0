/** The limits that all object stores share. */

/** Maximum size of a read. It keeps a foreign object from exhausting memory. */
export const READ_BYTES_MAX = 1024 * 1024 * 1024;

/** Maximum number of objects in a page of a listing, as in Amazon S3. */
export const PAGE_OBJECTS_MAX = 1000;

/** Number of bytes that are hashed, or read from a file, in one step. */
export const SLICE_BYTES = 512 * 1024;
