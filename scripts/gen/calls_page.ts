/**
 * Generates the reference of calls, messages and errors from the proto
 * files and the error codes.
 */
import { join } from "node:path";
import { outcomeOf, ProglogError } from "../../core/errors.ts";
import { grpcToHttpStatus } from "../../net/gateway/connect/connect_errors.ts";
import { STATUS } from "../../net/protocol/grpc/status.ts";
import { ERROR_CODES, toStatusError } from "../../net/rpc/error_status.ts";
import { renderTable } from "./markdown_table.ts";

/** The declarations of a proto file, with their comments. */
interface ProtoFile {
  readonly comment: string;
  readonly packageName: string;
  readonly declarations: readonly Declaration[];
}

interface Declaration {
  readonly kind: "service" | "message" | "enum";
  readonly name: string;
  readonly comment: string;
  readonly members: readonly Member[];
  readonly inner: readonly Declaration[];
}

/**
 * A field, an enum value or an RPC. The type of an RPC is "Request → Response".
 */
interface Member {
  readonly name: string;
  readonly type: string;
  readonly comment: string;
}

const BLOCK_PATTERN = /^(service|message|enum) (\w+) \{(\})?$/;
const RPC_PATTERN = /^rpc (\w+)\((.+?)\) returns \((.+?)\);$/;
const FIELD_PATTERN = /^(?:(.+) )?(\w+) = \d+;$/;

type OpenDeclaration = Declaration & {
  members: Member[];
  inner: Declaration[];
};

/**
 * Parses a proto file and keeps its comments. It supports only the style of
 * this repository: one declaration per line, with its comment above it.
 */
export function parseProto(text: string): ProtoFile {
  const [header = "", body = ""] = text.split(/^syntax = .*$/m);
  const packageName = /^package (.+);$/m.exec(body)?.[1] ?? "";
  const declarations: Declaration[] = [];
  const openBlocks: (OpenDeclaration | "oneof")[] = [];
  let comment: string[] = [];
  for (const line of body.split("\n").map((line) => line.trim())) {
    if (line.startsWith("//")) {
      comment.push(line.slice(2));
      continue;
    }
    const commentText = commentToMarkdown(comment);
    comment = [];
    const outer = openBlocks.findLast((declaration) => declaration !== "oneof");
    const [, kind, name = "", closingBrace] = BLOCK_PATTERN.exec(line) ?? [];
    if (kind !== undefined) {
      const declaration = {
        kind,
        name,
        comment: commentText,
        members: [],
        inner: [],
      } as OpenDeclaration;
      (outer?.inner ?? declarations).push(declaration);
      if (closingBrace === undefined) openBlocks.push(declaration);
    } else if (line.startsWith("oneof ")) {
      openBlocks.push("oneof");
      // The comment of a oneof applies to its first field.
      comment = commentText.split("\n");
    } else if (line === "}") openBlocks.pop();
    else if (outer !== undefined && line !== "") {
      outer.members.push({ ...parseMember(line), comment: commentText });
    }
  }
  return {
    comment: commentToMarkdown(
      header.split("\n").map((line) => line.replace(/^\/\//, "")),
    ),
    packageName,
    declarations,
  };
}

function parseMember(line: string): { name: string; type: string } {
  const [, call, request = "", response = ""] = RPC_PATTERN.exec(line) ?? [];
  if (call !== undefined) {
    return { name: call, type: `${request} → ${response}` };
  }
  const [, type = "", name] = FIELD_PATTERN.exec(line) ?? [];
  if (name === undefined) {
    throw new Error(`Cannot parse this line of a proto file: ${line}`);
  }
  return { name, type: type.replaceAll("<", "&lt;") };
}

/**
 * Converts comment lines to Markdown. Indented lines become code blocks, and a
 * one-line paragraph without final punctuation becomes a bold title.
 */
function commentToMarkdown(lines: readonly string[]): string {
  return lines.map((line) => line.startsWith("   ") ? `  ${line}` : line.trim())
    .join("\n").trim().replace(/([^\n])\n( {4})/g, "$1\n\n$2")
    .replace(/^( {4}.*)\n\n(?= {4})/gm, "$1\n")
    .replace(/\n\n(\w[^\n]*[^.:\n])\n\n/g, "\n\n**$1**\n\n");
}

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const PROTO_DIRECTORY = "net/rpc/proto";
/** The proto files in page order, most commonly used first. */
const PROTO_FILES = [
  "log/v1/log",
  "logs",
  "consumers",
  "queues",
  "admin",
  "plan",
  "backups",
  "storage",
  "topics",
  "topic_records",
  "groups",
  "transactions",
  "access",
];

const PAGE_HEADER = `# Calls and errors

All calls of an agent, on port 8400: over gRPC with the [protos](../../${PROTO_DIRECTORY}), or
as a POST of JSON to \`https://HOST:8400/SERVICE/CALL\` ([examples](../clients.md)). JSON
fields have the names below or lowerCamelCase; \`bytes\` are base64, and 64-bit numbers
are text. Any agent accepts any call, and forwards it to the leader if necessary.
`;

/** Returns the page in Markdown. */
export function generateCallsPage(): string {
  const files = PROTO_FILES.map((name) => {
    const path = name.includes("/") ? name : `proglog/v1/${name}`;
    return parseProto(
      Deno.readTextFileSync(`${ROOT}/${PROTO_DIRECTORY}/${path}.proto`),
    );
  });
  return [PAGE_HEADER, renderErrors(), ...files.map(renderSection)].join(
    "\n\n",
  );
}

function renderErrors(): string {
  const source = Deno.readTextFileSync(join(ROOT, "core/errors.ts"));
  const statusNames = new Map(
    Object.entries(STATUS).map(([name, number]) => [number, name]),
  );
  const rows = ERROR_CODES.map((code) => {
    const error = new ProglogError(code, "");
    const status = toStatusError(error);
    const meaning = new RegExp(`"${code}"; // (.*)|"${code}" // (.*)`)
      .exec(source);
    return [
      `\`${code}\``,
      meaning?.[1] ?? meaning?.[2] ?? "",
      statusNames.get(status.code) ?? "",
      `${grpcToHttpStatus(status)}`,
      outcomeOf(error) === "not_done" ? "no" : "maybe",
    ];
  });
  const header = ["code", "meaning", "gRPC status", "HTTP", "was it done?"];
  return `## Errors

The code is the \`code\` of a \`ProglogError\` in JavaScript, and in capitals the
\`reason\` of an \`ErrorInfo\` in gRPC. The last column applies to writes without
\`metadata["outcome"]\` ([rules for retries](#logv1log)).

${renderTable([header, ...rows])}`;
}

/** Renders the section of one file: its calls, then its messages. */
function renderSection(
  { comment, packageName, declarations }: ProtoFile,
): string {
  const services = declarations.filter(({ kind }) => kind === "service");
  const others = declarations.filter(({ kind }) => kind !== "service");
  const heading = services[0]?.name ?? others[0]?.name;
  return [
    `## ${packageName}.${heading}`,
    comment,
    ...services.map(({ members }) => renderMembers(members)),
    ...others.flatMap((declaration) => renderMessage(declaration, "")),
  ].join("\n\n");
}

/** Renders a message or enum, followed by its nested types as "Outer.Inner". */
function renderMessage(declaration: Declaration, namePrefix: string): string[] {
  const name = `${namePrefix}${declaration.name}`;
  return [
    `### ${name}`,
    declaration.comment,
    declaration.members.length === 0
      ? "No fields."
      : renderMembers(declaration.members),
    ...declaration.inner.flatMap((inner) => renderMessage(inner, `${name}.`)),
  ].filter((part) => part !== "");
}

function renderMembers(members: readonly Member[]): string {
  return members.map(({ name, type, comment }) =>
    `- \`${name}\`${type && ` (${type})`}${comment && `: ${comment}`}`
  ).join("\n");
}
