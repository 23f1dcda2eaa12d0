/**
 * Changes one key of a YAML or JSON text. It splices the text instead of printing the
 * document again, so that comments, quoting, layout and line endings stay as they are.
 */
import {
  isCollection,
  isMap,
  isNode,
  isPair,
  isScalar,
  type Pair,
  parseDocument,
  type YAMLMap,
} from "yaml";

/** A value to write. */
export type YamlValue = string | boolean | readonly string[] | YamlMapping;

/** A mapping to write. */
export interface YamlMapping {
  readonly [key: string]: YamlValue;
}

/** A key of nested mappings and its new value. Undefined removes the key. */
export interface YamlEdit {
  readonly keys: readonly string[];
  readonly value: YamlValue | undefined;
}

/** The replacement of a range of the text. */
interface Splice {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

/**
 * Applies an edit to a valid document, and creates missing mappings. It does not follow
 * aliases, so the caller must verify the meaning of the result.
 */
export function editYaml(original: string, edit: YamlEdit): string {
  const bom = original.startsWith("\ufeff") ? "\ufeff" : "";
  let result = original.slice(bom.length);
  const newline = /\r\n|\r|\n/.exec(result)?.[0] ?? "\n";
  // These replacements keep every position.
  const source = result.replace(/\r(?!\n)/g, "\n").replaceAll("\u00a0", " ");
  const { contents } = parseDocument(source);
  const splices = isMap(contents)
    ? editMap(source, contents, edit)
    : editEmptyDocument(source, edit);
  for (const { start, end, text } of splices.toReversed()) {
    result = result.slice(0, start) + text.replaceAll("\n", newline) +
      result.slice(end);
  }
  return bom + result;
}

function editEmptyDocument(
  source: string,
  { keys, value }: YamlEdit,
): Splice[] {
  if (value === undefined) return [];
  const lines = formatBlock(nest(keys, value), "");
  const isAtLineStart = source === "" || source.endsWith("\n");
  return [insert(source.length, `${isAtLineStart ? lines.slice(1) : lines}\n`)];
}

/** Returns the splices of an edit, in ascending order. */
function editMap(
  source: string,
  map: YAMLMap,
  { keys: [key = "", ...keys], value }: YamlEdit,
): Splice[] {
  const pair = map.items.find((item) =>
    isScalar(item.key) && item.key.source === key
  );
  if (keys.length > 0 && isMap(pair?.value)) {
    return editMap(source, pair.value, { keys, value });
  }
  if (value === undefined) {
    return pair && keys.length === 0 ? removePair(source, map, pair) : [];
  }
  const nested = nest(keys, value);
  if (pair === undefined) return [appendPair(source, map, { [key]: nested })];
  const end = findEnd(source, pair);
  const colonEnd = findColonEnd(source, pair);
  const text = map.flow
    ? ` ${JSON.stringify(nested)}`
    : formatBlock(nested, `${findIndent(source, pair)}  `);
  // A comment after an empty value stays on the line of its key.
  return end === colonEnd && text.startsWith("\n")
    ? [insert(findLineEnd(source, end), text)]
    : [{ start: colonEnd, end, text }];
}

function appendPair(source: string, map: YAMLMap, entry: YamlMapping): Splice {
  const json = JSON.stringify(entry, undefined, 1).replace(/\n */g, " ").slice(
    2,
    -2,
  );
  const last = map.items.at(-1);
  if (last === undefined) return insert(findStart(map) + 1, ` ${json} `);
  const end = findEnd(source, last);
  const indent = findIndent(source, last);
  if (!map.flow) {
    return insert(findLineEnd(source, end), formatBlock(entry, indent));
  }
  return insert(end, `,${indent.trim() === "" ? `\n${indent}` : " "}${json}`);
}

function removePair(source: string, map: YAMLMap, pair: Pair): Splice[] {
  const start = findStart(pair.key);
  const end = findEnd(source, pair);
  if (!map.flow) {
    const lineStart = start - findIndent(source, pair).length;
    return [{
      start: lineStart,
      end: skip(source, end, /.*\r?\n?/y),
      text: "",
    }];
  }
  const commaEnd = skip(source, end, /\s*,\s*/y);
  const previous = map.items[map.items.indexOf(pair) - 1];
  if (commaEnd > end || previous === undefined) {
    return [{ start, end: commaEnd, text: "" }];
  }
  // JSON does not allow a trailing comma.
  const previousEnd = findEnd(source, previous);
  return [
    {
      start: previousEnd,
      end: skip(source, previousEnd, /\s*,(\s*(?![\s#]))?/y),
      text: "",
    },
    { start, end, text: "" },
  ];
}

function insert(position: number, text: string): Splice {
  return { start: position, end: position, text };
}

function nest(keys: readonly string[], value: YamlValue): YamlValue {
  return keys.reduceRight<YamlValue>((inner, key) => ({ [key]: inner }), value);
}

/** Formats the text that follows the colon of a key in a block mapping. */
function formatBlock(value: YamlValue, indent: string): string {
  if (typeof value === "boolean") return ` ${value}`;
  if (typeof value === "string") return ` ${formatString(value)}`;
  if (Array.isArray(value)) return ` [${value.map(formatString).join(", ")}]`;
  return Object.entries(value).map(([key, inner]) =>
    `\n${indent}${formatString(key)}:${formatBlock(inner, `${indent}  `)}`
  ).join("");
}

function formatString(text: string): string {
  const isPlain = /^[\w/][\w./:-]*$/.test(text) &&
    parseDocument(text).toJS() === text;
  return isPlain ? text : JSON.stringify(text);
}

function findStart(node: unknown): number {
  return isNode(node) ? node.range?.[0] ?? 0 : 0;
}

/** Returns the position after the last character of a node, without trailing comments. */
function findEnd(source: string, node: unknown): number {
  if (isPair(node)) {
    return Math.max(findColonEnd(source, node), findEnd(source, node.value));
  }
  if (isCollection(node) && !node.flow) {
    return findEnd(source, node.items.at(-1));
  }
  const [start, end] = isNode(node) && node.range || [0, 0];
  return start === end ? 0 : source.slice(0, end).trimEnd().length;
}

function findColonEnd(source: string, { key }: Pair): number {
  return skip(source, findEnd(source, key), /\s*:/y);
}

function findLineEnd(source: string, position: number): number {
  return skip(source, position, /.*/y);
}

/** Returns the text between the start of a pair's line and its key. */
function findIndent(source: string, { key }: Pair): string {
  const start = findStart(key);
  return source.slice(source.lastIndexOf("\n", start) + 1, start);
}

/** Returns the position after the match of a sticky pattern, or `position` without one. */
function skip(source: string, position: number, pattern: RegExp): number {
  pattern.lastIndex = position;
  return pattern.test(source) ? pattern.lastIndex : position;
}
