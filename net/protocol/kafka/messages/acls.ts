/** The messages that administer Kafka's access control lists. */
import {
  type Api,
  array,
  arrayOf,
  int16,
  int32,
  int8,
  nullableString,
  since,
  struct,
  withDefault,
} from "../schema.ts";

/** The type of a name's pattern. Version 0 has only literal names. */
const PATTERN_TYPE = since(1, withDefault(int8, 3));
/** The fields of an ACL, and of a filter for ACLs. */
const ACL = {
  resourceType: int8,
  resourceName: nullableString,
  patternType: PATTERN_TYPE,
  principal: nullableString,
  host: nullableString,
  operation: int8,
  permissionType: int8,
} as const;
const ERROR = { errorCode: int16, errorMessage: nullableString } as const;
const VERSIONS = {
  versionMin: 0,
  versionMax: 3,
  flexibleVersionMin: 2,
} as const;

/** The ACLs of one resource in a listing. */
const RESOURCE_ACLS = struct({
  resourceType: int8,
  resourceName: nullableString,
  patternType: PATTERN_TYPE,
  acls: arrayOf({
    principal: nullableString,
    host: nullableString,
    operation: int8,
    permissionType: int8,
  }),
});

/** Lists the ACLs that match a filter. */
export const DESCRIBE_ACLS = {
  key: 29,
  name: "DescribeAcls",
  ...VERSIONS,
  request: struct(ACL),
  response: struct({
    throttleTimeMs: int32,
    ...ERROR,
    resources: array(RESOURCE_ACLS),
  }),
} as const satisfies Api;

/** Adds ACLs. */
export const CREATE_ACLS = {
  key: 30,
  name: "CreateAcls",
  ...VERSIONS,
  request: struct({ creations: arrayOf(ACL) }),
  response: struct({ throttleTimeMs: int32, results: arrayOf(ERROR) }),
} as const satisfies Api;

/** Deletes the ACLs that match any of several filters. */
export const DELETE_ACLS = {
  key: 31,
  name: "DeleteAcls",
  ...VERSIONS,
  request: struct({ filters: arrayOf(ACL) }),
  response: struct({
    throttleTimeMs: int32,
    results: arrayOf({ ...ERROR, matches: arrayOf({ ...ERROR, ...ACL }) }),
  }),
} as const satisfies Api;
