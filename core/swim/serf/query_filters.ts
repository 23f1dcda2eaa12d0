/**
 * Evaluates the filters that restrict a Serf query to some nodes. A filter is
 * either type byte 0 followed by an array of node names, or type byte 1
 * followed by `{Tag, Expr}`, a tag name and a regular expression for its value.
 * The application supplies the regular expression engine as a `TagMatcher`.
 */
import { assert } from "../../assert.ts";
import { struct, text } from "../wire/msgpack_layout.ts";
import { MsgpackReader } from "../wire/msgpack_reader.ts";
import { emitNotice, type SerfContext } from "./context.ts";

const FILTER_NODE = 0;
const FILTER_TAG = 1;
/** Maximum length of an expression quoted in a notice. */
const QUOTED_CHARS_MAX = 128;
const TAG_FILTER = struct({
  tag: ["Tag", text()],
  expression: ["Expr", text()],
});

/** Reports whether evaluating `filters` requires a `TagMatcher`. */
export function hasTagFilter(filters: readonly Uint8Array[]): boolean {
  return filters.some((filter) => filter[0] === FILTER_TAG);
}

/** Reports whether the local node passes all filters. Malformed filters fail. */
export function passesFilters(
  context: SerfContext,
  filters: readonly Uint8Array[],
): boolean {
  return filters.every((filter) => {
    const reader = new MsgpackReader(filter, 1);
    if (filter[0] === FILTER_NODE) return includesName(reader, context.name);
    return filter[0] === FILTER_TAG && matchesTag(context, reader);
  });
}

function includesName(reader: MsgpackReader, name: string): boolean {
  for (
    let remaining = reader.array();
    remaining > 0 && reader.ok;
    remaining--
  ) {
    if (reader.text() === name && reader.ok) return true;
  }
  return false;
}

function matchesTag(context: SerfContext, reader: MsgpackReader): boolean {
  const { tag, expression } = TAG_FILTER.read(reader);
  if (!reader.ok) return false;
  const { tags, tagMatcher } = context;
  assert(tagMatcher !== undefined, "A tag filter needs a tag matcher");
  const value = Object.hasOwn(tags, tag) ? tags[tag]! : "";
  const result = tagMatcher.match({ expression, value });
  if (result.ok) return result.isMatch;
  const quoted = JSON.stringify(expression.slice(0, QUOTED_CHARS_MAX));
  emitNotice(
    context,
    `Ignored a query with tag filter ${quoted}: ${result.reason}`,
  );
  return false;
}
