/**
 * Implements `deno task gen:notices`, which collects the licence notices of the running
 * version of Deno. Deno's own packages have none for V8 and the other components, so it
 * downloads every crate in Deno's lock file. Run it after an upgrade of Deno.
 */
import { basename, join } from "node:path";
import {
  formatRuntimeTitle,
  readSupplement,
  RUNTIME_NOTICES_URL,
} from "./licenses/bundled_packages.ts";
import {
  formatNotices,
  isLicenseFile,
  type LicensedComponent,
} from "./licenses/notices.ts";
import { readTarball } from "./tarball.ts";
import { runProgram } from "../tools/run_program.ts";

const CRATES_URL = "https://static.crates.io/crates";
const DOWNLOADS_MAX = 8;
/** The crates that only Windows uses. No release contains them. */
const WINDOWS_CRATE = /^(windows|winapi)/;
/** The folders of a crate whose code is not part of its library. */
const UNLINKED_FOLDER = /\/(tests?|testdata|examples?|benches|fuzz|docs?)\//;

type Crate = Pick<LicensedComponent, "name" | "version">;

async function download({ name, version }: Crate): Promise<Uint8Array> {
  const url = `${CRATES_URL}/${name}/${
    encodeURIComponent(`${name}-${version}`)
  }.crate`;
  const response = await fetch(url);
  if (response.ok) return await response.bytes();
  throw new Error(`Cannot download ${url}: status ${response.status}`);
}

/** Returns the crates that a version of Deno is built from, including its own. */
async function listCrates(version: string): Promise<Crate[]> {
  const archive = await download({ name: "deno", version });
  const path = `deno-${version}/Cargo.lock`;
  const lock = (await readTarball(archive, (it) => it === path)).get(path);
  if (lock === undefined) throw new Error(`The crate has no ${path}`);
  return [...lock.matchAll(/^name = "(.+)"\nversion = "(.+)"$/gm)]
    .map(([, name = "", version = ""]) => ({ name, version }))
    .filter(({ name }) => !WINDOWS_CRATE.test(name));
}

/** Returns the licence files of a crate, and of the libraries that it includes. */
async function readCrate(crate: Crate): Promise<LicensedComponent> {
  const root = `${crate.name}-${crate.version}`;
  const manifestPath = `${root}/Cargo.toml`;
  const files = await readTarball(
    await download(crate),
    (path) =>
      path === manifestPath ||
      (isLicenseFile(basename(path)) && !UNLINKED_FOLDER.test(path)),
  );
  const manifest = files.get(manifestPath) ?? "";
  files.delete(manifestPath);
  const license = /^license = "(.+)"$/m.exec(manifest)?.[1] ?? "see the text";
  // Of two licences on offer, we take the shorter one.
  const hasChoice = /^(MIT( OR |\/)Apache-2.0|Apache-2.0( OR |\/)MIT)$/.test(
    license,
  );
  if (hasChoice && files.has(`${root}/LICENSE-MIT`)) {
    files.delete(`${root}/LICENSE-APACHE`);
  }
  const texts = [...files.keys()].sort().map((path) => files.get(path)!);
  if (texts.length === 0) texts.push(describeMissingText(manifest));
  texts.push(...readSupplement(crate.name));
  return { ...crate, license, texts };
}

/** Names the authors and the repository of a crate that has no licence file. */
function describeMissingText(manifest: string): string {
  const list = /^authors = \[([^\]]*)\]/m.exec(manifest)?.[1] ?? "";
  const authors = [...list.matchAll(/"([^"<]+?)\s*["<]/g)].map(([, name]) =>
    name
  );
  const repository = /^repository = "(.+)"$/m.exec(manifest)?.[1];
  return [
    "No licence file is published with this code. The licence named above applies.",
    ...authors.length > 0 ? [`Authors: ${authors.join(", ")}`] : [],
    ...repository === undefined ? [] : [`Source: ${repository}`],
  ].join("\n");
}

/** Returns Deno's own licence, which only its npm package has. */
async function readDenoLicense(version: string): Promise<LicensedComponent> {
  const directory = Deno.makeTempDirSync();
  try {
    await runProgram("npm", ["pack", "--silent", `deno@${version}`], directory);
    const archive = Deno.readFileSync(join(directory, `deno-${version}.tgz`));
    const files = await readTarball(archive, (it) => it === "package/LICENSE");
    if (files.size === 0) throw new Error("The package deno has no LICENSE");
    return {
      name: "Deno",
      version,
      license: "MIT",
      texts: [...files.values()],
    };
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

async function main(): Promise<void> {
  const version = Deno.version.deno;
  const crates = await listCrates(version);
  const components = [await readDenoLicense(version)];
  for (let start = 0; start < crates.length; start += DOWNLOADS_MAX) {
    const batch = crates.slice(start, start + DOWNLOADS_MAX);
    components.push(...await Promise.all(batch.map(readCrate)));
  }
  const introduction = `${formatRuntimeTitle(version)}

Deno is built from the following crates, whose source is on https://crates.io.
The list includes crates that only its build, its tests or other systems use.
`;
  const text = `${introduction}\n${formatNotices(components)}`;
  Deno.writeTextFileSync(RUNTIME_NOTICES_URL, text);
}

if (import.meta.main) await main();
