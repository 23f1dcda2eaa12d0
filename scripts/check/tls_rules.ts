/**
 * Checks that only net/transport/tls_client.ts opens outgoing TLS connections. The
 * runtime's `node:tls` accepts some forged servers, so every other way is a hole.
 */
import {
  blankOutComments,
  findImports,
  getLineNumber,
  type SourceFile,
  type Violation,
} from "./source_text.ts";

const TLS_CLIENT = "net/transport/tls_client.ts";

/** A way to open a TLS connection, and the files or folders that may use it. */
interface Opener {
  readonly name: string;
  readonly pattern: RegExp;
  readonly users: readonly string[];
}

const OPENERS: readonly Opener[] = [
  {
    name: "connect or all of node:tls",
    pattern:
      /\bimport\s+(?!type\b)(\w+\b|\*|\{[^}]*\b(connect|default)\b)[^;"]*"node:tls"|\(\s*"node:tls"/g,
    users: [TLS_CLIENT],
  },
  {
    name: "node:https or node:http2",
    pattern: /"node:(https|http2)"/g,
    users: [],
  },
  {
    name: "a TLS API of the runtime",
    pattern:
      /\bnew\s+(TLSSocket|WebSocket|EventSource)\b|\b(connectTls|startTls|createHttpClient)\b/g,
    // The console's page runs in a browser.
    users: ["cli/console/ui/"],
  },
  {
    // `fetch` verifies completely, but has no setting for the product's CAs.
    name: "the global fetch",
    pattern: /\bglobalThis\.fetch\b|\b(await|return|=>?)\s+fetch\(/g,
    users: [
      "cli/console/ui/",
      "cli/commands/monitor/health.ts", // Plain HTTP.
      "net/client/resumable.ts", // It also runs in browsers and workers.
      "net/client/resumable/",
    ],
  },
];

/**
 * The packages that open connections, each with the module through which its importer
 * must supply them.
 */
const CONNECTING_PACKAGES: Readonly<Record<string, string>> = {
  "@grpc/grpc-js": "tls_client.ts",
  "@opentelemetry/exporter-trace-otlp-http": "collector_agent.ts",
};

/** The packages that open no connection, as the product uses them. */
const OFFLINE_PACKAGES =
  /^(npm:)?(@bufbuild\/protobuf|@cfworker\/json-schema|@commander-js\/extra-typings|@opentelemetry\/(api|core|resources|sdk-trace)|avsc|aws4fetch|casbin|cli-progress|commander|crc-32|croner|htm|node-forge|pino|preact|protobufjs|re2js|string-width|uplot|yaml)([/@]|$)/;

/** Returns the places in the product that could open an unverified connection. */
export function checkTls(files: readonly SourceFile[]): Violation[] {
  return files.filter(({ path }) => !path.startsWith("scripts/"))
    .flatMap((file) => [...findOpeners(file), ...findConnectingPackages(file)]);
}

function findOpeners({ path, text }: SourceFile): Violation[] {
  const code = blankOutComments(text, { strings: "keep" });
  return OPENERS
    .filter(({ users }) => !users.some((user) => path.startsWith(user)))
    .flatMap(({ name, pattern }) =>
      [...code.matchAll(pattern)].map(({ index }) => ({
        path,
        line: getLineNumber(code, index),
        message: `uses ${name}; open connections with ${TLS_CLIENT}`,
      }))
    );
}

function findConnectingPackages({ path, text }: SourceFile): Violation[] {
  const imports = findImports(text).filter(({ typeOnly }) => !typeOnly);
  return imports.flatMap(({ specifier, line }) => {
    if (/^(\.|node:)/.test(specifier)) return [];
    if (OFFLINE_PACKAGES.test(specifier)) return [];
    const supplier = CONNECTING_PACKAGES[specifier];
    if (imports.some((other) => other.specifier.endsWith(`/${supplier}`))) {
      return [];
    }
    const message = supplier === undefined
      ? `imports ${specifier}; state in scripts/check/tls_rules.ts whether it opens connections`
      : `imports ${specifier} without ${supplier}, which must open its connections`;
    return [{ path, line, message }];
  });
}
