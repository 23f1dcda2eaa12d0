/** Runs nginx as an HTTP proxy in front of the product. */
import type { Workspace } from "./process.ts";

/** Starts nginx with the given server block and waits until it is listening. */
export async function startNginx(workspace: Workspace, server: string) {
  const file = workspace.path("nginx.conf");
  const tempPaths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    .map((name) => `${name}_temp_path ${workspace.path(name)};`);
  const http = [...tempPaths, "access_log off;", server].join("\n");
  await Deno.writeTextFile(file, `events {}\nhttp {\n${http}}\n`);
  const settings = `daemon off; error_log stderr notice; pid ${file}.pid;`;
  const child = new Deno.Command("nginx", {
    args: ["-c", file, "-g", settings],
    stderr: "piped",
  }).spawn();
  const reader = child.stderr.pipeThrough(new TextDecoderStream()).getReader();
  for (let output = ""; !output.includes("start worker process ");) {
    const { done, value } = await reader.read();
    if (done) throw new Error(`nginx did not start: ${output}`);
    output += value;
  }
  return {
    pid: child.pid,
    [Symbol.asyncDispose]: async () => {
      child.kill("SIGTERM");
      while (!(await reader.read()).done) continue;
      await child.status;
    },
  };
}
