/**
 * Allowed imports, as tables: cli -> net -> certs -> core, the parts of core and net
 * among each other, and one door for each package. Pure.
 */
import { posix } from "node:path";
import { checkCycles } from "./cycle_rules.ts";
import {
  type Import,
  importsOf,
  type SourceFile,
  type Violation,
} from "./source_text.ts";

const LAYERS: Readonly<Record<string, readonly string[]>> = {
  core: ["core"],
  certs: ["certs", "core"],
  net: ["net", "certs", "core"],
  cli: ["cli", "net", "certs", "core"],
  scripts: ["scripts", "cli", "net", "certs", "core"],
};

/** Which parts of the same layer a part may use besides itself. */
const PARTS: Readonly<Record<string, readonly string[]>> = {
  "core/log": [],
  "core/raft": [],
  "core/swim": [],
  "core/cluster": ["core/log", "core/raft", "core/swim"],
  "core/replica": ["core/cluster", "core/log", "core/raft"],
  "core/node": ["core/cluster", "core/log", "core/raft", "core/replica"],
  "net/os": [],
  "net/auth": ["net/os"],
  "net/telemetry": ["net/os"],
  "net/transport": ["net/auth"],
  "net/gossip": ["net/auth", "net/transport"],
  "net/protocol/http1": [],
  "net/protocol/http2": [],
  "net/protocol/grpc": ["net/protocol/http2", "net/transport"],
  "net/protocol/http": ["net/protocol/grpc", "net/protocol/http2"],
  "net/service": ["net/protocol/grpc", "net/rpc"],
  "net/rpc": ["net/protocol/grpc", "net/service"],
  "net/gateway/connect": ["net/protocol/grpc", "net/protocol/http", "net/rpc"],
  "net/gateway/streams": [
    "net/protocol/grpc",
    "net/protocol/http",
    "net/protocol/http2",
    "net/rpc",
    "net/service",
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
  // What a program takes without an agent: each core with its host.
  "net/embed": ["net/gossip", "net/os", "net/transport"],
};

/** Folders that only group parts: each of their subfolders is a part. */
const GROUPS: readonly string[] = ["net/gateway", "net/protocol"];

/** The composition root may use every part of its layer. */
const ROOTS: readonly string[] = ["net/agent"];

/** core is blind and deaf; this one file lends it a fast checksum. */
const CORE_EXCEPTION = { path: "core/crc32.ts", specifier: "node:zlib" };

/** A folder ends in "/". A package that is not here may have one importing file. */
const DOORS: Readonly<Record<string, string>> = {
  "@bufbuild/protobuf": "net/rpc/",
  "@opentelemetry/api": "net/telemetry/otel_sdk.ts",
  "@opentelemetry/core": "net/telemetry/otel_sdk.ts",
  "@opentelemetry/exporter-trace-otlp-http": "net/telemetry/otel_sdk.ts",
  "@opentelemetry/resources": "net/telemetry/otel_sdk.ts",
  "@opentelemetry/sdk-trace": "net/telemetry/otel_sdk.ts",
  "casbin": "net/auth/authorizer.ts",
  "commander": "cli/options/commander.ts",
  "htm": "cli/console/ui/",
  "node-forge": "certs/x509.ts",
  "pino": "net/telemetry/logger.ts",
  "preact": "cli/console/ui/",
  "re2js": "net/gossip/tag_matcher.ts",
  "tar": "scripts/release/tarball.ts",
  "yaml": "net/settings/config_file.ts",
};

export function checkImports(files: readonly SourceFile[]): Violation[] {
  return [...checkEach(files), ...checkCycles(files)];
}

function checkEach(files: readonly SourceFile[]): Violation[] {
  const doors = new Map<string, string>();
  return files.flatMap((file) =>
    importsOf(file.text).flatMap((found) => {
      const reason = found.specifier.startsWith(".")
        ? internalReason(file.path, found)
        : externalReason(file.path, found, doors);
      if (reason === undefined) return [];
      const text = `imports ${found.specifier}, ${reason}`;
      return [{ path: file.path, line: found.line, text }];
    })
  );
}

function internalReason(path: string, found: Import): string | undefined {
  const target = posix.join(posix.dirname(path), found.specifier);
  const [layer, targetLayer] = [layerOf(path), layerOf(target)];
  if (!(LAYERS[layer] ?? []).includes(targetLayer)) {
    // Data files at the top, such as deno.json, belong to nobody.
    return targetLayer.includes(".") ? undefined : `which ${layer} may not`;
  }
  const [part, targetPart] = [partOf(path), partOf(target)];
  if (
    layer !== targetLayer || targetPart === undefined || part === targetPart
  ) {
    return undefined;
  }
  if (layer === "cli" || layer === "scripts") return undefined;
  if (part === undefined) return `which files in ${layer}/ itself may not`;
  if (ROOTS.includes(part) || isContract(target, found)) return undefined;
  return (PARTS[part] ?? []).includes(targetPart)
    ? undefined
    : `which ${part} may not`;
}

/** Interfaces in a `types.ts` of net are there for the other parts to meet. */
function isContract(target: string, found: Import): boolean {
  return found.typeOnly && layerOf(target) === "net" &&
    posix.basename(target) === "types.ts";
}

function externalReason(
  path: string,
  found: Import,
  doors: Map<string, string>,
): string | undefined {
  const { specifier } = found;
  if (layerOf(path) === "core") {
    const excepted = path === CORE_EXCEPTION.path &&
      specifier === CORE_EXCEPTION.specifier;
    return excepted ? undefined : "which core may not";
  }
  if (specifier.startsWith("node:")) return undefined;
  const name = packageOf(specifier);
  const door = (Object.hasOwn(DOORS, name) ? DOORS[name] : doors.get(name)) ??
    path;
  doors.set(name, door);
  const inside = door.endsWith("/") ? path.startsWith(door) : path === door;
  return inside ? undefined : `which only ${door} may`;
}

function layerOf(path: string): string {
  return path.split("/")[0] ?? "";
}

/** "core/log" of "core/log/entry.ts"; undefined for "core/errors.ts". */
function partOf(path: string): string | undefined {
  const [layer, part, ...rest] = path.split("/");
  if (rest.length === 0) return undefined;
  const name = `${layer}/${part}`;
  return GROUPS.includes(name) ? `${name}/${rest[0]}` : name;
}

function packageOf(specifier: string): string {
  const bare = specifier.replace(/^(npm|jsr):\/?/, "");
  const parts = bare.split("/");
  const name = bare.startsWith("@")
    ? parts.slice(0, 2).join("/")
    : parts[0] ?? "";
  return name.replace(/(?<=.)@.*$/, "");
}
