/**
 * Generates development certificates, like `proglog certs init` with its
 * defaults.
 *
 * Usage: `deno run -A scripts/gen-certs.ts [DIRECTORY]`. The directory defaults
 * to `$CONFIG_DIR` or `~/.proglog`.
 */
import { initSecurityFiles } from "../net/auth/pki.ts";
import { configDirectory } from "../net/auth/security_files.ts";

const directory = Deno.args[0] ?? configDirectory((name) => Deno.env.get(name));
for (const { path } of initSecurityFiles({ directory })) {
  Deno.stdout.writeSync(new TextEncoder().encode(`${path}\n`));
}
