/** A store for Verrou: `new LockFactory(quorateStore(client))`. A lock without a TTL lasts 7 days, the maximum. */
import { E_LOCK_NOT_OWNED } from '@verrou/core';
import type { LockStore } from '@verrou/core/types';
import { type Client, extendLock, releaseLock } from 'quorate';

const ifOwned = async (wasHeld: boolean) => (wasHeld ? undefined : Promise.reject(new E_LOCK_NOT_OWNED()));

export const quorateStore = (client: Client): LockStore => ({
  save: async (key, owner, ms) => (await client.mutex(key).tryAcquire({ owner, duration: ms ?? 604_800_000 })) !== null,
  extend: (key, owner, duration) => extendLock(client, key, { owner, duration }).then(ifOwned),
  delete: (key, owner) => releaseLock(client, key, { owner }).then(ifOwned),
  forceDelete: (key) => client.locks.request(key, { steal: true }, () => undefined),
  exists: async (key) => (await client.locks.query({ name: key })).held.length > 0,
});
