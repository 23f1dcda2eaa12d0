/** Compresses Kafka record batches for tests. */
import { gzipSync, zstdCompressSync } from "node:zlib";
import { concatBytes } from "../../core/bytes/bytes.ts";
import { crc32c } from "../../net/protocol/kafka/records/crc32c.ts";

/** The positions of the fields of a batch's header, and the header's size. */
const AT = { length: 8, leaderEpoch: 12, crc: 17, attributes: 21, records: 61 };
const CODECS = {
  gzip: { id: 1, compress: gzipSync },
  zstd: { id: 4, compress: zstdCompressSync },
};

/** Returns a compressed copy of an uncompressed batch. */
export function compressBatch(
  plain: Uint8Array,
  codec: keyof typeof CODECS = "gzip",
): Uint8Array {
  const { id, compress } = CODECS[codec];
  const bytes = concatBytes([
    plain.subarray(0, AT.records),
    compress(plain.subarray(AT.records)),
  ]);
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  view.setInt32(AT.length, bytes.length - AT.leaderEpoch);
  view.setInt16(AT.attributes, id);
  view.setInt32(AT.crc, crc32c(bytes.subarray(AT.attributes)));
  return bytes;
}
