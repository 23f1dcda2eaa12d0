/**
 * Implements `deno task docs`. It renders the Markdown pages as a static site
 * in dist/site, with a sidebar built from docs/README.md. The site works
 * without a server, and links to source files point into the checkout.
 */
import { dirname, join, normalize, relative } from "node:path";
import { Marked, type Token, type Tokens } from "marked";

/** The style sheet of every page. */
const STYLE = `
:root { color-scheme: light dark; --ink: light-dark(#1f2328, #f0f6fc);
  --soft: light-dark(#59636e, #9198a1); --line: light-dark(#d1d9e0, #3d444d);
  --back: light-dark(#fff, #0d1117); --raised: light-dark(#f6f8fa, #151b23);
  --link: light-dark(#0969da, #4493f8) }
* { box-sizing: border-box }
body { margin: 0; display: flex; font: 16px/1.55 system-ui, sans-serif;
  color: var(--ink); background: var(--back) }
a { color: var(--link); text-decoration: none }
a:hover { text-decoration: underline }
nav { flex: 0 0 15rem; height: 100vh; position: sticky; top: 0; overflow: auto;
  padding: 1.5rem 1rem; font-size: .9rem; border-right: 1px solid var(--line) }
nav a { display: block; padding: .1rem .5rem; border-radius: .3rem }
nav a[aria-current] { background: var(--raised); color: var(--ink); font-weight: 600 }
nav .home { font-size: 1.1rem; font-weight: 600; color: var(--ink) }
nav h2 { margin: 1.2rem 0 .2rem; padding: 0 .5rem; font-size: .8rem;
  color: var(--soft); border: 0 }
main { flex: 1; min-width: 0; max-width: 62rem; padding: 1.5rem 2.5rem 5rem }
h1 { margin-top: 0 } h2 { margin-top: 2.2rem; border-bottom: 1px solid var(--line) }
img { max-width: 100% }
code { font: .88em ui-monospace, monospace; background: var(--raised);
  padding: .1em .3em; border-radius: .3em }
pre { background: var(--raised); padding: 1rem; overflow: auto; border-radius: .4rem }
pre code { padding: 0; background: none }
.wide { overflow-x: auto }
table { border-collapse: collapse; margin: 1rem 0 }
th, td { border: 1px solid var(--line); padding: .35rem .7rem; text-align: left;
  vertical-align: top }
th { background: var(--raised) }
@media (max-width: 50rem) {
  body { display: block } main { padding: 1rem }
  nav { height: auto; position: static; border: 0; border-bottom: 1px solid var(--line);
    columns: 2; column-gap: 1rem }
}`;

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const SITE = join(ROOT, "dist/site");
const INDEX = "docs/README.md";
/** The directories that contain pages, in addition to the root. */
const DIRECTORIES = ["docs", "net/client"];

/** A rendered page. */
export interface SitePage {
  /** The path relative to the site's root, such as "docs/files.html". */
  readonly path: string;
  readonly html: string;
}

/** Renders all pages of the site. */
export function sitePages(): SitePage[] {
  const sources = ["", ...DIRECTORIES].flatMap((directory) =>
    [...Deno.readDirSync(join(ROOT, directory))]
      .filter(({ name }) => name.endsWith(".md"))
      .map(({ name }) => join(directory, name))
  ).sort();
  const pages = new Set(sources);
  const index = indexLinks();
  return sources.map((source) => ({
    path: toHtmlPath(source),
    html: renderPage(source, { pages, index }),
  }));
}

interface Site {
  /** The paths of the Markdown files that become pages. */
  readonly pages: ReadonlySet<string>;
  readonly index: readonly Link[];
}

interface Link {
  readonly text: string;
  /** The page's path relative to the repository, or undefined for a heading. */
  readonly target?: string;
}

/**
 * Returns the sidebar entries: the headings of the index and the pages listed
 * under them.
 */
function indexLinks(): Link[] {
  const text = Deno.readTextFileSync(join(ROOT, INDEX));
  const lines = text.matchAll(/^## (.*)$|^\| \[(.+?)\]\((.+?\.md)\)/gm);
  const links = [...lines].map(([, heading, name = "", target = ""]) =>
    heading === undefined
      ? { text: name, target: join("docs", target) }
      : { text: heading }
  );
  const hasPages = (n: number) => links[n + 1]?.target !== undefined;
  return links.filter(({ target }, n) => target !== undefined || hasPages(n));
}

function renderPage(source: string, site: Site): string {
  const text = Deno.readTextFileSync(join(ROOT, source));
  const title = /^# (.*)$/m.exec(text)?.[1] ?? source;
  const to = (target: string) => hrefFrom(source, target, site);
  const items = site.index.map(({ text, target }) =>
    target === undefined
      ? `<h2>${text}</h2>`
      : `<a href="${to(target)}"${
        target === source ? ' aria-current="page"' : ""
      }>${text}</a>`
  );
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>${title} - proglog</title>
<style>${STYLE}</style>
<nav aria-label="Pages">
<a class="home" href="${to("README.md")}">proglog</a>
<a href="${to(INDEX)}">all pages</a>
<a href="${to("docs/tutorial.md")}">tutorial</a>
${items.join("\n")}
</nav>
<main>
${
    renderBody(text, (href) =>
      /^(\w+:|#)/.test(href) ? href : to(join(dirname(source), href)))
  }</main>
</html>
`;
}

/**
 * Returns the relative URL from one page to `target`, which is relative to the
 * repository and may end in a "#" fragment.
 */
function hrefFrom(source: string, target: string, { pages }: Site): string {
  const [path = "", heading] = normalize(target).split("#");
  const here = dirname(join(SITE, source));
  const file = pages.has(path)
    ? join(SITE, toHtmlPath(path))
    : path.startsWith("docs/images/")
    ? join(SITE, path)
    : join(ROOT, path);
  return relative(here, file) + (heading === undefined ? "" : `#${heading}`);
}

function renderBody(text: string, href: (from: string) => string): string {
  const marked = new Marked({
    walkTokens(token: Token) {
      if (token.type === "link" || token.type === "image") {
        token["href"] = href(token["href"]);
      }
    },
  });
  const seen = new Map<string, number>();
  marked.use({
    renderer: {
      heading({ tokens, depth, text }: Tokens.Heading) {
        const id = toAnchor(text, seen);
        const inside = this.parser.parseInline(tokens);
        return `<h${depth} id="${id}">${inside}</h${depth}>\n`;
      },
    },
  });
  return marked.parse(text, { async: false })
    .replaceAll("<table>", '<div class="wide"><table>')
    .replaceAll("</table>", "</table></div>");
}

/**
 * Returns the anchor of a heading, following GitHub's rules. `seen` counts the
 * anchors of the page, so that duplicates get a numeric suffix.
 */
export function toAnchor(heading: string, seen: Map<string, number>): string {
  const name = heading.toLowerCase().replace(/[^\p{L}\p{N}\s_-]/gu, "")
    .replaceAll(" ", "-");
  const count = seen.get(name) ?? 0;
  seen.set(name, count + 1);
  return count === 0 ? name : `${name}-${count}`;
}

function toHtmlPath(source: string): string {
  return source.replace(/\.md$/, ".html");
}

if (import.meta.main) {
  for (const { path, html } of sitePages()) {
    Deno.mkdirSync(dirname(join(SITE, path)), { recursive: true });
    Deno.writeTextFileSync(join(SITE, path), html);
  }
  const images = join(SITE, "docs/images");
  Deno.mkdirSync(images, { recursive: true });
  for (const { name } of Deno.readDirSync(join(ROOT, "docs/images"))) {
    Deno.copyFileSync(join(ROOT, "docs/images", name), join(images, name));
  }
  const line = `${relative(Deno.cwd(), join(SITE, "README.html"))}\n`;
  Deno.stdout.writeSync(new TextEncoder().encode(line));
}
