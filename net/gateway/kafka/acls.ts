/**
 * Serves the ACL requests like a Kafka broker without an authorizer. MirrorMaker and
 * admin tools recognize that response, and turn their ACL features off.
 */
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import {
  CREATE_ACLS,
  DELETE_ACLS,
  DESCRIBE_ACLS,
} from "../../protocol/kafka/messages/acls.ts";
import type { ErrorFields } from "./errors.ts";
import { type Route, route } from "./route.ts";

const DISABLED: ErrorFields = {
  errorCode: KAFKA_ERROR.SECURITY_DISABLED,
  errorMessage: "Kafka ACLs are not used: edit the agents' policy.csv",
};

/** Returns the routes of the ACL requests. */
export function aclRoutes(): readonly Route[] {
  return [
    route(DESCRIBE_ACLS, () => DISABLED),
    route(CREATE_ACLS, (_call, { creations }) => ({
      results: creations.map(() => DISABLED),
    })),
    route(DELETE_ACLS, (_call, { filters }) => ({
      results: filters.map(() => DISABLED),
    })),
  ];
}
