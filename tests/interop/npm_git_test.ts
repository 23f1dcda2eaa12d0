/** Installs this checkout with `npm install git+URL`, globally and in a project. */
import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { VERSION } from "../../net/version.ts";
import { Workspace } from "../e2e/support/process.ts";
import { allOf, succeeds, testWith } from "../support/requirements.ts";
import { INTEROP_DIRECTORY, nodeRuntime } from "./programs.ts";

const ROOT = join(INTEROP_DIRECTORY, "../..");
const node = nodeRuntime();
const GIT_CHECKOUT = {
  name: "a git checkout",
  isMet: succeeds("git", ["-C", ROOT, "rev-parse", "HEAD"]),
  remedy: "run the test in a clone",
};
const INSTALL = ["install", "--no-audit", "--no-fund", "--prefer-offline"];

const CLIENT_PROGRAM = `
import { createClient } from "@proglog/client";
import { createMemberlist } from "@proglog/client/memberlist";
const client = createClient({ addrs: [process.argv[2]] });
console.log(typeof createMemberlist, (await client.produce("hello")).offset);
await client.close();
`;

testWith(
  allOf(node, GIT_CHECKOUT),
  "npm installs the program and the client from a git URL",
  (test) =>
    Workspace.use(async (workspace) => {
      const url = await commitWorkingTree(workspace.path("repository"));

      await test.step("globally", async () => {
        const prefix = workspace.path("global");
        // With an empty cache, the script `prepare` must install Deno first.
        const cache = `--cache=${workspace.path("npm_cache")}`;
        await run(
          "npm",
          [...INSTALL, cache, "--global", "--prefix", prefix, url],
          workspace.directory,
        );
        const version = await run(
          `${prefix}/bin/proglog`,
          ["--version"],
          prefix,
        );
        assert.equal(version, `${VERSION}\n`);
      });

      await test.step("in a project", async () => {
        const project = workspace.path("project");
        await Deno.mkdir(project);
        await Deno.writeTextFile(`${project}/package.json`, "{}");
        await Deno.writeTextFile(`${project}/main.mjs`, CLIENT_PROGRAM);
        await run("npm", [...INSTALL, `@proglog/client@${url}`], project);
        const program = [`${project}/node_modules/.bin/proglog`];
        const agent = await workspace.agent({ program, args: ["--insecure"] });
        const args = ["main.mjs", `127.0.0.1:${agent.rpcPort}`];
        assert.equal(await run(node.path, args, project), "function 0\n");
      });
    }),
);

/**
 * Commits the current working tree to a new repository and returns its git URL.
 */
async function commitWorkingTree(repository: string): Promise<string> {
  const list = [
    "ls-files",
    "-z",
    "--cached",
    "--others",
    "--exclude-standard",
    ":!tests",
  ];
  const deleted = (await run("git", ["ls-files", "-z", "--deleted"], ROOT))
    .split("\0");
  for (const path of (await run("git", list, ROOT)).split("\0")) {
    if (deleted.includes(path)) continue;
    await Deno.mkdir(dirname(join(repository, path)), { recursive: true });
    await Deno.copyFile(join(ROOT, path), join(repository, path));
  }
  const author = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
  for (
    const args of [
      ["init"],
      ["add", "."],
      [...author, "commit", "--no-gpg-sign", "-m", "test"],
    ]
  ) {
    await run("git", args, repository);
  }
  return `git+file://${repository}`;
}

async function run(program: string, args: string[], cwd: string) {
  const { success, stdout, stderr } = await new Deno.Command(program, {
    args,
    cwd,
    stdin: "null",
  }).output();
  const text = new TextDecoder();
  assert.ok(success, `${program} ${args.join(" ")}: ${text.decode(stderr)}`);
  return text.decode(stdout);
}
