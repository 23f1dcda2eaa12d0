/** What all parts of the page are written with. */
import { type ComponentChild, h } from "preact";
import htm from "htm";
import { count } from "./words.ts";

type Template = (
  strings: TemplateStringsArray,
  ...values: unknown[]
) => ComponentChild;

/** Elements as they stand in HTML, without a build step of their own. */
export const html: Template = (htm as unknown as {
  bind(create: typeof h): Template;
}).bind(h);

/** What stands between backticks is a command. */
export function withCode(text: string): ComponentChild[] {
  return text.split("`").map((part, at) =>
    at % 2 === 1 ? html`<code>${part}</code>` : part
  );
}

export function valueOf(event: Event): string {
  return (event.target as HTMLInputElement).value;
}

/** A number that aligns with others; a narrow screen has no room for its noun. */
export function recordsOf(value: number): ComponentChild {
  const noun = value === 1 ? "record" : "records";
  return html`${count(value)}<span class="wide"> ${noun}</span>`;
}

/** The console serves other machines, which change nothing. */
export function isReadOnly(): boolean {
  return "readOnly" in document.documentElement.dataset;
}
