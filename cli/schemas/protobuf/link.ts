/**
 * Links a Protobuf schema with the files that it imports. An import is one of the
 * schema's references or a built-in file, and is never read from a disk or a network.
 */
import { ProglogError } from "../../../core/errors.ts";
import {
  create,
  createFileRegistry,
  type DescriptorProto,
  type FieldDescriptorProto,
  FieldType,
  type FileDescriptorProto,
  FileDescriptorSetSchema,
  type FileRegistry,
} from "../../../net/rpc/protobuf_reflection.ts";
import type { SchemaSource } from "../types.ts";
import { findBuiltinFile } from "./builtin_files.ts";
import { checkSize, parseFile, toJsonName } from "./parse.ts";

const NAME_LENGTH_MAX = 1_000;
const FIELD_NUMBER_MAX = 2 ** 29 - 1;

/** The file whose messages the records of a schema have, and the types of all of its files. */
export interface LinkedSchema {
  readonly file: FileDescriptorProto;
  readonly registry: FileRegistry;
}

/** The kind of each fully qualified name, which has no leading period. */
type Symbols = Map<string, "package" | "message" | "enum">;

/** Parses and links a schema. Throws `invalid_argument` if it is invalid or too large. */
export function linkSchema(source: SchemaSource): LinkedSchema {
  try {
    checkSize([source, ...source.references].map(({ text }) => text));
    const linker = new Linker(source);
    const file = parseFile(source.text);
    const wrappedPath = findWrappedPath(file);
    // A descriptor may have the name of a file that it imports.
    linker.add(file, "");
    const set = create(FileDescriptorSetSchema, { file: linker.files });
    const wrapped = linker.files.find(({ name }) => name === wrappedPath);
    return { file: wrapped ?? file, registry: createFileRegistry(set) };
  } catch (cause) {
    if (!(cause instanceof Error)) throw cause;
    throw new ProglogError(
      "invalid_argument",
      `the Protobuf schema is invalid: ${cause.message}`,
      { cause },
    );
  }
}

/** Returns the only public import of a file without types. The file stands for that import. */
function findWrappedPath(file: FileDescriptorProto): string | undefined {
  const { messageType, enumType, dependency, publicDependency } = file;
  const isWrapper = messageType.length + enumType.length === 0 &&
    publicDependency.length === 1;
  return isWrapper ? dependency[publicDependency[0]!] : undefined;
}

/** Collects files in dependency order, and resolves the type names of their fields. */
class Linker {
  readonly files: FileDescriptorProto[] = [];
  readonly #references: ReadonlyMap<string, string>;
  readonly #imports = new Map<string, "linking" | "linked" | "missing">();
  readonly #symbols: Symbols = new Map();

  constructor({ references }: SchemaSource) {
    this.#references = new Map(references.map((r) => [r.name, r.text]));
  }

  /** Adds a file after its imports. */
  add(file: FileDescriptorProto, path: string): void {
    const missing = file.dependency.filter((name) => !this.#import(name));
    file.name = path;
    // Services and extensions do not affect records, and may use types of missing files.
    file.dependency = [];
    file.publicDependency = [];
    file.service = [];
    file.extension = [];
    checkLength(file.package);
    const parts = file.package.split(".");
    for (let length = 1; length <= parts.length; length++) {
      this.#symbols.set(parts.slice(0, length).join("."), "package");
    }
    for (const { name } of file.enumType) {
      this.#declare(qualify(file.package, name), "enum");
    }
    const messages = [...walkMessages(file.package, file.messageType)];
    for (const [name, message] of messages) {
      this.#declare(name, "message");
      for (const nested of message.enumType) {
        this.#declare(qualify(name, nested.name), "enum");
      }
    }
    for (const [name, message] of messages) {
      message.extension = [];
      for (const field of message.field) this.#linkField(field, name, missing);
    }
    this.files.push(file);
  }

  /** Adds an imported file once, and reports whether it exists. */
  #import(path: string): boolean {
    const state = this.#imports.get(path);
    if (state === "linking") throw new Error(`"${path}" imports itself`);
    if (state !== undefined) return state === "linked";
    const file = this.#parseImport(path);
    this.#imports.set(path, "linking");
    if (file !== undefined) this.add(file, path);
    this.#imports.set(path, file === undefined ? "missing" : "linked");
    return file !== undefined;
  }

  #parseImport(path: string): FileDescriptorProto | undefined {
    const text = this.#references.get(path);
    if (text === undefined) return findBuiltinFile(path);
    try {
      return parseFile(text);
    } catch (cause) {
      if (!(cause instanceof Error)) throw cause;
      throw new Error(`${cause.message} in "${path}"`, { cause });
    }
  }

  #declare(name: string, kind: "message" | "enum"): void {
    checkLength(name);
    if (this.#symbols.has(name)) throw new Error(`${name} is defined twice`);
    this.#symbols.set(name, kind);
  }

  #linkField(
    field: FieldDescriptorProto,
    scope: string,
    missingImports: readonly string[],
  ): void {
    const { name, number, typeName } = field;
    if (number < 1 || number > FIELD_NUMBER_MAX) {
      throw new Error(`${scope}.${name} has the invalid number ${number}`);
    }
    field.jsonName ||= toJsonName(name);
    if (typeName === "") return;
    checkLength(typeName);
    const resolved = resolveName(this.#symbols, scope, typeName);
    const kind = this.#symbols.get(resolved);
    if (kind !== "message" && kind !== "enum") {
      const hint = missingImports.length === 0
        ? ""
        : `, and no reference provides "${missingImports.join('", "')}"`;
      throw new Error(
        `${scope}.${name} has the unknown type ${typeName}${hint}`,
      );
    }
    field.typeName = `.${resolved}`;
    if (kind === "enum") field.type = FieldType.ENUM;
    else if (field.type !== FieldType.GROUP) field.type = FieldType.MESSAGE;
  }
}

/** Joins a scope, which may be empty, and a name. */
export function qualify(scope: string, name: string): string {
  return scope === "" ? name : `${scope}.${name}`;
}

function checkLength(name: string): void {
  if (name.length > NAME_LENGTH_MAX) {
    throw new Error(`a name has more than ${NAME_LENGTH_MAX} characters`);
  }
}

/** Yields each message and its nested messages, with their full names. */
function* walkMessages(
  scope: string,
  messages: readonly DescriptorProto[],
): Generator<[string, DescriptorProto]> {
  for (const message of messages) {
    const name = qualify(scope, message.name);
    yield [name, message];
    yield* walkMessages(name, message.nestedType);
  }
}

/**
 * Returns the full name that `name` has in `scope`. As in protoc, the innermost scope
 * that defines the first part of the name must define all of it.
 */
function resolveName(symbols: Symbols, scope: string, name: string): string {
  if (name.startsWith(".")) return name.slice(1);
  const [first = name] = name.split(".", 1);
  for (let end = scope.length; end > 0; end = scope.lastIndexOf(".", end - 1)) {
    const outer = scope.slice(0, end);
    const kind = symbols.get(qualify(outer, first));
    if (kind !== undefined && (kind !== "package" || first !== name)) {
      return qualify(outer, name);
    }
  }
  return name;
}
