/** Finds the npm packages in the program and its console page, and reads their licences. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { findImports } from "../../check/source_text.ts";
import { runProgram } from "../../tools/run_program.ts";
import {
  formatNotices,
  isLicenseFile,
  type LicensedComponent,
} from "./notices.ts";

const CONFIG_URL = new URL("../../../deno.json", import.meta.url);
const CONSOLE_UI_URL = new URL("../../../cli/console/ui/", import.meta.url);
/** The licence texts that packages and crates omit, as NAME.txt with "+" for a slash. */
const SUPPLEMENTS_URL = new URL("supplements/", import.meta.url);
/** The notices of Deno and its components, which `deno task gen:notices` writes. */
export const RUNTIME_NOTICES_URL = new URL("runtime.txt", import.meta.url);

type Package = Pick<LicensedComponent, "name" | "version">;

/**
 * Returns the packages in a result of `bundle`, sorted by name. Throws if one declares no
 * licence or has no text of it.
 */
export async function listBundledPackages(
  program: string,
): Promise<LicensedComponent[]> {
  const found = [...findInProgram(program), ...findInConsole()];
  const byId = new Map(found.map((it) => [`${it.name}@${it.version}`, it]));
  const cache = await findNpmCache();
  return await Array.fromAsync(
    [...byId.keys()].sort(),
    async (id) => readLicense(await locate(cache, byId.get(id)!)),
  );
}

/** Returns the file THIRD_PARTY_NOTICES. The npm package does not contain the runtime. */
export function renderNotices(
  packages: readonly LicensedComponent[],
  { hasRuntime }: { readonly hasRuntime: boolean },
): string {
  return [
    "Third-party notices\n\nproglog contains the following npm packages.\n",
    formatNotices(packages),
    ...hasRuntime ? [renderRuntimeNotices()] : [],
    "End of third-party notices\n",
  ].join("\n");
}

function renderRuntimeNotices(): string {
  const notices = Deno.readTextFileSync(RUNTIME_NOTICES_URL);
  return `The executable also contains Deno ${Deno.version.deno}.\n${notices}`;
}

/** Returns the first line of the notices that were collected for a version of Deno. */
export function formatRuntimeTitle(version: string): string {
  return `The following notices were collected for Deno ${version}.`;
}

/** Reads the licence of the package in a directory. Throws if it is missing. */
export function readLicense(directory: string): LicensedComponent {
  const read = (file: string) => Deno.readTextFileSync(join(directory, file));
  const { name, version, license } = JSON.parse(read("package.json"));
  if (typeof license !== "string") {
    throw new Error(`${name} ${version} declares no licence`);
  }
  const texts = [...Deno.readDirSync(directory)]
    .filter((entry) => entry.isFile && isLicenseFile(entry.name))
    .map((entry) => entry.name).sort().map(read);
  texts.push(...readSupplement(name));
  if (texts.length > 0) return { name, version, license, texts };
  throw new Error(
    `${name} ${version} ships no licence text: copy it from its repository to ${SUPPLEMENTS_URL.pathname}`,
  );
}

/** Returns the licence text that a package or crate omits, if there is one. */
export function readSupplement(name: string): string[] {
  const url = new URL(`./${name.replace("/", "+")}.txt`, SUPPLEMENTS_URL);
  return existsSync(url) ? [Deno.readTextFileSync(url)] : [];
}

/** Returns the packages that the comments of the bundler name. */
function findInProgram(program: string): Package[] {
  const pathPattern = /^\/\/ npm\/((?:@[^/\s]+\/)?[^/\s]+)\/([^/\s]+)\//gm;
  return [...program.matchAll(pathPattern)]
    .map(([, name = "", version = ""]) => ({ name, version }));
}

/** Returns the packages that the page imports. The program has the page only compressed. */
function findInConsole(): Package[] {
  const { imports } = JSON.parse(Deno.readTextFileSync(CONFIG_URL));
  return [...Deno.readDirSync(CONSOLE_UI_URL)]
    .filter(({ name }) => name.endsWith(".ts"))
    .flatMap(({ name }) =>
      findImports(Deno.readTextFileSync(new URL(name, CONSOLE_UI_URL)))
    )
    .flatMap(({ specifier }) => {
      const [, name, version] =
        /^npm:(@?[^@]+)@([^/]+)/.exec(imports[specifier] ?? "") ?? [];
      return name && version ? [{ name, version }] : [];
    });
}

async function findNpmCache(): Promise<string> {
  const info = await runProgram(Deno.execPath(), ["info", "--json"]);
  return JSON.parse(new TextDecoder().decode(info)).npmCache;
}

/** Returns the directory of a package. The cache has a folder for each registry. */
async function locate(
  cache: string,
  { name, version }: Package,
): Promise<string> {
  const find = () =>
    [...Deno.readDirSync(cache)]
      .map((registry) => join(cache, registry.name, name, version))
      .find((directory) => existsSync(join(directory, "package.json")));
  if (find() === undefined) {
    // Bundling the program does not download the packages of the page.
    const options = ["--quiet", "--no-config", "--no-lock"];
    const specifier = `npm:${name}@${version}`;
    await runProgram(Deno.execPath(), ["cache", ...options, specifier]);
  }
  const directory = find();
  if (directory !== undefined) return directory;
  throw new Error(`Cannot find ${name} ${version} in ${cache}`);
}
