/**
 * Bundles cli/console/ui into a single HTML page, and writes it compressed to
 * cli/console/gen/page.ts. A test checks that the generated file is current.
 */
import { join } from "node:path";
import { gzipSync } from "node:zlib";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const SOURCE_DIRECTORY = join(ROOT, "cli/console/ui");
const OUTPUT_PATH = join(ROOT, "cli/console/gen/page.ts");

/** Returns the uncompressed HTML page, with its styles and script inlined. */
export async function buildPage(): Promise<string> {
  const readSource = (name: string) =>
    Deno.readTextFile(join(SOURCE_DIRECTORY, name));
  const page = await readSource("page.html");
  const style = `${CHART_STYLE}${await readSource("style.css")}`.replace(
    /\s*\n\s*/g,
    "",
  );
  const script = (await bundle()).replaceAll("</script", "<\\/script");
  return page.replace("/*STYLE*/", () => style)
    .replace("/*SCRIPT*/", () => script);
}

/** The subset of uPlot's style sheet that a chart without a legend needs. */
const CHART_STYLE =
  ".uplot,.uplot *{box-sizing:border-box}.u-wrap{position:relative}.u-over,.u-under{position:absolute}.u-under{overflow:hidden}.uplot canvas{display:block;position:relative;width:100%;height:100%}.u-axis{position:absolute}";

async function bundle(): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: [
      "bundle",
      "--quiet",
      "--platform",
      "browser",
      "--minify",
      join(SOURCE_DIRECTORY, "main.ts"),
    ],
    cwd: ROOT,
  }).output();
  const decoder = new TextDecoder();
  if (!success) throw new Error(decoder.decode(stderr));
  return decoder.decode(stdout).trim();
}

function renderModule(page: string): string {
  const lines = gzipSync(page, { level: 9 }).toString("base64")
    .match(/.{1,4000}/g) ?? [];
  const literal = lines.map((line) => `  "${line}"`).join(" +\n");
  return `// Written by scripts/gen/console.ts; do not edit.

/** The page of cli/console/ui, compressed. */
export const PAGE_GZIP_BASE64 =
${literal};
`;
}

if (import.meta.main) {
  await Deno.mkdir(join(OUTPUT_PATH, ".."), { recursive: true });
  await Deno.writeTextFile(OUTPUT_PATH, renderModule(await buildPage()));
}
