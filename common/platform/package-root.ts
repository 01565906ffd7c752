/** Locates a module's package, whose distance differs between the source, dist/ and dist/cjs/. */
import { readFileSync } from 'node:fs';

export interface PackageRoot {
  readonly folder: URL;
  /** Undefined if the package is not Quorate's, as in an application's bundle. */
  readonly version: string | undefined;
}

/** Returns the nearest package above a module. Skips a package.json without a name, which only sets the module format. */
export function findPackageRoot(moduleUrl: string): PackageRoot | undefined {
  for (let folder = new URL('.', moduleUrl); ;) {
    const { name, version } = readManifest(folder);
    if (typeof name === 'string') return { folder, version: name === 'quorate' ? String(version) : undefined };
    const parent = new URL('..', folder);
    if (parent.href === folder.href) return undefined;
    folder = parent;
  }
}

/** Returns this release's version, such as "1.2.3", or "unknown" in an application's bundle. */
export function ownVersion(): string {
  return findPackageRoot(import.meta.url)?.version ?? 'unknown';
}

function readManifest(folder: URL): { readonly name?: unknown; readonly version?: unknown } {
  try {
    return JSON.parse(readFileSync(new URL('package.json', folder), 'utf8')) ?? {};
  } catch {
    return {}; // The folder has no readable package.json, so the caller tries its parent.
  }
}
