/**
 * Messages of every method as JSON, by the descriptors that reflection has too
 * (ProtoJSON: bytes are base64, 64-bit numbers are texts).
 */
import {
  createFileRegistry,
  type DescField,
  type DescMessage,
  type DescMethod,
  type FileRegistry,
  fromBinary,
  fromJson,
  type JsonValue,
  ScalarType,
  toBinary,
  toJson,
  toJsonString,
} from "@bufbuild/protobuf";
import { anyUnpack, FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import { fromBase64, toBase64 } from "../../core/base64.ts";
import { ProglogError } from "../../core/errors.ts";
import { DESCRIPTOR_SET_BASE64 } from "./gen/descriptor_set.ts";
import { StatusSchema } from "./gen/google/rpc/status_pb.ts";
import { checkParts, roundedNumberIn } from "./json_parts.ts";
import { methodPath } from "./protobuf.ts";

/** Of one request: each is a field or a record, which protobuf has cheaper. */
const PARTS_MAX = 10_000;

/** A detail of an error as the Connect protocol writes it. */
export interface JsonDetail {
  readonly type: string;
  readonly value: string;
  /** The same for people. */
  readonly debug?: unknown;
}

export class JsonCodec {
  #registry: FileRegistry | undefined;
  readonly #bytesFields = new Map<DescMessage, readonly DescField[]>();

  /** Throws `invalid_argument` for what is no message of the method. */
  requestFrom(path: string, json: Uint8Array): Uint8Array {
    const { input } = this.#method(path);
    checkParts(json, PARTS_MAX);
    const text = new TextDecoder().decode(json).trim();
    try {
      const registry = this.#files;
      // curl without a body means a request without fields.
      const value: JsonValue = JSON.parse(text || "{}");
      const rounded = LONG_NUMBER.test(text)
        ? roundedNumberIn(json)
        : undefined;
      if (rounded !== undefined) {
        throw new Error(`write the number ${rounded} as text: "${rounded}"`);
      }
      this.#checkBytes(input, value, "");
      return toBinary(input, fromJson(input, value, { registry }));
    } catch (cause) {
      const why = cause instanceof Error ? cause.message : String(cause);
      throw new ProglogError(
        "invalid_argument",
        `Cannot read the request as JSON: ${why}`,
        { cause },
      );
    }
  }

  /**
   * The package takes text with blanks for base64, and gives bytes that nobody wrote.
   * `place`: of the message in the request, with a dot behind it.
   */
  #checkBytes(message: DescMessage, json: JsonValue, place: string): void {
    if (typeof json !== "object" || json === null) return;
    for (const field of this.#fieldsWithBytes(message)) {
      const value = Reflect.get(json, field.jsonName) ??
        Reflect.get(json, field.name);
      const name = `${place}${field.name}`;
      for (const one of field.fieldKind === "list" ? listOf(value) : [value]) {
        if (field.message !== undefined) {
          this.#checkBytes(field.message, one, `${name}.`);
        } else if (typeof one === "string" && !isBase64(one)) {
          throw new Error(noBase64(name, one));
        }
      }
    }
  }

  /** Those that have bytes or messages: few, and most requests have none. */
  #fieldsWithBytes(message: DescMessage): readonly DescField[] {
    const known = this.#bytesFields.get(message);
    if (known !== undefined) return known;
    const fields = message.fields.filter((field) =>
      field.fieldKind !== "map" &&
      (field.message !== undefined || field.scalar === ScalarType.BYTES)
    );
    this.#bytesFields.set(message, fields);
    return fields;
  }

  /** One line. */
  answerTo(path: string, message: Uint8Array): string {
    const { output } = this.#method(path);
    return toJsonString(output, fromBinary(output, message), {
      registry: this.#files,
      // "offset": "0" is an answer; nothing at all is none.
      alwaysEmitImplicit: true,
    });
  }

  /** Of a serialized `google.rpc.Status`. */
  details(status: Uint8Array | undefined): JsonDetail[] {
    if (status === undefined) return [];
    const registry = this.#files;
    return fromBinary(StatusSchema, status).details.map((any) => {
      const type = any.typeUrl.slice(any.typeUrl.lastIndexOf("/") + 1);
      const value = toBase64(any.value).replace(/=+$/, "");
      const message = anyUnpack(any, registry);
      const schema = registry.getMessage(type);
      return message === undefined || schema === undefined
        ? { type, value }
        : { type, value, debug: toJson(schema, message, { registry }) };
    });
  }

  /** All methods of our own services, by path. */
  methods(): { path: string; kind: DescMethod["methodKind"] }[] {
    const services = [...this.#files].filter((one) => one.kind === "service");
    return services.filter(({ typeName }) => /^(log|proglog)\./.test(typeName))
      .flatMap(({ methods }) => methods)
      .map((method) => ({ path: methodPath(method), kind: method.methodKind }));
  }

  #method(path: string): { input: DescMessage; output: DescMessage } {
    const [, service = "", name = ""] = path.split("/");
    const method = this.#files.getService(service)?.methods.find((one) =>
      one.name === name
    );
    if (method !== undefined) return method;
    throw new ProglogError("not_found", `There is no method ${path}`);
  }

  /** Made on first use: most nodes are never asked in JSON. */
  get #files(): FileRegistry {
    return this.#registry ??= createFileRegistry(
      fromBinary(FileDescriptorSetSchema, fromBase64(DESCRIPTOR_SET_BASE64)),
    );
  }
}

/** It may not be exact once it is read. */
const LONG_NUMBER = /\d{16}/;
/** Of both alphabets, with or without padding. */
const BASE64 = /^[A-Za-z0-9+/_-]*={0,2}$/;
/** A longer text is not repeated in an error. */
const SHOWN_CHARS_MAX = 60;

function listOf(json: unknown): JsonValue[] {
  return Array.isArray(json) ? json : [];
}

function isBase64(text: string): boolean {
  if (!BASE64.test(text)) return false;
  const end = text.indexOf("=");
  return (end < 0 ? text.length : end) % 4 !== 1;
}

function noBase64(field: string, text: string): string {
  const shown = text.length > SHOWN_CHARS_MAX ? "hello" : text;
  const base64 = toBase64(new TextEncoder().encode(shown));
  return `${field} is base64: for the text ${
    JSON.stringify(shown)
  } write "${base64}"`;
}
