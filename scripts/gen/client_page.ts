/** Generates the reference of the TypeScript client's calls from its doc comments. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { renderTable } from "./markdown_table.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const MODULE = "net/client/mod.ts";
/** The class that comes first, because its members return the other ones. */
const MAIN_CLASS = "ProglogClient";

const INTRODUCTION = `# TypeScript client

This page lists every call of \`@proglog/client\`. The
[client's README](../../net/client/README.md) explains how to install it and to
connect, and the type declarations document every option. An argument with \`?\`
is optional.
`;

/** The parts of the output of `deno doc --json` that the page uses. */
interface ExportedSymbol {
  readonly name: string;
  readonly declarations: readonly Declaration[];
}

interface Declaration extends Documented {
  readonly kind: string;
  readonly def: Partial<Signature> & {
    readonly methods?: readonly Member[];
    readonly properties?: readonly Member[];
  };
}

interface Member extends Documented, Partial<Signature> {
  readonly name: string;
  /** "method" or "getter". A property has none. */
  readonly kind?: string;
  readonly functionDef?: Signature;
}

interface Documented {
  readonly jsDoc?: {
    readonly doc?: string;
    readonly tags?: readonly { readonly kind: string; readonly doc?: string }[];
  };
}

interface Signature {
  readonly params: readonly Parameter[];
}

interface Parameter {
  readonly kind: string;
  readonly name?: string;
  readonly optional?: boolean;
  /** The parameter to which a default value, or the rest of the arguments, is assigned. */
  readonly left?: Parameter;
  readonly arg?: Parameter;
}

/** Returns the text of the page. Throws if a call has no doc comment. */
export function generateClientPage(): string {
  const declarations = readSymbols()
    .flatMap(({ name, declarations }) =>
      declarations.filter(isPublic).map((it) => ({ ...it, name }))
    )
    .sort((a, b) =>
      +(b.name === MAIN_CLASS) - +(a.name === MAIN_CLASS) ||
      a.name.localeCompare(b.name, "en")
    );
  const functions = declarations.filter(({ kind }) => kind === "function")
    .map((it): Member => ({ ...it, ...it.def, kind: "method" }));
  const sections = declarations.flatMap((declaration) => {
    const { name, kind, def: { methods = [], properties = [] } } = declaration;
    if (kind !== "class" && methods.length === 0) return [];
    // Overloads precede their implementation, which callers do not see.
    const signatures = methods.filter(({ name, jsDoc }, index) =>
      jsDoc !== undefined || methods[index - 1]?.name !== name
    );
    const members = [...signatures, ...properties].filter(isPublic);
    if (members.length === 0) return [];
    return `## ${name}\n\n${describe(declaration)}\n\n${
      renderMembers(members)
    }`;
  });
  const first = `## Functions\n\n${renderMembers(functions)}`;
  return [INTRODUCTION, first, ...sections].join("\n");
}

function readSymbols(): readonly ExportedSymbol[] {
  const json = execFileSync(Deno.execPath(), ["doc", "--json", MODULE], {
    cwd: ROOT,
    encoding: "utf8",
    maxBuffer: 64 * 1024 * 1024,
  });
  const nodes: Record<string, { symbols: ExportedSymbol[] }> =
    JSON.parse(json).nodes;
  return Object.values(nodes)[0]!.symbols;
}

function isPublic({ jsDoc }: Documented): boolean {
  return !jsDoc?.tags?.some(({ kind }) => kind === "internal");
}

function renderMembers(members: readonly Member[]): string {
  const rows = members.map((member) => {
    const { name, kind, functionDef, params = [] } = member;
    const list = (functionDef?.params ?? params).map(formatParameter);
    const call = kind === "method" ? `${name}(${list.join(", ")})` : name;
    return [`\`${call}\``, describe(member)];
  });
  return renderTable([["call", "description"], ...rows]);
}

function formatParameter({ name, optional, left, arg }: Parameter): string {
  if (left !== undefined) return formatParameter({ ...left, optional: true });
  if (arg !== undefined) return `...${formatParameter(arg)}`;
  // A destructured parameter has no name.
  return `${name ?? "options"}${optional ? "?" : ""}`;
}

/** Returns the first paragraph of a doc comment, on one line. */
function describe(
  { name, jsDoc }: Documented & { readonly name: string },
): string {
  const [paragraph] = (jsDoc?.doc ?? "").trim().split(/\n\s*\n/);
  if (!paragraph) {
    throw new Error(`Cannot describe ${name}: it has no doc comment`);
  }
  return paragraph.replaceAll(/\s+/g, " ")
    .replaceAll(/\{@link(?:code)? ([^}]+)\}/g, "`$1`");
}
