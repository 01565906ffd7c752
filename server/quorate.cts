#!/usr/bin/env node
/**
 * The command `quorate`. It imports nothing before it has checked the release of Node.js, and has set the size of libuv's
 * thread pool, which libuv reads only once.
 */
const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
if (major < 26 || (major === 26 && minor < 1)) {
  process.stderr.write(`quorate needs Node.js 26.1 or newer, and this is ${process.versions.node}\n`);
  // `badConfig` in host/exit-codes.ts.
  process.exit(2);
}
process.env['UV_THREADPOOL_SIZE'] ??= '16';
void import('./main.js');
