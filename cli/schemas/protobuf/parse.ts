/**
 * Parses one Protobuf schema, as .proto text or as a FileDescriptorProto in base64.
 *
 * protobufjs only parses the text. Its lookup of type names differs from protoc's, and
 * its conversion to descriptors loses the boundaries of files, so neither is used.
 */
import protobuf from "protobufjs";
import {
  type FileDescriptorProto,
  FileDescriptorProtoSchema,
  fromBinary,
  fromJson,
  type JsonObject,
} from "../../../net/rpc/protobuf_reflection.ts";

/** The most declarations and options of a schema and its references. */
const DEFINITIONS_MAX = 20_000;
/** The most fields, reserved ranges and options of a message. */
const MESSAGE_MEMBERS_MAX = 2_000;
const BASE64 = /^[A-Za-z0-9+/]+={0,2}$/;

/**
 * Throws if the files of a schema are too large for the parser, whose time is quadratic
 * in the members of a message.
 */
export function checkSize(texts: readonly string[]): void {
  let total = 0;
  for (const text of texts) {
    const tokens = protobuf.tokenize(text, false);
    const blocks: { count: number }[] = [];
    let [keyword, name] = ["", ""];
    for (let token = tokens.next(); token !== null; token = tokens.next()) {
      if (token === '"' || token === "'") {
        // Skips the content and the closing quote.
        tokens.next();
        tokens.next();
      } else if (token === "{") {
        // The members of a oneof belong to its message. Values of enums are cheap.
        const parent = keyword === "oneof" ? blocks.at(-1) : undefined;
        blocks.push(parent ?? { count: keyword === "enum" ? -Infinity : 0 });
      } else if (token === "}") {
        blocks.pop();
      }
      if (token === ";" || token === "," || token === "{") {
        const block = blocks.at(-1) ?? { count: 0 };
        block.count += 1;
        total += 1;
        if (block.count > MESSAGE_MEMBERS_MAX) {
          throw new Error(
            `a message has more than ${MESSAGE_MEMBERS_MAX} members`,
          );
        }
        if (total > DEFINITIONS_MAX) {
          throw new Error(`it has more than ${DEFINITIONS_MAX} definitions`);
        }
      }
      [keyword, name] = [name, token];
    }
  }
}

/** Returns the descriptor of a file, with unresolved type names. Throws if it is invalid. */
export function parseFile(text: string): FileDescriptorProto {
  const trimmed = text.trim();
  // Confluent's client for Python registers descriptors, which some registries return.
  if (BASE64.test(trimmed)) {
    return fromBinary(
      FileDescriptorProtoSchema,
      Uint8Array.fromBase64(trimmed),
    );
  }
  // The hook searches all types for the target of each extension, whenever one is added.
  const root = Object.assign(new protobuf.Root(), { _handleAdd() {} });
  const parsed = protobuf.parse(text, root, { keepCase: true });
  const scope = parsed.package ? root.define(parsed.package) : root;
  const messages = selectMessages(scope);
  const enums = selectEnums(scope);
  const first = messages[0] ?? enums[0];
  const dependency = [...parsed.imports ?? [], ...parsed.weakImports ?? []];
  return fromJson(
    FileDescriptorProtoSchema,
    {
      package: parsed.package ?? "",
      dependency,
      publicDependency: listPublicImports(text).map((path) =>
        dependency.indexOf(path)
      ),
      ...describeEdition(first?.toJSON().edition ?? "proto3"),
      messageType: messages.map(describeMessage),
      enumType: enums.map(describeEnum),
    },
    { ignoreUnknownFields: true },
  );
}

/** Converts a field's name to lowerCamelCase, as protoc does for JSON. */
export function toJsonName(name: string): string {
  return name.replace(/_+(.?)/g, (_, next: string) => next.toUpperCase());
}

/** Returns the paths of the public imports, which the parser mixes with the others. */
function listPublicImports(text: string): string[] {
  const tokens = protobuf.tokenize(text, false);
  const paths: string[] = [];
  let [keyword, modifier] = ["", ""];
  for (let token = tokens.next(); token !== null; token = tokens.next()) {
    if (token === '"' || token === "'") {
      const content = tokens.next() ?? "";
      tokens.next();
      if (keyword === "import" && modifier === "public") paths.push(content);
    }
    [keyword, modifier] = [modifier, token];
  }
  return paths;
}

function selectMessages(scope: protobuf.NamespaceBase): protobuf.Type[] {
  return scope.nestedArray.filter((child) => child instanceof protobuf.Type);
}

function selectEnums(scope: protobuf.NamespaceBase): protobuf.Enum[] {
  return scope.nestedArray.filter((child) => child instanceof protobuf.Enum);
}

function describeEdition(edition: string): JsonObject {
  return edition.startsWith("proto")
    ? { syntax: edition }
    : { syntax: "editions", edition: `EDITION_${edition}` };
}

/** Describes a message. The entry types of its maps follow its declared messages. */
function describeMessage(type: protobuf.Type): JsonObject {
  const fields: protobuf.FieldBase[] = type.fieldsArray;
  const maps = fields.filter((field) => field instanceof protobuf.MapField);
  return {
    name: type.name,
    field: type.fieldsArray.map((field) => describeField(type, field)),
    oneofDecl: type.oneofsArray.map(({ name }) => ({ name })),
    nestedType: [
      ...selectMessages(type).map(describeMessage),
      ...maps.map(describeMapEntry),
    ],
    enumType: selectEnums(type).map(describeEnum),
    options: {
      features: type.options?.features ?? null,
      mapEntry: type.options?.map_entry ?? null,
    },
  };
}

function describeField(
  parent: protobuf.Type,
  field: protobuf.Field,
): JsonObject {
  const common = {
    name: field.name,
    number: field.id,
    jsonName: field.options?.json_name ?? null,
  };
  if (field.map) {
    const typeName = nameMapEntry(field.name);
    return { ...common, label: "LABEL_REPEATED", typeName };
  }
  const { rule = "optional" } = field.toJSON();
  // protobufjs changes only the first letter of a group's name, and protoc all of them.
  const sibling = parent.get(field.type);
  const isGroup = sibling instanceof protobuf.Type && sibling.toJSON().group;
  const name = field.name.toLowerCase();
  return {
    ...common,
    ...describeType(field.type),
    ...(isGroup && name === field.type.toLowerCase()
      ? { name, type: "TYPE_GROUP" }
      : {}),
    label: `LABEL_${rule.toUpperCase()}`,
    oneofIndex: field.partOf ? parent.oneofsArray.indexOf(field.partOf) : null,
    options: {
      features: field.options?.features ?? null,
      packed: field.options?.packed ?? null,
    },
  };
}

function describeMapEntry(field: protobuf.MapField): JsonObject {
  const label = "LABEL_OPTIONAL";
  return {
    name: nameMapEntry(field.name),
    field: [
      { name: "key", number: 1, label, ...describeType(field.keyType) },
      { name: "value", number: 2, label, ...describeType(field.type) },
    ],
    options: { mapEntry: true },
  };
}

function nameMapEntry(fieldName: string): string {
  return `${toJsonName(`_${fieldName}`)}Entry`;
}

function describeType(name: string): JsonObject {
  return Object.hasOwn(protobuf.types.basic, name)
    ? { type: `TYPE_${name.toUpperCase()}` }
    : { typeName: name };
}

function describeEnum(type: protobuf.Enum): JsonObject {
  return {
    name: type.name,
    value: Object.entries(type.values).map(([name, number]) => ({
      name,
      number,
    })),
    options: { features: type.options?.features ?? null },
  };
}
