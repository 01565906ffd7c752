import { crc32 } from 'node:zlib';

/**
 * Stands behind the kept code of a file. V8 trusts what it is given: of damaged code, or that of another file or build of Node.js, it would
 * run anything. It compares its own version alone, which stays the same while releases of Node.js change V8.
 */
export function codeSum(code: Buffer, source: Buffer): number {
  const build = JSON.stringify([process.version, process.platform, process.arch, process.config]);
  return crc32(code, crc32(source, crc32(build)));
}
