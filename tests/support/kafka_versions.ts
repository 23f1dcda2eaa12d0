/** Chooses the versions of the Kafka requests that tests send. */
import {
  OFFSET_COMMIT,
  OFFSET_FETCH,
} from "../../net/protocol/kafka/messages/offsets.ts";
import { FETCH } from "../../net/protocol/kafka/messages/records.ts";
import type { Api } from "../../net/protocol/kafka/schema.ts";

/** Returns the newest version of an API that identifies topics by name. */
export function getNamingVersion(api: Api): number {
  if (api === OFFSET_COMMIT || api === OFFSET_FETCH) return 9;
  return api === FETCH ? 12 : api.versionMax;
}
