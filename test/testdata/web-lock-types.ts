/** Compiled with lib.dom, which all other code does without. */
import type { Client } from 'quorate';

declare const client: Client;
declare const options: LockOptions;

export const manager: LockManager = client.locks;
export const snapshot: Promise<LockManagerSnapshot> = client.locks.query();
export const standard: Promise<Lock | null> = client.locks.request('x', options, (lock) => lock);
export const token: Promise<number> = client.locks.request('x', async (lock) => lock.token);
export const shared: Promise<number> = client.locks.request('x', { mode: 'shared', ttl: 5_000 }, (lock) => lock.token);
// @ts-expect-error The lock may be null.
void client.locks.request('x', { ifAvailable: true }, (lock) => lock.token);
