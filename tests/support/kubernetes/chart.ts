/** Renders and installs the proglog Helm chart with the `helm` program. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { parseAllDocuments } from "yaml";

/** The directory of the chart. */
export const CHART = join(
  import.meta.dirname ?? ".",
  "../../../deploy/helm/proglog",
);

/** A Kubernetes resource, as decoded from JSON or YAML. */
// deno-lint-ignore no-explicit-any -- Kubernetes itself checks what it has
export type KubernetesObject = Record<string, any>;
/** Overrides for the chart's values.yaml. */
export type Values = Record<string, unknown>;

/** The release name and namespace that the tests install. */
export const RELEASE = { name: "proglog", namespace: "default" };

/** Returns the objects that the chart renders with `values` applied. */
export async function render(values: Values = {}): Promise<KubernetesObject[]> {
  const text = await helm(["template", RELEASE.name, CHART], { values });
  // Kubernetes parses YAML 1.1, in which 0440 is octal.
  const documents = parseAllDocuments(text, { version: "1.1" });
  return documents.map((document) => document.toJS());
}

/** The options of `helm`. */
export interface HelmOptions {
  readonly values?: Values;
  /** The path of the kubeconfig file that selects the cluster. */
  readonly kubeconfig?: string;
}

/**
 * Runs `helm` and returns its stdout. Throws if it fails or writes to stderr,
 * where it prints warnings.
 */
export async function helm(
  args: readonly string[],
  { values, kubeconfig = "/dev/null" }: HelmOptions = {},
): Promise<string> {
  const child = new Deno.Command("helm", {
    args: [...args, ...values ? ["--values", "-"] : []],
    env: { KUBECONFIG: kubeconfig },
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const input = new Blob([JSON.stringify(values ?? {})]);
  const [{ success, stdout, stderr }] = await Promise.all([
    child.output(),
    input.stream().pipeTo(child.stdin),
  ]);
  const text = new TextDecoder();
  const warnings = text.decode(stderr);
  assert.equal(warnings, "", `helm ${args.join(" ")}`);
  assert.ok(success, text.decode(stdout));
  return text.decode(stdout);
}
