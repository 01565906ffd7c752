/**
 * Preload for `node --import`: delays each synced write by 600 ms while the file named by QUORATE_TEST_SLOW_DISK
 * exists.
 */
import { existsSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { ClassicLevel } from 'classic-level';

const SYNC_MS = 600;
const sign = process.env['QUORATE_TEST_SLOW_DISK'] ?? '';
const write = ClassicLevel.prototype._batch;

ClassicLevel.prototype._batch = async function slowBatch(operations, options) {
  await write.call(this, operations, options);
  if (options.sync === true && existsSync(sign)) await delay(SYNC_MS);
};
