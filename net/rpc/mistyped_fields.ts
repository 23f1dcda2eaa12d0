/**
 * Hides `Record.flags`, `Record.pre_epoch_ms` and `Header.is_null` from the generated
 * decoder if they are not varints, because it does not check wire types. A stored
 * record may predate these fields, and use their numbers with any wire type.
 */
import { HEADER_TAG } from "../../core/log/record/record.ts";
import {
  readVarint,
  skipField,
  WIRE_BYTES,
  WIRE_VARINT,
} from "../../core/bytes/wire_reader.ts";

/** The location of such fields in a message and in the messages that it contains. */
interface Layout {
  /** The numbers of the fields that must be varints. */
  readonly varintFields?: readonly number[];
  /** The layouts of the nested messages, by tag. */
  readonly nested?: Readonly<Record<number, Layout>>;
}

const RECORD: Layout = {
  varintFields: [13, 14],
  nested: { [HEADER_TAG]: { varintFields: [3] } },
};
/** The layouts of the responses that carry stored records, by type name. */
const RESPONSES: Readonly<Record<string, Layout>> = {
  "log.v1.ConsumeResponse": {
    nested: { [2 * 8 + WIRE_BYTES]: RECORD, [11 * 8 + WIRE_BYTES]: RECORD },
  },
  "proglog.v1.FetchFromTopicResponse": {
    nested: {
      [1 * 8 + WIRE_BYTES]: { nested: { [2 * 8 + WIRE_BYTES]: RECORD } },
    },
  },
};
/** The replacement number. The tag keeps its length, and no field has it. */
const UNUSED_FIELD = 9;

/** Returns a response in which such fields are renumbered. It copies only if needed. */
export function hideMistypedFields(
  message: Uint8Array,
  typeName: string,
): Uint8Array {
  const response = RESPONSES[typeName];
  if (response === undefined) return message;
  let result = message;
  const reader = { bytes: message, position: 0 };
  const visit = ({ varintFields, nested }: Layout, end: number): void => {
    while (reader.position < end) {
      const tagAt = reader.position;
      const tag = readVarint(reader);
      const layout = nested?.[tag];
      if (layout !== undefined) {
        visit(layout, readVarint(reader) + reader.position);
        continue;
      }
      skipField(reader, tag);
      const field = tag >>> 3;
      if ((tag & 7) === WIRE_VARINT || !varintFields?.includes(field)) continue;
      if (result === message) result = new Uint8Array(message);
      result[tagAt]! += (UNUSED_FIELD - field) * 8;
    }
  };
  visit(response, message.length);
  return result;
}
