/** Loads the C library, for system calls that the runtime does not offer. */

const LIBC_PATHS: Readonly<Record<string, string>> = {
  linux: "libc.so.6",
  darwin: "/usr/lib/libSystem.B.dylib",
};

/** Loads Linux-specific symbols. Returns undefined on other systems. */
export function openLibc<const S extends Deno.ForeignLibraryInterface>(
  symbols: S,
): Deno.DynamicLibrary<S> | undefined {
  const isLinux = typeof Deno !== "undefined" && Deno.build.os === "linux";
  return isLinux ? openSystemLibrary(symbols) : undefined;
}

/** Loads symbols on Linux or macOS. Returns undefined if they are not available. */
export function openSystemLibrary<const S extends Deno.ForeignLibraryInterface>(
  symbols: S,
): Deno.DynamicLibrary<S> | undefined {
  const library = LIBC_PATHS[Deno.build.os];
  if (library === undefined) return undefined;
  try {
    return Deno.dlopen(library, symbols);
  } catch (error) {
    if (error instanceof Error) return undefined;
    throw error;
  }
}
