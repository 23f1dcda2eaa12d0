/**
 * Loads an `Authorizer` from the ACL files, and reloads it when they change. A
 * valid change takes effect within seconds. An invalid one is reported and
 * ignored.
 */
import { readText } from "../os/files.ts";
import type { Scheduler } from "../../core/env.ts";
import { type AclText, Authorizer } from "./authorizer.ts";
import { type Watch, watchFiles } from "./file_watch.ts";

/** The paths of the Casbin model and policy. */
export interface AclFiles {
  readonly modelFile: string;
  readonly policyFile: string;
}

/** The outcome of reloading the ACL files. */
export type ReloadResult =
  | { readonly ok: true; readonly generation: number }
  | { readonly ok: false; readonly error: Error };

/**
 * Creates an authorizer from the ACL files. Throws `not_found` or
 * `invalid_argument`.
 */
export function openAuthorizer(files: AclFiles): Promise<Authorizer> {
  return Authorizer.create(readAcl(files));
}

/**
 * Watches the ACL files, applies changes to `authorizer`, and reports each
 * reload.
 */
export function watchAcl(options: {
  readonly files: AclFiles;
  readonly authorizer: Authorizer;
  readonly scheduler: Scheduler;
  readonly onReload: (result: ReloadResult) => void;
  readonly pollMs?: number;
}): Watch {
  const { files, authorizer, scheduler, onReload } = options;
  return watchFiles({
    paths: [files.modelFile, files.policyFile],
    scheduler,
    ...(options.pollMs === undefined ? {} : { pollMs: options.pollMs }),
    onSettled: async () => {
      const result = await reload(files, authorizer);
      onReload(result);
      return result.ok ? "done" : "retry";
    },
  });
}

async function reload(
  files: AclFiles,
  authorizer: Authorizer,
): Promise<ReloadResult> {
  try {
    await authorizer.replace(readAcl(files));
    return { ok: true, generation: authorizer.generation };
  } catch (error) {
    return {
      ok: false,
      error: error instanceof Error ? error : new Error(String(error)),
    };
  }
}

function readAcl(files: AclFiles): AclText {
  return {
    model: readAclText(files.modelFile),
    policy: readAclText(files.policyFile),
  };
}

function readAclText(path: string): string {
  return readText(path, { noun: "ACL file", kind: "acl" });
}
