/** The JSON messages of the console's schema routes, which its server and its page share. */
import type {
  DecodeResult,
  FieldRole,
  SchemaFormat,
  SchemaIdentity,
} from "../schemas/types.ts";

/** Maximum number of fields in a `DecodeRequest`. */
export const DECODE_FIELDS_MAX = 2_000;

/** A key or value with the headers of its record. All bytes are in base64. */
export interface EncodedField {
  readonly role: FieldRole;
  readonly bytes: string;
  readonly headers: readonly {
    readonly name: string;
    readonly value: string;
  }[];
}

/** The request of /schemas/decode. `topic` may be the stored name of a partition. */
export interface DecodeRequest {
  readonly topic: string;
  readonly fields: readonly EncodedField[];
}

/** The response of /schemas/decode. */
export interface DecodeResponse {
  /** The results of the first fields. A large response omits the others. */
  readonly results: readonly DecodeResult[];
}

/** The request of /schemas/subject, which describes the subject of a topic's keys or values. */
export interface SubjectRequest {
  readonly topic: string;
  readonly role: FieldRole;
}

/** The response of /schemas/subject. */
export interface SubjectResponse {
  readonly subject: string;
  /** The versions in ascending order, or none if the subject does not exist. */
  readonly versions: readonly number[];
  /** The format of the latest version. */
  readonly format?: SchemaFormat | undefined;
  /** Why plain text is no safe default, although the subject has no versions. */
  readonly objection?: string | undefined;
}

/** The request of /schemas/encode. */
export interface EncodeRequest extends SubjectRequest {
  readonly json: string;
  /** Whether a key is that of a tombstone, which needs `otherKeys`. */
  readonly isTombstone?: boolean;
  /** The schema of an existing record, or a version of the topic's subject. */
  readonly schema: SchemaIdentity | {
    readonly version: number;
    readonly message?: string | undefined;
  };
}

/** The response of /schemas/encode. */
export interface EncodeResponse {
  /** The encoded key or value in base64. */
  readonly bytes: string;
  /** The key of a tombstone as each other version of its subject encodes it. */
  readonly otherKeys: readonly string[];
}

/**
 * The response of any route if the registry fails. It is not an error status, which the
 * page would take for a failure of the cluster or of the user's own login.
 */
export interface RegistryFailure {
  readonly registryFailure: string;
}
