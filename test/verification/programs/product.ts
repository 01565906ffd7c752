/** Loads the code under test from a built checkout. The generator imports only types from the SDK. */
import { existsSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import type {
  extendLock,
  isLockLost,
  isQuorateError,
  put,
  releaseLock,
  RetryAfterError,
  whenHeld,
  workSet,
} from '../../../client/index.ts';
import type { fenced } from '../../../client/integrations/fence/index.ts';
import type { testCluster } from '../../../testing/index.ts';

export interface Product {
  readonly version: string;
  readonly testCluster: typeof testCluster;
  readonly extendLock: typeof extendLock;
  readonly releaseLock: typeof releaseLock;
  readonly fenced: typeof fenced;
  readonly isLockLost: typeof isLockLost;
  readonly isQuorateError: typeof isQuorateError;
  readonly RetryAfterError: typeof RetryAfterError;
  readonly put: typeof put;
  reportProgress(handle: object): void;
  readonly whenHeld: typeof whenHeld;
  readonly workSet: typeof workSet;
  readonly LeaseDefinition: typeof LeaseDefinition;
}

const MODULES = ['client/index.js', 'client/integrations/fence/index.js', 'testing/index.js', 'proto/etcd/lease.js'];

export function hasGroupsAndSchedules(checkout: string): boolean {
  return existsSync(resolve(checkout, 'common/recipes/queue-schedules.ts'));
}

/** `others` are further modules, whose exports the result has too. */
export async function loadProduct(checkout: string, others: readonly string[] = []): Promise<Product> {
  const { version } = JSON.parse(readFileSync(resolve(checkout, 'package.json'), 'utf8'));
  const modules = await Promise.all(
    [...MODULES, ...others].map((path) => import(pathToFileURL(resolve(checkout, 'dist', path)).href)),
  );
  return modules.reduce((product, exports) => Object.assign(product, exports), { version });
}
