import { readFileSync } from 'node:fs';

const names: readonly unknown[] = ['@quorate/server', 'quorate'];

/** Returns this release's version, such as "0.2.0", from its package.json. */
export function ownVersion(): string {
  // The distance to package.json differs between the sources, server/dist and the published package.
  for (const place of ['../package.json', '../../package.json', '../../../package.json', '../../../../package.json']) {
    const version = versionIn(new URL(place, import.meta.url));
    if (version !== undefined) return version;
  }
  return 'unknown';
}

function versionIn(url: URL): string | undefined {
  try {
    const content: unknown = JSON.parse(readFileSync(url, 'utf8'));
    if (typeof content !== 'object' || content === null || !('version' in content)) return undefined;
    return 'name' in content && names.includes(content.name) ? String(content.version) : undefined;
  } catch {
    return undefined; // No readable package.json here: the caller tries the parent directory.
  }
}
