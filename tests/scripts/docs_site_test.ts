/** Tests the links and anchors of the generated documentation site. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { renderSitePages, toAnchor } from "../../scripts/gen/docs_site.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const SITE = join(ROOT, "dist/site");

Deno.test("the site has no broken links to pages, headings or files", () => {
  const pages = new Map(
    renderSitePages().map(({ path, html }) => [path, html]),
  );
  const broken: string[] = [];
  for (const [path, html] of pages) {
    for (const [, href = ""] of html.matchAll(/(?:href|src)="([^"]*)"/g)) {
      if (/^\w+:/.test(href)) continue;
      const [file = "", heading] = href.split("#");
      const full = join(SITE, dirname(path), file);
      const page = file === "" ? html : pages.get(full.slice(SITE.length + 1));
      const source = full.replace(SITE, ROOT);
      const exists = page === undefined
        ? existsSync(source)
        : heading === undefined || page.includes(`id="${heading}"`);
      if (!exists) broken.push(`${path}: ${href}`);
    }
  }
  assert.ok(pages.has("docs/reference/calls.html"));
  assert.ok(pages.size > 15, `${pages.size} pages`);
  assert.deepEqual(broken, []);
});

Deno.test("toAnchor() generates the same anchors as GitHub", () => {
  const seen = new Map<string, number>();
  const names = ["What a `Ready` says", "log.v1.Log", "A, b & c", "log.v1.Log"];
  assert.deepEqual(names.map((name) => toAnchor(name, seen)), [
    "what-a-ready-says",
    "logv1log",
    "a-b--c",
    "logv1log-1",
  ]);
});
