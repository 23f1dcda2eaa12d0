/** The messages that negotiate versions and authenticate a connection. */
import {
  type Api,
  array,
  arrayOf,
  bytes,
  int16,
  int32,
  int64,
  nullableString,
  optionalInt64,
  since,
  string,
  struct,
  tagged,
} from "../schema.ts";

/** Lists the APIs and versions that the broker serves. */
export const API_VERSIONS = {
  key: 18,
  name: "ApiVersions",
  versionMin: 0,
  versionMax: 4,
  flexibleVersionMin: 3,
  request: struct({
    clientSoftwareName: since(3, string),
    clientSoftwareVersion: since(3, string),
  }),
  response: struct({
    errorCode: int16,
    apiKeys: arrayOf({
      apiKey: int16,
      minVersion: int16,
      maxVersion: int16,
    }),
    throttleTimeMs: since(1, int32),
    supportedFeatures: tagged(
      0,
      arrayOf({ name: string, minVersion: int16, maxVersion: int16 }),
    ),
    finalizedFeaturesEpoch: tagged(1, optionalInt64),
    finalizedFeatures: tagged(
      2,
      arrayOf({ name: string, maxVersion: int16, minVersion: int16 }),
    ),
  }),
} as const satisfies Api;

/** Selects a SASL mechanism. After version 0, the SASL messages have no header. */
export const SASL_HANDSHAKE = {
  key: 17,
  name: "SaslHandshake",
  versionMin: 0,
  versionMax: 1,
  flexibleVersionMin: Infinity,
  request: struct({
    mechanism: string,
  }),
  response: struct({
    errorCode: int16,
    mechanisms: array(string),
  }),
} as const satisfies Api;

/** Carries one SASL message. */
export const SASL_AUTHENTICATE = {
  key: 36,
  name: "SaslAuthenticate",
  versionMin: 0,
  versionMax: 2,
  flexibleVersionMin: 2,
  request: struct({
    authBytes: bytes,
  }),
  response: struct({
    errorCode: int16,
    errorMessage: nullableString,
    authBytes: bytes,
    sessionLifetimeMs: since(1, int64),
  }),
} as const satisfies Api;
