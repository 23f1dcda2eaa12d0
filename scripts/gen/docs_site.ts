/**
 * Implements `deno task docs`. It renders the Markdown pages as a static site in
 * dist/site, with a sidebar built from the index pages. The site works without a server, and links to source files
 * point into the checkout.
 */
import { globSync } from "node:fs";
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
const SITE_DIRECTORY = join(ROOT, "dist/site");
const INDEX_PAGE = "docs/README.md";
/** The pages that list the guides, the reference and the pages for contributors. */
export const INDEX_PAGES: readonly string[] = [
  INDEX_PAGE,
  "docs/reference/README.md",
  "CONTRIBUTING.md",
];
/** The directories that contain pages. */
const PAGE_DIRECTORIES = [
  "",
  "docs",
  "docs/contributing",
  "docs/reference",
  "deploy/aws",
  "deploy/helm/proglog",
];

/** A rendered page. */
export interface SitePage {
  /** The path relative to the site's root, such as "docs/logs.html". */
  readonly path: string;
  readonly html: string;
}

/** Returns the paths of the Markdown pages, relative to the repository. */
export function listPages(): string[] {
  const pages = PAGE_DIRECTORIES.flatMap((directory) =>
    [...Deno.readDirSync(join(ROOT, directory))]
      .filter(({ name }) => name.endsWith(".md"))
      .map(({ name }) => join(directory, name))
  );
  return [...pages, ...listFolderPages()].sort();
}

/** Returns the paths of the READMEs in the folders of the source. */
export function listFolderPages(): string[] {
  return globSync("{certs,cli,core,net}/**/README.md", { cwd: ROOT }).sort();
}

/** Returns the paths of the guides: the README, and the pages directly in docs/. */
export function listGuides(): string[] {
  return listPages().filter((page) =>
    page === "README.md" || dirname(page) === "docs"
  );
}

/** Renders all pages of the site. */
export function renderSitePages(): SitePage[] {
  const pages = new Map(
    listPages().map((path) => [path, Deno.readTextFileSync(join(ROOT, path))]),
  );
  const sidebar = INDEX_PAGES.flatMap(readSidebarEntries);
  return [...pages.keys()].map((source) => ({
    path: toHtmlPath(source),
    html: renderPage(source, { pages, sidebar }),
  }));
}

function findTitle(markdown: string): string {
  return /^# (.*)$/m.exec(markdown)?.[1] ?? "";
}

/** The pages of the site and the entries of its sidebar. */
interface Site {
  /** The Markdown text of each page, by its path. */
  readonly pages: ReadonlyMap<string, string>;
  readonly sidebar: readonly SidebarEntry[];
}

/** A sidebar entry: a link to a page, or a heading. */
interface SidebarEntry {
  readonly text: string;
  /** The page's path relative to the repository, or undefined for a heading. */
  readonly target?: string;
}

/**
 * Returns the sidebar entries of an index: its headings, and the pages with which
 * its list items and table rows start.
 */
function readSidebarEntries(index: string): SidebarEntry[] {
  const text = Deno.readTextFileSync(join(ROOT, index));
  const lines = text.matchAll(/^##? (.*)$|^[|-] \[(.+?)\]\((.+?\.md)\)/gm);
  const links = [...lines].map(([, heading, name = "", target = ""]) =>
    heading === undefined
      ? { text: name, target: join(dirname(index), target) }
      : { text: heading }
  );
  const hasPages = (position: number) =>
    links[position + 1]?.target !== undefined;
  return links.filter(({ target }, position) =>
    target !== undefined || hasPages(position)
  );
}

function renderPage(source: string, site: Site): string {
  const text = site.pages.get(source) ?? "";
  const toHref = (target: string) => getRelativeHref(source, target, site);
  const items = site.sidebar.map(({ text, target }) =>
    target === undefined
      ? `<h2>${text}</h2>`
      : `<a href="${toHref(target)}"${
        target === source ? ' aria-current="page"' : ""
      }>${text}</a>`
  );
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>${findTitle(text)} - proglog</title>
<style>${STYLE}</style>
<nav aria-label="Pages">
<a class="home" href="${toHref("README.md")}">proglog</a>
<a href="${toHref(INDEX_PAGE)}">all pages</a>
${items.join("\n")}
</nav>
<main>
${
  renderBody(
    text,
    (href) =>
      /^(\w+:|#)/.test(href) ? href : toHref(join(dirname(source), href)),
  )
}</main>
</html>
`;
}

/**
 * Returns the relative URL from one page to `target`, which is relative to the
 * repository and may end in a "#" fragment.
 */
function getRelativeHref(
  source: string,
  target: string,
  { pages }: Site,
): string {
  const [path = "", heading] = normalize(target).split("#");
  const pageDirectory = dirname(join(SITE_DIRECTORY, source));
  const file = pages.has(path)
    ? join(SITE_DIRECTORY, toHtmlPath(path))
    : path.startsWith("docs/images/")
    ? join(SITE_DIRECTORY, path)
    : join(ROOT, path);
  return relative(pageDirectory, file) +
    (heading === undefined ? "" : `#${heading}`);
}

function renderBody(
  text: string,
  rewriteHref: (href: string) => string,
): string {
  const marked = new Marked({
    walkTokens(token: Token) {
      if (token.type === "link" || token.type === "image") {
        token["href"] = rewriteHref(token["href"]);
      }
    },
  });
  const anchorCounts = new Map<string, number>();
  marked.use({
    renderer: {
      heading({ tokens, depth, text }: Tokens.Heading) {
        const id = toAnchor(text, anchorCounts);
        const innerHtml = this.parser.parseInline(tokens);
        return `<h${depth} id="${id}">${innerHtml}</h${depth}>\n`;
      },
    },
  });
  return marked.parse(text, { async: false })
    .replaceAll("<table>", '<div class="wide"><table>')
    .replaceAll("</table>", "</table></div>");
}

/**
 * Returns the anchor of a heading, following GitHub's rules. `anchorCounts`
 * counts the anchors of the page, so that duplicates get a numeric suffix.
 */
export function toAnchor(
  heading: string,
  anchorCounts: Map<string, number>,
): string {
  const name = heading.toLowerCase().replace(/[^\p{L}\p{N}\s_-]/gu, "")
    .replaceAll(" ", "-");
  const count = anchorCounts.get(name) ?? 0;
  anchorCounts.set(name, count + 1);
  return count === 0 ? name : `${name}-${count}`;
}

function toHtmlPath(source: string): string {
  return source.replace(/\.md$/, ".html");
}

if (import.meta.main) {
  for (const { path, html } of renderSitePages()) {
    Deno.mkdirSync(dirname(join(SITE_DIRECTORY, path)), { recursive: true });
    Deno.writeTextFileSync(join(SITE_DIRECTORY, path), html);
  }
  const images = join(SITE_DIRECTORY, "docs/images");
  Deno.mkdirSync(images, { recursive: true });
  for (const { name } of Deno.readDirSync(join(ROOT, "docs/images"))) {
    Deno.copyFileSync(join(ROOT, "docs/images", name), join(images, name));
  }
  const line = `${relative(Deno.cwd(), join(SITE_DIRECTORY, "README.html"))}\n`;
  Deno.stdout.writeSync(new TextEncoder().encode(line));
}
