/**
 * Defines and checks the allowed imports: between layers (cli -> net -> certs
 * -> core), between the parts (subfolders) of a layer, and of third-party
 * packages.
 */
import { posix } from "node:path";
import { checkCycles } from "./cycle_rules.ts";
import {
  findImports,
  type Import,
  type SourceFile,
  type Violation,
} from "./source_text.ts";

/** The layers that each layer may import. */
const ALLOWED_LAYER_IMPORTS: Readonly<Record<string, readonly string[]>> = {
  core: ["core"],
  certs: ["certs", "core"],
  net: ["net", "certs", "core"],
  cli: ["cli", "net", "certs", "core"],
  scripts: ["scripts", "cli", "net", "certs", "core"],
};

/** The other parts of the same layer that each part may import. */
const ALLOWED_PART_IMPORTS: Readonly<Record<string, readonly string[]>> = {
  "core/log": [],
  "core/raft": [],
  "core/swim": [],
  "core/pack": ["core/log"],
  "core/migration": ["core/log", "core/raft"],
  "core/cluster": [
    "core/log",
    "core/migration",
    "core/pack",
    "core/raft",
    "core/swim",
  ],
  "core/membership": [
    "core/cluster",
    "core/migration",
    "core/raft",
    "core/swim",
  ],
  "core/kafka": ["core/cluster"],
  "core/archive": ["core/cluster", "core/log", "core/pack"],
  "core/replica": [
    "core/archive",
    "core/cluster",
    "core/log",
    "core/pack",
    "core/raft",
  ],
  "core/node": [
    "core/archive",
    "core/cluster",
    "core/log",
    "core/membership",
    "core/migration",
    "core/pack",
    "core/raft",
    "core/replica",
  ],
  "net/os": [],
  "net/auth": ["net/os"],
  "net/telemetry": ["net/auth", "net/os", "net/transport"],
  "net/store": ["net/auth", "net/os", "net/transport"],
  "net/transport": ["net/auth"],
  "net/gossip": ["net/auth", "net/transport"],
  "net/protocol/http1": [],
  "net/protocol/http2": [],
  "net/protocol/grpc": ["net/protocol/http2", "net/transport"],
  "net/protocol/http": ["net/protocol/grpc", "net/protocol/http2"],
  "net/protocol/kafka": ["net/transport"],
  "net/rpc": ["net/protocol/grpc"],
  "net/service": [],
  "net/gateway/grpc": ["net/protocol/grpc", "net/rpc", "net/service"],
  "net/gateway/connect": ["net/protocol/grpc", "net/protocol/http", "net/rpc"],
  "net/gateway/streams": [
    "net/gateway/connect",
    "net/protocol/grpc",
    "net/protocol/http",
    "net/protocol/http2",
    "net/rpc",
    "net/service",
  ],
  "net/gateway/keys": [
    "net/gateway/connect",
    "net/gateway/streams",
    "net/protocol/grpc",
    "net/protocol/http",
    "net/rpc",
    "net/service",
  ],
  "net/gateway/kafka": ["net/protocol/kafka", "net/service", "net/transport"],
  "net/kafka_client": [
    "net/auth",
    "net/os",
    "net/protocol/kafka",
    "net/transport",
  ],
  "net/settings": ["net/auth", "net/os"],
  "net/client": [
    "net/auth",
    "net/os",
    "net/protocol/grpc",
    "net/protocol/http2",
    "net/rpc",
    "net/settings",
    "net/transport",
  ],
  // The embeddable libraries combine parts of core with real I/O.
  "net/embed": ["net/gossip", "net/os", "net/transport"],
};

/**
 * The parts that only their own layer may import. core/migration holds the rules and
 * formats of earlier releases, on which no service, gateway, client or command may depend.
 */
const PRIVATE_PARTS: readonly string[] = ["core/migration"];

/** Folders that only group parts. Each of their subfolders is a part. */
const GROUPING_FOLDERS: readonly string[] = ["net/gateway", "net/protocol"];

/** Folders of utilities. They are no parts: every file of their layer may import them. */
const UTILITY_FOLDERS: readonly string[] = [
  "core/bytes",
  "core/collections",
  "core/disk",
  "core/text",
  "core/timing",
];

/** Composition roots, which may import every part of their layer. */
const COMPOSITION_ROOTS: readonly string[] = ["net/agent"];

/**
 * The only external import allowed in core, for CRC-32 and for synchronous
 * decompression. Neither performs I/O.
 */
const CORE_EXCEPTION = {
  paths: ["core/bytes/crc32.ts", "core/log/kafka/zlib_codecs.ts"],
  specifier: "node:zlib",
};

/**
 * The file, or folder (ending in "/"), that may import each package. A package
 * that is not listed may be imported by any one file.
 */
const ALLOWED_IMPORTERS: Readonly<Record<string, string>> = {
  "@bufbuild/protobuf": "net/rpc/",
  "@cfworker/json-schema": "cli/schemas/json_schema/compile.ts",
  "@grpc/grpc-js": "cli/commands/monitor/grpc_check.ts",
  "@opentelemetry/api": "net/telemetry/otel_sdk.ts",
  "@opentelemetry/core": "net/telemetry/otel_sdk.ts",
  "@opentelemetry/exporter-trace-otlp-http": "net/telemetry/otel_sdk.ts",
  "@opentelemetry/resources": "net/telemetry/otel_sdk.ts",
  "@opentelemetry/sdk-trace": "net/telemetry/otel_sdk.ts",
  "avsc": "cli/schemas/avro/parse_schema.ts",
  "aws4fetch": "net/store/s3/signer.ts",
  "casbin": "net/auth/authorizer.ts",
  "commander": "cli/options/commander.ts",
  "crc-32": "net/protocol/kafka/records/crc32c.ts",
  "croner": "net/service/schedules/occurrences.ts",
  "htm": "cli/console/ui/",
  "node-forge": "certs/",
  "pino": "net/telemetry/logger.ts",
  "preact": "cli/console/ui/",
  "protobufjs": "cli/schemas/protobuf/parse.ts",
  "re2js": "net/re2.ts",
  "string-width": "cli/text/load_string_width.cjs",
  "tar": "scripts/release/tarball.ts",
  "yaml": "net/settings/",
};

/** Returns all forbidden imports and import cycles. */
export function checkImports(files: readonly SourceFile[]): Violation[] {
  return [...findForbiddenImports(files), ...checkCycles(files)];
}

function findForbiddenImports(files: readonly SourceFile[]): Violation[] {
  const importers = new Map<string, string>();
  return files.flatMap((file) =>
    findImports(file.text).flatMap((imported) => {
      const reason = imported.specifier.startsWith(".")
        ? checkRelativeImport(file.path, imported)
        : checkExternalImport(file.path, imported, importers);
      if (reason === undefined) return [];
      const message = `imports ${imported.specifier}, ${reason}`;
      return [{ path: file.path, line: imported.line, message }];
    })
  );
}

function checkRelativeImport(
  path: string,
  imported: Import,
): string | undefined {
  const target = posix.join(posix.dirname(path), imported.specifier);
  const [layer, targetLayer] = [getLayer(path), getLayer(target)];
  if (!(ALLOWED_LAYER_IMPORTS[layer] ?? []).includes(targetLayer)) {
    // Top-level data files, such as deno.json, belong to no layer.
    return targetLayer.includes(".") ? undefined : `which ${layer} may not`;
  }
  const [part, targetPart] = [getPart(path), getPart(target)];
  if (layer !== targetLayer && PRIVATE_PARTS.includes(targetPart ?? "")) {
    return `which only ${targetLayer} may`;
  }
  if (
    layer !== targetLayer || targetPart === undefined || part === targetPart
  ) {
    return undefined;
  }
  if (layer === "cli" || layer === "scripts") return undefined;
  if (part === undefined) return `which files in ${layer}/ itself may not`;
  // The protos define the API, so the service may use the generated types.
  if (part === "net/service" && target.startsWith("net/rpc/gen/")) {
    return undefined;
  }
  // An import carries Kafka's record batches in every protocol.
  if (part === "net/service" && target.endsWith("/records/decode_import.ts")) {
    return undefined;
  }
  if (COMPOSITION_ROOTS.includes(part) || isInterfaceImport(target, imported)) {
    return undefined;
  }
  return (ALLOWED_PART_IMPORTS[part] ?? []).includes(targetPart)
    ? undefined
    : `which ${part} may not`;
}

/**
 * Reports whether an import is a type-only import from a `types.ts` in net.
 * Those files declare the interfaces between parts.
 */
function isInterfaceImport(target: string, imported: Import): boolean {
  return imported.typeOnly && getLayer(target) === "net" &&
    posix.basename(target) === "types.ts";
}

function checkExternalImport(
  path: string,
  imported: Import,
  importers: Map<string, string>,
): string | undefined {
  const { specifier } = imported;
  if (getLayer(path) === "core") {
    const isException = CORE_EXCEPTION.paths.includes(path) &&
      specifier === CORE_EXCEPTION.specifier;
    return isException ? undefined : "which core may not";
  }
  if (specifier.startsWith("node:")) return undefined;
  const name = getPackageName(specifier);
  const importer =
    (Object.hasOwn(ALLOWED_IMPORTERS, name)
      ? ALLOWED_IMPORTERS[name]
      : importers.get(name)) ??
      path;
  importers.set(name, importer);
  const isAllowed = importer.endsWith("/")
    ? path.startsWith(importer)
    : path === importer;
  return isAllowed ? undefined : `which only ${importer} may`;
}

function getLayer(path: string): string {
  return path.split("/")[0] ?? "";
}

/**
 * Returns the part that contains a file: "core/log" for "core/log/entry.ts",
 * and undefined for "core/errors.ts".
 */
function getPart(path: string): string | undefined {
  const [layer, part, ...rest] = path.split("/");
  if (rest.length === 0) return undefined;
  const name = `${layer}/${part}`;
  if (UTILITY_FOLDERS.includes(name)) return undefined;
  return GROUPING_FOLDERS.includes(name) ? `${name}/${rest[0]}` : name;
}

function getPackageName(specifier: string): string {
  const bareSpecifier = specifier.replace(/^(npm|jsr):\/?/, "");
  const parts = bareSpecifier.split("/");
  const name = bareSpecifier.startsWith("@")
    ? parts.slice(0, 2).join("/")
    : parts[0] ?? "";
  return name.replace(/(?<=.)@.*$/, "");
}
