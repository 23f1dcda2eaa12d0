/** Tests that breaking changes to the released protos are detected. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { toolArguments } from "../../scripts/tools/tools.ts";
import { testWithRelease } from "./support/released_program.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const PROTOS = "net/rpc/proto";

testWithRelease(
  "buf rejects a proto change that would break the last release",
  async ({ sources }) => {
    const directory = Deno.makeTempDirSync({ prefix: "proglog_protos_" });
    try {
      const copy = ["-r", `${join(ROOT, PROTOS)}/.`, directory];
      await new Deno.Command("cp", { args: copy }).output();
      assert.equal(await findBreakingChanges({ directory, sources }), "");
      change(directory, "log/v1/log.proto", "uint64 producer_epoch = 14;");
      change(directory, "proglog/v1/logs.proto", "rpc Alter(", "rpc Change(");
      const report = await findBreakingChanges({ directory, sources });
      assert.match(report, /field "14".*"producer_epoch"/);
      assert.match(report, /RPC "Alter".* was deleted/);
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  },
);

// Older code generators, such as protoc-gen-go 1.3, reject a file with such a field.
testWithRelease(
  "the proto of a released service gets no first optional field",
  ({ sources }) => {
    const hasOptional = (root: string, file: string) =>
      /^\s*optional /m.test(Deno.readTextFileSync(join(root, PROTOS, file)));
    const files = readdirSync(join(sources, PROTOS), { recursive: true })
      .map(String).filter((file) => file.endsWith(".proto"));
    assert.ok(files.includes("log/v1/log.proto"));
    assert.deepEqual(
      files.filter((file) =>
        hasOptional(ROOT, file) && !hasOptional(sources, file)
      ),
      [],
    );
  },
);

function change(directory: string, file: string, from: string, to = ""): void {
  const path = join(directory, file);
  const text = Deno.readTextFileSync(path);
  assert.ok(text.includes(from), `${file} has "${from}"`);
  Deno.writeTextFileSync(path, text.replace(from, to));
}

/** Returns the breaking changes that buf reports against the release's protos. */
async function findBreakingChanges(
  { directory, sources }: { directory: string; sources: string },
): Promise<string> {
  const buf = toolArguments("@bufbuild/buf");
  const against = join(sources, PROTOS);
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: [...buf, "breaking", ".", "--against", against],
    cwd: directory,
  }).output();
  return new TextDecoder().decode(stdout);
}
