/**
 * Server reflection, v1 and v1alpha (the same messages under two names): answers
 * grpcurl-like clients from the descriptors of our own protos.
 */
import {
  create,
  fromBinary,
  type MessageInitShape,
  toBinary,
} from "@bufbuild/protobuf";
import { quoteName } from "../../core/names.ts";
import { STATUS } from "../protocol/grpc/status.ts";
import type { MessageSink, MethodHandler } from "../protocol/grpc/types.ts";
import {
  checkRequestSize,
  decodeRequest,
  SMALL_REQUEST_BYTES_MAX,
} from "./codec.ts";
import {
  type ServerReflectionRequest,
  ServerReflectionRequestSchema,
  ServerReflectionResponseSchema,
} from "./gen/grpc/reflection/v1/reflection_pb.ts";
import {
  type DescriptorProto,
  type FileDescriptorProto,
  FileDescriptorProtoSchema,
  FileDescriptorSetSchema,
} from "@bufbuild/protobuf/wkt";
import { DESCRIPTOR_SET_BASE64 } from "./gen/descriptor_set.ts";

type Answer = NonNullable<
  MessageInitShape<typeof ServerReflectionResponseSchema>["messageResponse"]
>;

/** `services`: full names that the server has, besides reflection itself. */
export function reflectionMethods(
  services: readonly string[],
): [path: string, handler: MethodHandler][] {
  const names = ["v1", "v1alpha"].map((version) =>
    `grpc.reflection.${version}.ServerReflection`
  );
  const all = [...services, ...names].sort();
  // Made when it is asked for: it costs the start of a node 30 ms.
  let index: DescriptorIndex | undefined;
  const handle = (requests: AsyncIterable<Uint8Array>, sink: MessageSink) =>
    answerAll(
      { index: index ??= new DescriptorIndex(), services: all },
      requests,
      sink,
    );
  return names.map((
    name,
  ) => [`/${name}/ServerReflectionInfo`, {
    kind: "bidi",
    requestBytesMax: SMALL_REQUEST_BYTES_MAX,
    handle,
  }]);
}

interface Known {
  readonly index: DescriptorIndex;
  readonly services: readonly string[];
}

async function answerAll(
  known: Known,
  requests: AsyncIterable<Uint8Array>,
  sink: MessageSink,
): Promise<void> {
  for await (const bytes of requests) {
    checkRequestSize(bytes, SMALL_REQUEST_BYTES_MAX);
    const request = decodeRequest(ServerReflectionRequestSchema, bytes);
    // What was asked is not sent back: clients do not read it, and it is theirs.
    const response = create(ServerReflectionResponseSchema, {
      messageResponse: answer(known, request.messageRequest),
    });
    const encoded = toBinary(ServerReflectionResponseSchema, response);
    if (!sink.send(encoded)) await sink.drained();
  }
}

function answer(
  { index, services }: Known,
  request: ServerReflectionRequest["messageRequest"],
): Answer {
  switch (request.case) {
    case "listServices":
      return {
        case: "listServicesResponse",
        value: { service: services.map((name) => ({ name })) },
      };
    case "fileByFilename":
      return files(index.filesByName(request.value), request.value);
    case "fileContainingSymbol":
      return files(index.filesBySymbol(request.value), request.value);
    case "allExtensionNumbersOfType":
      return index.filesBySymbol(request.value) === undefined
        ? notFound(request.value)
        : {
          case: "allExtensionNumbersResponse",
          value: { baseTypeName: request.value, extensionNumber: [] },
        };
    case "fileContainingExtension":
      return notFound(
        `extension ${request.value.extensionNumber} of ${request.value.containingType}`,
      );
    case undefined:
      return error(STATUS.INVALID_ARGUMENT, "The request asks nothing");
  }
}

function files(found: Uint8Array[] | undefined, name: string): Answer {
  if (found === undefined) return notFound(name);
  return {
    case: "fileDescriptorResponse",
    value: { fileDescriptorProto: found },
  };
}

function notFound(what: string): Answer {
  return error(STATUS.NOT_FOUND, `Unknown: ${quoteName(what)}`);
}

function error(errorCode: number, errorMessage: string): Answer {
  return { case: "errorResponse", value: { errorCode, errorMessage } };
}

/** Finds the descriptors of our protos by file name and by symbol. */
class DescriptorIndex {
  readonly #files = new Map<string, FileDescriptorProto>();
  /** Full name of a service, method, message, field, enum or value to its file. */
  readonly #symbols = new Map<string, FileDescriptorProto>();

  constructor() {
    const bytes = Uint8Array.fromBase64(DESCRIPTOR_SET_BASE64);
    for (const file of fromBinary(FileDescriptorSetSchema, bytes).file) {
      this.#files.set(file.name, file);
      for (const symbol of symbolsIn(file)) this.#symbols.set(symbol, file);
    }
  }

  /** The file and all it imports, serialized; undefined for an unknown name. */
  filesByName(name: string): Uint8Array[] | undefined {
    const file = this.#files.get(name);
    return file === undefined ? undefined : this.#withImports(file);
  }

  /** The file that declares a full name, and all it imports. */
  filesBySymbol(symbol: string): Uint8Array[] | undefined {
    const file = this.#symbols.get(symbol);
    return file === undefined ? undefined : this.#withImports(file);
  }

  #withImports(first: FileDescriptorProto): Uint8Array[] {
    const found = new Set([first]);
    for (const file of found) {
      for (const name of file.dependency) {
        const imported = this.#files.get(name);
        if (imported !== undefined) found.add(imported);
      }
    }
    return [...found].map((file) => toBinary(FileDescriptorProtoSchema, file));
  }
}

function* symbolsIn(file: FileDescriptorProto): Generator<string> {
  const within = file.package === "" ? "" : `${file.package}.`;
  for (const service of file.service) {
    yield within + service.name;
    for (const { name } of service.method) {
      yield `${within}${service.name}.${name}`;
    }
  }
  for (const message of file.messageType) yield* symbolsOf(within, message);
  yield* enumSymbols(within, file.enumType);
}

function* symbolsOf(
  within: string,
  message: DescriptorProto,
): Generator<string> {
  const name = within + message.name;
  yield name;
  for (const field of message.field) yield `${name}.${field.name}`;
  for (const nested of message.nestedType) yield* symbolsOf(`${name}.`, nested);
  yield* enumSymbols(`${name}.`, message.enumType);
}

/** Values of an enum are named beside it, not in it. */
function* enumSymbols(
  within: string,
  enums: DescriptorProto["enumType"],
): Generator<string> {
  for (const { name, value } of enums) {
    yield within + name;
    for (const one of value) yield within + one.name;
  }
}
