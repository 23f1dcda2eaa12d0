/** Converts the messages of Log.Get to and from the types of the service. */
import { toTimeFields } from "../../../core/log/record/record.ts";
import type { GetRequest, GetResponse } from "../../service/types.ts";
import { decodeRequest } from "../../rpc/codec.ts";
import {
  GetRequestSchema,
  GetResponseSchema,
} from "../../rpc/gen/log/v1/log_pb.ts";
import { CONSISTENCIES } from "../../rpc/log_messages.ts";
import { encode } from "../../rpc/protobuf.ts";

/** Decodes a GetRequest. Throws `invalid_argument`. */
export function decodeGetRequest(message: Uint8Array): GetRequest {
  const { log, key, consistency } = decodeRequest(GetRequestSchema, message);
  // An unknown level from a newer client is treated as the strictest one.
  return {
    log,
    key,
    consistency: CONSISTENCIES[consistency] ?? "linearizable",
  };
}

/** Encodes a GetResponse. */
export function encodeGetResponse(
  { record, offset, appendTimeMs, partition, withheld }: GetResponse,
): Uint8Array {
  const time = toTimeFields(record);
  return encode(GetResponseSchema, {
    // A producer may have stored varints that exceed the range of their fields.
    record: {
      ...record,
      ...time,
      offset,
      type: record.type >>> 0,
      timestampMs: Math.min(time.timestampMs, Number.MAX_SAFE_INTEGER),
    },
    appendTimeMs,
    withheld,
    location: partition === undefined
      ? undefined
      : { case: "partition", value: partition },
  });
}
