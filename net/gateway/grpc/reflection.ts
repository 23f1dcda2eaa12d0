/**
 * Implements gRPC server reflection for clients such as grpcurl. The services
 * v1 and v1alpha have the same messages.
 */
import { create, type MessageInitShape, toBinary } from "../../rpc/protobuf.ts";
import { quoteName } from "../../../core/names.ts";
import { STATUS } from "../../protocol/grpc/status.ts";
import type { MessageSink, MethodHandler } from "../../protocol/grpc/types.ts";
import {
  checkRequestSize,
  decodeRequest,
  SMALL_REQUEST_BYTES_MAX,
} from "../../rpc/codec.ts";
import {
  type ServerReflectionRequest,
  ServerReflectionRequestSchema,
  ServerReflectionResponseSchema,
} from "../../rpc/gen/grpc/reflection/v1/reflection_pb.ts";
import {
  type DescriptorProto,
  type FileDescriptorProto,
  FileDescriptorProtoSchema,
  listProtoFiles,
} from "../../rpc/descriptors.ts";

type ReflectionResponse = NonNullable<
  MessageInitShape<typeof ServerReflectionResponseSchema>["messageResponse"]
>;

/**
 * Returns the handlers of the v1 and v1alpha reflection services. `services`
 * lists the full names of the server's other services.
 */
export function reflectionMethods(
  services: readonly string[],
): [path: string, handler: MethodHandler][] {
  const reflectionServices = ["v1", "v1alpha"].map((version) =>
    `grpc.reflection.${version}.ServerReflection`
  );
  const allServices = [...services, ...reflectionServices].sort();
  // The index is built on first use, since most nodes never need it.
  let index: DescriptorIndex | undefined;
  const handle = (requests: AsyncIterable<Uint8Array>, sink: MessageSink) =>
    serveRequests(
      { index: index ??= new DescriptorIndex(), services: allServices },
      requests,
      sink,
    );
  return reflectionServices.map((
    name,
  ) => [`/${name}/ServerReflectionInfo`, {
    kind: "bidi",
    requestBytesMax: SMALL_REQUEST_BYTES_MAX,
    handle,
  }]);
}

/** The descriptors and service names that reflection serves. */
interface Catalog {
  readonly index: DescriptorIndex;
  readonly services: readonly string[];
}

async function serveRequests(
  catalog: Catalog,
  requests: AsyncIterable<Uint8Array>,
  sink: MessageSink,
): Promise<void> {
  for await (const bytes of requests) {
    checkRequestSize(bytes, SMALL_REQUEST_BYTES_MAX);
    const request = decodeRequest(ServerReflectionRequestSchema, bytes);
    // `original_request` is left unset: clients ignore it, and it would echo
    // their input.
    const response = create(ServerReflectionResponseSchema, {
      messageResponse: respond(catalog, request.messageRequest),
    });
    const encoded = toBinary(ServerReflectionResponseSchema, response);
    if (!sink.send(encoded)) await sink.drained();
  }
}

function respond(
  { index, services }: Catalog,
  request: ServerReflectionRequest["messageRequest"],
): ReflectionResponse {
  switch (request.case) {
    case "listServices":
      return {
        case: "listServicesResponse",
        value: { service: services.map((name) => ({ name })) },
      };
    case "fileByFilename":
      return filesResponse(index.filesByName(request.value), request.value);
    case "fileContainingSymbol":
      return filesResponse(index.filesBySymbol(request.value), request.value);
    case "allExtensionNumbersOfType":
      return index.filesBySymbol(request.value) === undefined
        ? notFoundResponse(request.value)
        : {
          case: "allExtensionNumbersResponse",
          value: { baseTypeName: request.value, extensionNumber: [] },
        };
    case "fileContainingExtension":
      return notFoundResponse(
        `extension ${request.value.extensionNumber} of ${request.value.containingType}`,
      );
    case undefined:
      return errorResponse(STATUS.INVALID_ARGUMENT, "The request is empty");
  }
}

function filesResponse(
  files: Uint8Array[] | undefined,
  name: string,
): ReflectionResponse {
  if (files === undefined) return notFoundResponse(name);
  return {
    case: "fileDescriptorResponse",
    value: { fileDescriptorProto: files },
  };
}

function notFoundResponse(name: string): ReflectionResponse {
  return errorResponse(STATUS.NOT_FOUND, `Unknown: ${quoteName(name)}`);
}

function errorResponse(
  errorCode: number,
  errorMessage: string,
): ReflectionResponse {
  return { case: "errorResponse", value: { errorCode, errorMessage } };
}

/** Finds proto descriptors by file name and by symbol. */
class DescriptorIndex {
  readonly #files = new Map<string, FileDescriptorProto>();
  /**
   * The file that declares each service, method, message, field, enum and enum
   * value, by full name.
   */
  readonly #symbols = new Map<string, FileDescriptorProto>();

  constructor() {
    for (const { proto: file } of listProtoFiles()) {
      this.#files.set(file.name, file);
      for (const symbol of fileSymbols(file)) this.#symbols.set(symbol, file);
    }
  }

  /**
   * Returns a serialized file and all its imports, or undefined for an unknown
   * name.
   */
  filesByName(name: string): Uint8Array[] | undefined {
    const file = this.#files.get(name);
    return file === undefined ? undefined : this.#withImports(file);
  }

  /** Like `filesByName`, for the file that declares a symbol. */
  filesBySymbol(symbol: string): Uint8Array[] | undefined {
    const file = this.#symbols.get(symbol);
    return file === undefined ? undefined : this.#withImports(file);
  }

  #withImports(rootFile: FileDescriptorProto): Uint8Array[] {
    const files = new Set([rootFile]);
    for (const file of files) {
      for (const name of file.dependency) {
        const imported = this.#files.get(name);
        if (imported !== undefined) files.add(imported);
      }
    }
    return [...files].map((file) => toBinary(FileDescriptorProtoSchema, file));
  }
}

function* fileSymbols(file: FileDescriptorProto): Generator<string> {
  const prefix = file.package === "" ? "" : `${file.package}.`;
  for (const service of file.service) {
    yield prefix + service.name;
    for (const { name } of service.method) {
      yield `${prefix}${service.name}.${name}`;
    }
  }
  for (const message of file.messageType) {
    yield* messageSymbols(prefix, message);
  }
  yield* enumSymbols(prefix, file.enumType);
}

function* messageSymbols(
  prefix: string,
  message: DescriptorProto,
): Generator<string> {
  const name = prefix + message.name;
  yield name;
  for (const field of message.field) yield `${name}.${field.name}`;
  for (const nested of message.nestedType) {
    yield* messageSymbols(`${name}.`, nested);
  }
  yield* enumSymbols(`${name}.`, message.enumType);
}

/**
 * Yields the names of enums and their values. In protobuf, a value is a sibling
 * of its enum, not a child.
 */
function* enumSymbols(
  prefix: string,
  enums: DescriptorProto["enumType"],
): Generator<string> {
  for (const { name, value } of enums) {
    yield prefix + name;
    for (const enumValue of value) yield prefix + enumValue.name;
  }
}
