/**
 * Converts the messages of every method between protobuf and ProtoJSON, in
 * which bytes are base64 and 64-bit integers are strings. It uses the same
 * descriptors as server reflection.
 */
import {
  createRegistry,
  type DescField,
  type DescMessage,
  type DescMethod,
  fromBinary,
  fromJson,
  type JsonValue,
  type Registry,
  ScalarType,
  toBinary,
  toJson,
  toJsonString,
} from "@bufbuild/protobuf";
import { anyUnpack } from "@bufbuild/protobuf/wkt";
import { getErrorMessage, ProglogError } from "../../core/errors.ts";
import { StatusSchema } from "./gen/google/rpc/status_pb.ts";
import { listProtoFiles } from "./descriptors.ts";
import { checkElementCount, findImpreciseInteger } from "./json_scanner.ts";
import { hideMistypedFields } from "./mistyped_fields.ts";
import { methodPath } from "./protobuf.ts";

/**
 * Maximum number of JSON elements in a request. Larger requests should use
 * protobuf, which is cheaper to parse.
 */
const ELEMENTS_MAX = 10_000;

/** An error detail in the JSON form of the Connect protocol. */
export interface JsonDetail {
  readonly type: string;
  readonly value: string;
  /** The decoded detail, for human readers. */
  readonly debug?: unknown;
}

/** Converts requests from JSON, and responses and error details to JSON. */
export class JsonCodec {
  /**
   * The most recently decoded status. Under overload, many calls fail with the
   * same status object.
   */
  #lastDetails:
    | { readonly status: Uint8Array; readonly details: readonly JsonDetail[] }
    | undefined;
  #registry: Registry | undefined;
  readonly #fieldsToCheck = new Map<DescMessage, readonly DescField[]>();

  /**
   * Converts a JSON request to protobuf. Throws `invalid_argument` if it does
   * not match the method's input.
   */
  encodeRequest(path: string, json: Uint8Array): Uint8Array {
    const { input } = this.#findMethod(path);
    checkElementCount(json, ELEMENTS_MAX);
    const text = new TextDecoder().decode(json).trim();
    try {
      const registry = this.#descriptors;
      // Treat an empty body, which curl sends by default, as a request without
      // fields.
      const value: JsonValue = JSON.parse(text || "{}");
      const impreciseNumber = LONG_NUMBER.test(text)
        ? findImpreciseInteger(json)
        : undefined;
      if (impreciseNumber !== undefined) {
        throw new Error(
          `write the number ${impreciseNumber} as a string: "${impreciseNumber}"`,
        );
      }
      this.#checkBase64Fields(input, value, "");
      return toBinary(input, fromJson(input, value, { registry }));
    } catch (cause) {
      const reason = getErrorMessage(cause);
      if (SECRET_METHOD.test(path)) throw redactedError(reason);
      throw new ProglogError(
        "invalid_argument",
        `Cannot read the request as JSON: ${reason}`,
        { cause },
      );
    }
  }

  /**
   * Throws unless all bytes fields are valid base64. The protobuf library would
   * accept plain text with spaces and decode it to garbage. `prefix` is the
   * path of the message in the request, with a trailing dot.
   */
  #checkBase64Fields(
    message: DescMessage,
    json: JsonValue,
    prefix: string,
  ): void {
    if (typeof json !== "object" || json === null) return;
    for (const field of this.#getFieldsToCheck(message)) {
      const value = Reflect.get(json, field.jsonName) ??
        Reflect.get(json, field.name);
      const name = `${prefix}${field.name}`;
      for (
        const item of field.fieldKind === "list" ? toArray(value) : [value]
      ) {
        if (field.message !== undefined) {
          this.#checkBase64Fields(field.message, item, `${name}.`);
        } else if (typeof item === "string" && !isBase64(item)) {
          throw new Error(formatBase64Error(name, item));
        }
      }
    }
  }

  /**
   * Returns the fields of a message that are bytes or nested messages. The
   * result is cached.
   */
  #getFieldsToCheck(message: DescMessage): readonly DescField[] {
    const cached = this.#fieldsToCheck.get(message);
    if (cached !== undefined) return cached;
    const fields = message.fields.filter((field) =>
      field.fieldKind !== "map" &&
      (field.message !== undefined || field.scalar === ScalarType.BYTES)
    );
    this.#fieldsToCheck.set(message, fields);
    return fields;
  }

  /** Converts a protobuf response to one line of JSON. */
  formatResponse(path: string, message: Uint8Array): string {
    const { output } = this.#findMethod(path);
    const bytes = hideMistypedFields(message, output.typeName);
    const json = toJsonString(output, fromBinary(output, bytes), {
      registry: this.#descriptors,
      // Default values are written too, so that offset 0 is visible in a
      // response.
      alwaysEmitImplicit: true,
    });
    // A record that does not use these fields keeps the form that it had before
    // they existed. Quotes are escaped within strings, so the patterns
    // match only the fields themselves.
    return json.replaceAll(',"flags":0', "").replaceAll(',"isNull":false', "")
      .replaceAll(',"preEpochMs":"0"', "");
  }

  /** Returns the details of a serialized `google.rpc.Status`. */
  decodeDetails(status: Uint8Array | undefined): readonly JsonDetail[] {
    if (status === undefined) return [];
    if (this.#lastDetails?.status !== status) {
      this.#lastDetails = { status, details: this.#parseDetails(status) };
    }
    return this.#lastDetails.details;
  }

  #parseDetails(status: Uint8Array): JsonDetail[] {
    const registry = this.#descriptors;
    return fromBinary(StatusSchema, status).details.map((detail) => {
      const type = detail.typeUrl.slice(detail.typeUrl.lastIndexOf("/") + 1);
      const value = detail.value.toBase64({ omitPadding: true });
      const message = anyUnpack(detail, registry);
      const schema = registry.getMessage(type);
      return message === undefined || schema === undefined
        ? { type, value }
        : { type, value, debug: toJson(schema, message, { registry }) };
    });
  }

  /** Returns the path and kind of every method of log.v1 and proglog.v1. */
  methods(): { path: string; kind: DescMethod["methodKind"] }[] {
    const services = [...this.#descriptors].filter((item) =>
      item.kind === "service"
    );
    return services.filter(({ typeName }) => /^(log|proglog)\./.test(typeName))
      .flatMap(({ methods }) => methods)
      .map((method) => ({ path: methodPath(method), kind: method.methodKind }));
  }

  #findMethod(path: string): { input: DescMessage; output: DescMessage } {
    const [, service = "", name = ""] = path.split("/");
    const method = this.#descriptors.getService(service)?.methods.find((item) =>
      item.name === name
    );
    if (method !== undefined) return method;
    throw new ProglogError("not_found", `There is no method ${path}`);
  }

  /**
   * The descriptors. They are indexed on first use, since most nodes never
   * receive JSON.
   */
  get #descriptors(): Registry {
    return this.#registry ??= createRegistry(...listProtoFiles());
  }
}

/**
 * Matches a run of digits that a JavaScript number may not represent exactly.
 */
const LONG_NUMBER = /\d{16}/;
/** Matches the paths of the methods whose requests contain credentials. */
const SECRET_METHOD = /^\/proglog\.v1\.Access\/(Change|Recover|LogIn|LogOut)$/;
/** Matches standard and URL-safe base64, with or without padding. */
const BASE64 = /^[A-Za-z0-9+/_-]*={0,2}$/;
/** Maximum length of an input that an error message repeats. */
const ECHOED_CHARS_MAX = 60;

function toArray(json: unknown): JsonValue[] {
  return Array.isArray(json) ? json : [];
}

function isBase64(text: string): boolean {
  if (!BASE64.test(text)) return false;
  const paddingStart = text.indexOf("=");
  return (paddingStart < 0 ? text.length : paddingStart) % 4 !== 1;
}

function formatBase64Error(field: string, text: string): string {
  const example = text.length > ECHOED_CHARS_MAX ? "hello" : text;
  const base64 = new TextEncoder().encode(example).toBase64();
  return `${field} is base64: for the text ${
    JSON.stringify(example)
  } write "${base64}"`;
}

/** Returns the error for a malformed request. It names the field, but quotes no value. */
function redactedError(reason: string): ProglogError {
  const field = /^[\w.]+(?= is base64)|(?<=^cannot decode field )[\w.]+/.exec(
    reason,
  )?.[0];
  const problem = field === undefined
    ? /key "\w+" is unknown$/.exec(reason)?.[0] ?? "it is malformed"
    : `${field} has an invalid value`;
  return new ProglogError(
    "invalid_argument",
    `Cannot read the request as JSON: ${problem}`,
  );
}
