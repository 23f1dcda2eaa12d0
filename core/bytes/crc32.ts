/**
 * Re-exports zlib's native CRC-32 (the IEEE polynomial, as in Ethernet and
 * gzip). This is the only import of `node:zlib` in core; the function is pure.
 */

export { crc32 } from "node:zlib";
