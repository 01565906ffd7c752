/** What this release is called, read from the package that it ships in. */
import { readFileSync } from 'node:fs';

const names: readonly unknown[] = ['@quorate/server', 'quorate'];

/** Such as "0.1.0". */
export function ownVersion(): string {
  // package.json is beside the sources, one folder above server/dist, and two above dist/server of the package quorate, or three for
  // its command, whose modules are joined.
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
    return undefined; // Not there: the caller looks in the other place.
  }
}
