/** Record batches that the builders of kafka-python 2.3.0 produced. */

/**
 * The same four records with each codec. The snappy-java stream has two blocks.
 *
 *   timestamp      key   value         headers
 *   1700000000000  "k"   "abc" x 30    h=1, h=null, é=""
 *   0              ""    null
 *   -1             null  ""            ""=x
 *   1600000000000  null  "z"
 */
export const BATCHES = {
  none: Uint8Array.fromHex(
    "0000000000000000000000c800000000023829f8730000000000030000018bcfe568" +
      "000000018bcfe56800ffffffffffffffffffffffffffff00000004da01000000026b" +
      "b4016162636162636162636162636162636162636162636162636162636162636162" +
      "63616263616263616263616263616263616263616263616263616263616263616263" +
      "616263616263616263616263616263616263616263616263060268023102680104c3" +
      "a9001600ff9fabfef962020001001c0081a0abfef962040100020002781800ff9fb7" +
      "87e9050601027a00",
  ),
  gzip: Uint8Array.fromHex(
    "00000000000000000000008500000000023e7089aa0001000000030000018bcfe568" +
      "000000018bcfe56800ffffffffffffffffffffffffffff000000041f8b080004882f" +
      "6b02ffbbc5c8c0c0c094bd853131299946888d2983c990298391e5f04a063186fff3" +
      "57fffb99c4c4c0c820c3d0b800c4666164606260aa90004a6d6f7fc9cac6c854c500" +
      "0099e0ce8497000000",
  ),
  snappyJava: Uint8Array.fromHex(
    "0000000000000000000000930000000002889e16560002000000030000018bcfe568" +
      "000000018bcfe56800ffffffffffffffffffffffffffff0000000482534e41505059" +
      "00000000010000000100000016642cda01000000026bb401616263fe03005a030000" +
      "060000003433680268023102680104c3a9001600ff9fabfef962020001001c0081a0" +
      "010c4c040100020002781800ff9fb787e9050601027a00",
  ),
  lz4: Uint8Array.fromHex(
    "00000000000000000000008e0000000002290209430003000000030000018bcfe568" +
      "000000018bcfe56800ffffffffffffffffffffffffffff0000000404224d18684097" +
      "00000000000000e446000000cfda01000000026bb401616263030044f00d06026802" +
      "3102680104c3a9001600ff9fabfef962020001001c0081a00c00f005040100020002" +
      "781800ff9fb787e9050601027a0000000000",
  ),
  zstd: Uint8Array.fromHex(
    "0000000000000000000000800000000002edb672010004000000030000018bcfe568" +
      "000000018bcfe56800ffffffffffffffffffffffffffff0000000428b52ffd209735" +
      "0200c403da01000000026bb401616263060268023102680104c3a9001600ff9fabfe" +
      "f962020001001c0081a0040100020002781800ff9fb787e9050601027a000200bc04" +
      "8e9c5c12",
  ),
  snappyRaw: Uint8Array.fromHex(
    "00000000000000000000007a000000000244ac009f0002000000030000018bcfe568" +
      "000000018bcfe56800ffffffffffffffffffffffffffff0000000497012cda010000" +
      "00026bb401616263fe03005a03006c060268023102680104c3a9001600ff9fabfef9" +
      "62020001001c0081a0010c4c040100020002781800ff9fb787e9050601027a00",
  ),
} as const;

/** One record of the transactional producer 2^62 + 5, epoch 3, sequence 77. */
export const TRANSACTIONAL_BATCH = Uint8Array.fromHex(
  "00000000000000000000003a0000000002e9c3849700100000000000000000000000" +
    "050000000000000005400000000000000500030000004d0000000110000000026b02" +
    "7600",
);

/** One record in message format 0. */
export const FORMAT_0_MESSAGE = Uint8Array.fromHex(
  "00000000000000000000000fd20cbff50000ffffffff0000000176",
);

/** One record in message format 1. */
export const FORMAT_1_MESSAGE = Uint8Array.fromHex(
  "00000000000000000000001752488c6a01000000000000000005ffffffff00000001" +
    "76",
);

/**
 * "0123456789" x 7,000, compressed by liblz4 as two linked blocks with block
 * and content checksums.
 */
export const LZ4_LINKED_FRAME = Uint8Array.fromHex(
  "04224d185c407011010000000000e314010000af303132333435363738390a00ffff" +
    "ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff" +
    "ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff" +
    "ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff" +
    "ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff" +
    "ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff" +
    "ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff" +
    "ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff" +
    "ffffffffffffffffffffffffffffffffde50313233343597cf39401b0000000ffaff" +
    "ffffffffffffffffffffffffffffffffff69503536373839e5a2cbe70000000041c4" +
    "a9db",
);
