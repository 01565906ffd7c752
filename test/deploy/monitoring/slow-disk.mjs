/**
 * Preload for `node --import`: delays each write to a segment of the log by 600 ms while the file named by
 * QUORATE_TEST_SLOW_DISK exists.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

const SYNC_MS = 600;
const sign = process.env['QUORATE_TEST_SLOW_DISK'] ?? '';
const { open, write } = fs;
/** The descriptors that `open` has last returned for a segment. */
const segments = new Set();

fs.open = (path, ...args) => {
  const done = args.pop();
  open(path, ...args, (error, descriptor) => {
    if (String(path).endsWith('.seg')) segments.add(descriptor);
    else segments.delete(descriptor);
    done(error, descriptor);
  });
};

fs.write = (descriptor, ...args) => {
  if (segments.has(descriptor) && fs.existsSync(sign)) setTimeout(() => write(descriptor, ...args), SYNC_MS);
  else write(descriptor, ...args);
};

syncBuiltinESMExports();
