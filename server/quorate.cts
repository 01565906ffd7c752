#!/usr/bin/env node
/** The command `quorate`. It sets the size of libuv's thread pool before any import, because libuv reads it only once. */
process.env['UV_THREADPOOL_SIZE'] ??= '16';
void import('./main.ts');
