/**
 * Enables the archive of a cluster. The choice of an archive is permanent, so
 * every member must first prove that it can use it.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG } from "../../../core/names.ts";
import {
  type ArchiveAddress,
  isSameAddress,
} from "../../../core/object_store.ts";
import { LOCAL, manifestKey } from "../../../core/pack/names.ts";
import * as api from "../../rpc/gen/proglog/v1/storage_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import type { Node } from "../node.ts";
import type { Call } from "../types.ts";
import type { NodeStorage } from "./agent_process.ts";
import {
  type ProbeTarget,
  readLeaderProbe,
  rethrowStoreError,
  withProbe,
} from "./archive_probe.ts";

const NO_ADDRESS: ArchiveAddress = { url: "", endpoint: "", region: "" };
const UNCONDITIONAL_WARNING =
  "The store does not honour conditional writes. The archive is safe, but if a copy of this cluster starts, both may stop their backups until `proglog repair fork` is run on each";

/** The node that handles a storage request, and the request's call. */
export interface StorageContext {
  readonly node: Node;
  readonly storage: NodeStorage;
  readonly call: Call;
}

interface Member {
  readonly id: string;
  readonly name: string;
}

/** Probes an archive on all members, and then enables it. It runs on the leader. */
export async function enableArchive(
  context: StorageContext,
  request: Plain<api.EnableArchiveRequest>,
): Promise<Fields<api.EnableArchiveResponse>> {
  const { storage } = context;
  const checked = await checkAccess(context, request);
  const { archive, warnings } = checked;
  const enabling = isNewAddress(storage, archive)
    ? storage.changeAddress(archive, async () => {
      warnings.push(...await checkCopy(context, archive));
    })
    : storage.enable(archive);
  await enabling.catch(rethrowStoreError);
  return checked;
}

/** Runs the checks of `enableArchive`, and changes nothing. It runs on the leader. */
export async function checkArchive(
  context: StorageContext,
  request: Plain<api.EnableArchiveRequest>,
): Promise<Fields<api.EnableArchiveResponse>> {
  const checked = await checkAccess(context, request);
  const { archive, warnings } = checked;
  if (isNewAddress(context.storage, archive)) {
    warnings.push(
      ...await checkCopy(context, archive).catch(rethrowStoreError),
    );
  }
  return checked;
}

/** Reports whether an address would replace that of an existing archive. */
function isNewAddress(
  { state: { archive } }: NodeStorage,
  address: ArchiveAddress,
): boolean {
  return archive !== undefined && !isSameAddress(archive, address);
}

/**
 * Surveys a new address as a restore would, and rejects if it lacks objects. If all
 * records are still on the nodes, it resolves to a warning instead.
 */
async function checkCopy(
  context: StorageContext,
  address: ArchiveAddress,
): Promise<string[]> {
  const { node, storage, call } = context;
  const pause = async (): Promise<void> => {
    await node.raftGroup.timeSlicer.yieldIfDue();
    call.signal.throwIfAborted();
  };
  const warnings: string[] = [];
  await withArchive(context, address, async ({ store }) => {
    const [first, ...others] = await storage.verifyCopy({ store, pause });
    if (first === undefined) return;
    const reason = first.message +
      (others.length > 0 ? `, and ${others.length} more` : "");
    if (storage.state.published.home !== LOCAL) {
      throw probeError(
        `Cannot enable the archive: the copy at this address is incomplete (${reason}); copy all objects to it first`,
      );
    }
    warnings.push(
      `The copy at this address is incomplete (${reason}), so earlier states may not be restorable`,
    );
  });
  return warnings;
}

/** Probes an archive on all members. */
async function checkAccess(
  context: StorageContext,
  request: Plain<api.EnableArchiveRequest>,
): Promise<{ archive: ArchiveAddress; nodes: string[]; warnings: string[] }> {
  const { node, storage } = context;
  checkClusterId(node);
  const archive = storage.parseAddress(request.archive ?? NO_ADDRESS);
  const currentUrl = storage.state.archive?.url ?? archive.url;
  if (currentUrl !== archive.url) {
    throw new ProglogError(
      "conflict",
      `Cannot change the archive: the cluster already uses ${currentUrl}`,
    );
  }
  const members = node.raftStatus(DEFAULT_LOG)?.configuration.members ?? [];
  const warnings = await probeCluster(context, archive, members);
  return { archive, nodes: members.map(({ name }) => name).sort(), warnings };
}

/**
 * Reads the leader's probe object. Any member can become the leader, so it also
 * checks its own permission to write, list and delete.
 */
export async function probeArchive(
  context: StorageContext,
  request: Plain<api.ProbeArchiveRequest>,
): Promise<Fields<api.ProbeArchiveResponse>> {
  checkClusterId(context.node);
  const archive = context.storage.parseAddress(request.archive ?? NO_ADDRESS);
  try {
    await withArchive(context, archive, async (target) => {
      await readLeaderProbe(target, request.probeId);
      await withProbe(target, () => Promise.resolve());
    });
  } catch (cause) {
    if (!isProglogError(cause)) throw cause;
    throw probeError(cause.message);
  }
  return { nodeId: context.node.nodeId };
}

/** Throws if the node does not know its prefix in the archive yet. */
function checkClusterId({ clusterId }: Node): void {
  if (clusterId !== "") return;
  throw new ProglogError(
    "unavailable",
    "Cannot check the archive: this node has not stored its cluster ID yet",
    { outcome: "not_done" },
  );
}

/** Probes an archive on all members, and returns the leader's warnings. */
async function probeCluster(
  context: StorageContext,
  archive: ArchiveAddress,
  members: readonly Member[],
): Promise<string[]> {
  const { nodeId } = context.node;
  const followers = members.filter(({ id }) => id !== nodeId);
  const problems: string[] = [];
  let warnings: string[] = [];
  let isConditional = false;
  try {
    warnings = await withArchive(
      context,
      archive,
      (target) =>
        withProbe(target, async (probeId) => {
          await checkHasManifest(context.storage, target);
          isConditional = await context.storage.probeConditionalWrites(
            target.store,
          );
          const results = await Promise.all(
            followers.map((member) =>
              probeMember(context, member, { archive, probeId })
            ),
          );
          problems.push(...results.flatMap((problem) => problem ?? []).sort());
        }),
    );
  } catch (error) {
    if (!isProglogError(error)) throw error;
    const name = members.find(({ id }) => id === nodeId)?.name ?? nodeId;
    problems.unshift(`${name}: ${error.message}`);
  }
  if (problems.length === 0) {
    return isConditional ? warnings : [...warnings, UNCONDITIONAL_WARNING];
  }
  throw probeError(`Cannot enable the archive: ${problems.join("; ")}`);
}

/** Throws if a store lacks the published manifest, as an unmounted share does. */
async function checkHasManifest(
  { state: { published } }: NodeStorage,
  { store }: ProbeTarget,
): Promise<void> {
  if (published.home === LOCAL) return;
  try {
    await store.get(manifestKey(published), { position: 0, length: 1 });
  } catch (cause) {
    if (!isProglogError(cause, "not_found")) throw cause;
    throw probeError(
      `the archive at this address lacks the cluster's manifest ${published.name}; copy all objects to it first`,
    );
  }
}

/** Asks a follower to probe an archive, and returns its problem, if any. */
async function probeMember(
  { node, call }: StorageContext,
  { id, name }: Member,
  request: Fields<api.ProbeArchiveRequest>,
): Promise<string | undefined> {
  const address = node.servers().find((server) => server.id === name)
    ?.rpcAddress;
  if (address === undefined) return `${name} is unreachable`;
  try {
    const { nodeId }: Fields<api.ProbeArchiveResponse> = await node
      .raftGroup.forwarder
      .callNode(api.Storage.method.probeArchive, call, { address, request });
    return nodeId === id ? undefined : `${name} is unreachable at ${address}`;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return error.code === "unavailable" || error.code === "deadline_exceeded"
      ? `${name} is unreachable: ${error.message}`
      : `${name}: ${error.message}`;
  }
}

/** Opens an archive for the duration of `use`, and returns the store's warnings. */
async function withArchive(
  { storage, call: { signal } }: StorageContext,
  address: ArchiveAddress,
  use: (target: ProbeTarget) => Promise<void>,
): Promise<string[]> {
  const warnings = new Set<string>();
  const store = storage.openForProbe(address, (text) => warnings.add(text));
  const close = () => store.close();
  signal.addEventListener("abort", close);
  try {
    await use({ store, clusterId: storage.prefix });
    return [...warnings];
  } finally {
    signal.removeEventListener("abort", close);
    close();
  }
}

/**
 * Returns the error for a failed probe. It does not keep the store's code, which
 * a client would take for a lack of its own permissions, or for a reason to retry.
 */
function probeError(message: string): ProglogError {
  return new ProglogError("invalid_argument", message, {
    details: { kind: "archive_probe" },
  });
}
